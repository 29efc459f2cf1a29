//! Grows the claims of a CloudNativePG Cluster, and decides the size in the Cluster's spec.
//!
//! In: the live Cluster, its claims, and the desired size in thousandths of a byte. Out: writes and [`Disks`].
//! IO: none.
//!
//! Growth is not left to the operator, which creates no pod while a claim's growth is refused, and grows no claim while
//! a disk is full.

use bko_apps_core::quantity::{millis, show};
use bko_workload::capacity::requested_size;
use bko_workload::fields::MetadataExt as _;
use bko_workload::operators::cloudnative_pg::{ClusterSpec, Storage};
use k8s_openapi::api::core::v1::PersistentVolumeClaim;

use crate::pass::{Pass, State};
use crate::{disk, quota};

/// The state of a Cluster's disks.
pub(super) struct Disks {
    /// The value for the Cluster's `spec.storage`.
    pub(super) storage: Storage,
    /// The size that the API server has granted to every claim.
    pub(super) granted: i128,
    /// Text to append to the status message while a disk does not have the desired size.
    pub(super) remark: String,
}

/// Tries to grow the claims to `size`. Fails if the disks of additional instances would exceed a quota.
pub(super) fn keep(
    pass: &mut Pass<'_>,
    live: Option<&ClusterSpec>,
    size: i128,
    instances: usize,
) -> Result<Disks, State> {
    let mut claims: Vec<PersistentVolumeClaim> = if live.is_some() { pass.list()? } else { Vec::new() };
    claims.retain(|claim| {
        claim.metadata.label("cnpg.io/cluster") == Some(pass.name)
            && claim.metadata.label("cnpg.io/pvcRole") == Some("PG_DATA")
            && claim.metadata.deletion_timestamp.is_none()
    });
    let live_size = live.and_then(|live| millis(&live.storage.size));
    let granted = claims.iter().filter_map(requested_size).min().or(live_size).unwrap_or(size);
    // A Cluster's size can never be lowered again, so it grows only after the claims have.
    let declared = granted.max(live_size.unwrap_or(0));

    // The operator would retry a refused claim for ever, without reporting it.
    let new_instances = instances.saturating_sub(live.map_or(0, |live| live.instances));
    quota::check_disks(pass, declared * new_instances as i128)?;
    let remark = claims.iter().map(|claim| disk::grow(pass, claim, size)).max().unwrap_or_default();

    let class = live.map_or(disk::storage_class(pass), |live| live.storage.storage_class.as_deref());
    let storage = Storage {
        size: show("storage", declared),
        // A Cluster that is already larger than one of its claims gets its pods only if the operator grows nothing.
        resize_in_use_volumes: granted == declared,
        storage_class: class.map(str::to_owned),
    };
    Ok(Disks { storage, granted, remark })
}
