//! A Release or a Build → Kubernetes objects. Pure.
//!
//! The instances of a process are a function of its Release alone, so that returning to a release finds the same template.
//! Only the platform's init containers depend on the installation, and `reconcile::policy_wait` keeps those the same.

mod awaited;
mod build;
mod edge;
mod entrances;
mod identity;
mod network;
mod one_off;
mod own_settings;
mod probe;
mod process;
mod pull;
pub mod rehearsal;
mod standby;
mod volume_owner;
mod volumes;

pub use awaited::await_addons;
pub(crate) use awaited::{WAIT_CONTAINER, await_policies, awaits_policies};
use bko_workload::parts::{selector, string_map as labels};
pub use build::build_resources;
pub(crate) use build::{build_job, build_timeout};
pub(crate) use edge::{Backend, EdgePath, EdgeRoute, MIDDLEWARES, ROUTE_ANNOTATIONS, edge_slice};
pub(crate) use entrances::{Entrance, Reach};
pub use identity::as_volume_owner;
use k8s_openapi::api::core::v1::ResourceRequirements;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube_core::Resource;
pub(crate) use network::{policies, route, service};
pub use one_off::{OneOff, mounting_node, on_node, one_off};
pub(crate) use own_settings::{app_variable, secret_entries};
pub(crate) use process::{
    Pace, autoscaler, budget, cron_job, deployment, has_same_pods, instances, release_job, single_run,
};
pub(crate) use standby::{standby_job, standby_order};
pub use volume_owner::as_owner_of;
pub(crate) use volumes::{AGENT_CONTAINER, FILL_CONTAINER, beside, fill_volumes, neighbours, withhold};

use crate::api::{MANAGER, Resources, label};
use crate::quantity;

/// Metadata of an object of the app `app` that goes when `owner` does.
pub(crate) fn owned_by<K: Resource<DynamicType = ()>>(owner: &K, app: &str, name: String) -> ObjectMeta {
    let mut reference = owner.controller_owner_ref(&());
    // Blocking the owner's deletion would need a right on its finalizers.
    reference.iter_mut().for_each(|reference| reference.block_owner_deletion = None);
    ObjectMeta {
        name: Some(name),
        namespace: owner.meta().namespace.clone(),
        labels: Some(labels(&[(label::APP, app), (label::MANAGED_BY, MANAGER)])),
        owner_references: Some(reference.into_iter().collect()),
        ..ObjectMeta::default()
    }
}

/// The same metadata with one more label.
pub(crate) fn labelled(mut metadata: ObjectMeta, name: &str, value: impl ToString) -> ObjectMeta {
    metadata.labels.get_or_insert_default().insert(name.into(), value.to_string());
    metadata
}

/// Requests and limits in the type that a container has.
pub fn requirements(resources: &Resources) -> ResourceRequirements {
    let [requests, limits] = [&resources.requests, &resources.limits]
        .map(|list| Some(list.iter().map(|(name, amount)| (name.clone(), Quantity(quantity::text(amount)))).collect()));
    ResourceRequirements { requests, limits, claims: None }
}
