//! Reads the sizes of persistent volume claims and the limits of resource quotas.
//!
//! In: a claim or a quota. Out: amounts in thousandths of their unit. IO: none.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, PersistentVolumeClaimSpec, ResourceQuota};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;

use crate::fields::MetadataExt as _;
use crate::parts::claim_spec;

/// The size that a claim requests.
pub fn requested_size(claim: &PersistentVolumeClaim) -> Option<i128> {
    amount(claim.spec.as_ref()?.resources.as_ref()?.requests.as_ref()?, "storage")
}

/// The size of a claim's disk, which is less than the requested size until the disk has grown.
pub fn actual_size(claim: &PersistentVolumeClaim) -> Option<i128> {
    amount(claim.status.as_ref()?.capacity.as_ref()?, "storage")
}

/// Whether a claim has a disk.
pub fn is_bound(claim: &PersistentVolumeClaim) -> bool {
    claim.status.as_ref().is_some_and(|status| status.phase.as_deref() == Some("Bound"))
}

/// A claim that has only a requested size, to be merged into a live claim.
pub fn resize(size: &str) -> PersistentVolumeClaim {
    let spec = PersistentVolumeClaimSpec { access_modes: None, ..claim_spec(size, None) };
    PersistentVolumeClaim { spec: Some(spec), ..PersistentVolumeClaim::default() }
}

/// A quota's limit on one resource.
pub struct Limit<'a> {
    /// The name of the quota.
    pub quota: &'a str,
    /// The name of the resource, such as `limits.cpu`.
    pub resource: &'a str,
    /// The amount that the namespace may use.
    pub hard: i128,
    /// The amount that the namespace uses.
    pub used: i128,
    /// Whether the quota counts only some objects, such as the pods of one priority class.
    pub is_scoped: bool,
}

/// All limits of a quota.
pub fn limits(quota: &ResourceQuota) -> Vec<Limit<'_>> {
    let Some(spec) = &quota.spec else { return Vec::new() };
    let Some(hard) = &spec.hard else { return Vec::new() };
    let used = quota.status.as_ref().and_then(|status| status.used.as_ref());
    let limits = hard.keys().filter_map(|resource| {
        Some(Limit {
            quota: quota.metadata.name(),
            resource,
            hard: amount(hard, resource)?,
            used: used.and_then(|used| amount(used, resource)).unwrap_or(0),
            is_scoped: spec.scopes.is_some() || spec.scope_selector.is_some(),
        })
    });
    limits.collect()
}

/// The amount of one resource in a list. An absurd amount is `None`, so that callers can add and multiply safely.
fn amount(list: &BTreeMap<String, Quantity>, resource: &str) -> Option<i128> {
    let quantity = bko_base::quantity::Quantity::parse(&list.get(resource)?.0)?;
    i128::try_from(quantity.millis()).ok().filter(|millis| *millis < 10_i128.pow(24))
}
