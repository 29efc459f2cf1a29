//! A project's quota: the installation's, or one of its own. Shell.
//!
//! One of its own is noted on the namespace, which a developer cannot write and the cluster's archive holds.

use std::collections::BTreeMap;

use bko_apps_core::api::label;
use bko_apps_core::quantity::{self, millis};
use bko_base::json::to_value;
use bko_base::value::did_you_mean;
use bko_workload::parts;
use k8s_openapi::api::core::v1::{ResourceQuota, ResourceQuotaSpec};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::api::{Patch, PatchParams};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::lifecycle::{self, OWN_QUOTA, existing_namespace, own_quota};
use crate::ops::context::{Context, Outcome, ask, usage};

/// The ResourceQuota.
const NAME: &str = "bko";
const MOST_LIMITS: usize = 32;
/// Of a resource's name, and of an amount.
const LONGEST_TEXT: usize = 253;

/// What a ResourceQuota knows without a domain.
#[rustfmt::skip]
const RESOURCES: [&str; 19] = [
    "requests.cpu", "requests.memory", "requests.storage", "requests.ephemeral-storage", "limits.cpu", "limits.memory",
    "limits.ephemeral-storage", "cpu", "memory", "ephemeral-storage", "pods", "persistentvolumeclaims", "secrets",
    "configmaps", "services", "services.loadbalancers", "services.nodeports", "replicationcontrollers",
    "resourcequotas",
];

/// Amounts by the names of resources.
type Amounts = BTreeMap<String, String>;

/// What a project may take.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Quota {
    /// Whether it was set for this project. Otherwise it is the installation's.
    pub is_own: bool,
    /// By the names of their resources. There is none where the project may take all.
    pub limits: Vec<QuotaLimit>,
}

/// The limit of one resource.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct QuotaLimit {
    /// As Kubernetes names it, such as `requests.memory`.
    pub resource: String,
    /// Such as `8Gi`.
    pub limit: String,
    /// What the project takes of it. That is unknown for a moment after the limit was added.
    pub used: Option<String>,
}

/// Limits to set and to remove. The others stay.
#[derive(Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct QuotaChange {
    /// Amounts by resources, such as `8Gi` for `requests.memory`.
    pub set: BTreeMap<String, String>,
    /// Resources that are to have no limit.
    pub unset: Vec<String>,
}

impl QuotaLimit {
    /// Whether more is used than it allows, as after it was lowered.
    pub(crate) fn is_exceeded(&self) -> bool {
        self.used.as_deref().and_then(millis) > millis(&self.limit)
    }
}

impl QuotaChange {
    fn applied_to(self, mut limits: Amounts) -> Outcome<Amounts> {
        if self.set.is_empty() && self.unset.is_empty() {
            return Err(usage("no limit was specified").hint("specify a limit under `set` or `unset`"));
        }
        if self.set.keys().chain(self.set.values()).chain(&self.unset).any(|text| text.len() > LONGEST_TEXT) {
            return Err(usage(format!("a resource and its amount can have at most {LONGEST_TEXT} characters")));
        }
        for resource in &self.unset {
            if limits.remove(resource).is_none() {
                let failure = usage(format!("the quota has no limit for {resource:?}"));
                return Err(failure.hint("see `bko-install app quota`"));
            }
        }
        for (resource, amount) in self.set {
            check_resource(&resource)?;
            check_amount(&resource, &amount).map_err(|fault| usage(format!("{resource:?}: {fault}")))?;
            limits.insert(resource, amount);
        }
        if limits.len() > MOST_LIMITS {
            return Err(usage(format!("a quota can have at most {MOST_LIMITS} limits")));
        }
        Ok(limits)
    }
}

/// Zero is valid for every resource, and forbids its use.
fn check_amount(resource: &str, amount: &str) -> Result<(), String> {
    let is_bytes = (resource.ends_with("memory") || resource.ends_with("storage")) && !resource.starts_with("count/");
    match millis(amount) {
        Some(0) => Ok(()),
        _ if is_bytes => quantity::bytes(amount, quantity::MI).map(drop),
        // Only a core has thousandths.
        Some(millis) if resource.ends_with("cpu") || millis % 1000 == 0 => Ok(()),
        _ => Err(format!("expected an amount, such as 500m of CPU or 20 pods, found {amount:?}")),
    }
}

/// The API server judges a name with a domain or a prefix, such as `count/pods` or `requests.hugepages-2Mi`.
fn check_resource(resource: &str) -> Outcome {
    if resource.contains('/') || resource.contains("hugepages-") || RESOURCES.contains(&resource) {
        return Ok(());
    }
    let near = did_you_mean(resource, RESOURCES.into_iter());
    Err(usage(format!("{resource:?} is not a known resource{near}"))
        .hint(format!("available: {}", RESOURCES.join(", "))))
}

/// The quota, and what is used of it.
pub(crate) async fn get(ctx: &Context) -> Outcome<Quota> {
    let is_own = own_quota(&existing_namespace(ctx).await?).is_some();
    let live = ctx.get::<ResourceQuota>(NAME).await?.unwrap_or_default();
    let mut used = amounts(live.status.and_then(|status| status.used));
    let limits = amounts(live.spec.and_then(|spec| spec.hard)).into_iter();
    let limits = limits.map(|(resource, limit)| QuotaLimit { used: used.remove(&resource), resource, limit });
    Ok(Quota { is_own, limits: limits.collect() })
}

/// Changes it. From then on it is the project's own, which `create` keeps.
pub(crate) async fn change(ctx: &Context, change: QuotaChange) -> Outcome<Quota> {
    let before = present(ctx).await?;
    let limits = change.applied_to(before.clone())?;
    // It is noted only once the API server has taken it, since `create` would fail with a wrong one.
    write(ctx, &before, &limits).await?;
    lifecycle::patch_namespace(ctx, json!({"annotations": {OWN_QUOTA: serde_json::to_string(&limits)?}})).await?;
    get(ctx).await
}

/// Gives the project the installation's quota.
pub(crate) async fn reset(ctx: &Context) -> Outcome<Quota> {
    let (before, limits) = (present(ctx).await?, ctx.config().await?.quota);
    if before != limits {
        write(ctx, &before, &limits).await?;
    }
    lifecycle::patch_namespace(ctx, json!({"annotations": {OWN_QUOTA: null}})).await?;
    get(ctx).await
}

async fn present(ctx: &Context) -> Outcome<Amounts> {
    Ok(get(ctx).await?.limits.into_iter().map(|one| (one.resource, one.limit)).collect())
}

fn amounts(all: Option<BTreeMap<String, Quantity>>) -> Amounts {
    all.into_iter().flatten().map(|(resource, amount)| (resource, amount.0)).collect()
}

/// Without limits the object stays, and is empty: the console may delete no quota.
async fn write(ctx: &Context, before: &Amounts, limits: &Amounts) -> Outcome {
    let metadata = parts::metadata(&ctx.namespace, NAME, &[(label::APP, &ctx.name)]);
    let hard = limits.iter().map(|(resource, amount)| (resource.clone(), Quantity(amount.clone())));
    let spec = ResourceQuotaSpec { hard: Some(hard.collect()), ..ResourceQuotaSpec::default() };
    lifecycle::apply(ctx, &to_value(&ResourceQuota { metadata, spec: Some(spec), status: None })).await?;
    // An apply leaves what somebody has added with kubectl.
    let gone = before.keys().filter(|resource| !limits.contains_key(*resource));
    let gone = Map::from_iter(gone.map(|resource| (resource.clone(), Value::Null)));
    if gone.is_empty() {
        return Ok(());
    }
    let (quotas, patch) = (ctx.api::<ResourceQuota>(), Patch::Merge(json!({"spec": {"hard": gone}})));
    ask(format!("change ResourceQuota {NAME}"), quotas.patch(NAME, &PatchParams::default(), &patch)).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn changed(change: Value) -> Result<Value, String> {
        let before = Amounts::from([("pods".into(), "5".into()), ("limits.cpu".into(), "2".into())]);
        let after = bko_base::json::from_value::<QuotaChange>(&change).unwrap().applied_to(before);
        after.map(|limits| json!(limits)).map_err(|failure| failure.into_problem().error)
    }

    #[test]
    fn a_change_of_a_quota_leaves_the_other_limits() {
        let after = changed(json!({"set": {"requests.cpu": "500m"}, "unset": ["pods"]}));
        assert_eq!(after, Ok(json!({"limits.cpu": "2", "requests.cpu": "500m"})));
    }

    #[test]
    fn a_wrong_change_of_a_quota_says_what_is_wanted() {
        let many = Map::from_iter((0..MOST_LIMITS).map(|number| (format!("count/a{number}"), json!("1"))));
        for (change, want) in [
            (json!({}), "no limit was specified"),
            (json!({"unset": ["pod"]}), "no limit for \"pod\""),
            (json!({"set": {"limits.memory": "512m"}}), "expected a number with the unit"),
            (json!({"set": {"requests.memory": "8"}}), "expected a number with the unit"),
            (json!({"set": {"requests.storage": "5GB"}}), "expected a number with the unit"),
            (json!({"set": {"memroy": "4Gi"}}), "is not a known resource; did you mean \"memory\"?"),
            (json!({"set": {"pods": "many"}}), "expected an amount"),
            (json!({"set": {"pods": "1".repeat(254)}}), "253 characters"),
            (json!({"set": many}), "32 limits"),
        ] {
            assert!(changed(change).unwrap_err().contains(want), "{want}");
        }
    }

    #[test]
    fn a_quota_is_exceeded_only_by_a_known_use_above_it() {
        let of = |used: Option<&str>| QuotaLimit {
            resource: "memory".into(),
            limit: "1Gi".into(),
            used: used.map(Into::into),
        };
        assert_eq!([None, Some("1024Mi"), Some("1025Mi")].map(|used| of(used).is_exceeded()), [false, false, true]);
    }
}
