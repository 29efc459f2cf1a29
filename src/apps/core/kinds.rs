//! The kinds that the controllers of apps and add-ons write. Pure.

use std::sync::LazyLock;

use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{Event, PersistentVolumeClaim, Secret};
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube_core::{ApiResource, GroupVersionKind};

use crate::api::{API_VERSION, App, Build, Rehearsal, Release, Volume};
use crate::bindings::AddonKind;
use crate::reconcile::KINDS;

/// All of them, for `bko_runtime::writer`.
pub static WRITTEN: LazyLock<Vec<ApiResource>> = LazyLock::new(|| {
    let typed = [
        ApiResource::erase::<App>(&()),
        ApiResource::erase::<Build>(&()),
        ApiResource::erase::<Release>(&()),
        ApiResource::erase::<Rehearsal>(&()),
        ApiResource::erase::<Volume>(&()),
        ApiResource::erase::<Job>(&()),
        ApiResource::erase::<StatefulSet>(&()),
        ApiResource::erase::<Secret>(&()),
        ApiResource::erase::<PersistentVolumeClaim>(&()),
        ApiResource::erase::<EndpointSlice>(&()),
        ApiResource::erase::<Event>(&()),
    ];
    let foreign = [
        ("postgresql.cnpg.io/v1", "Cluster", "clusters"),
        ("snapshot.storage.k8s.io/v1", "VolumeSnapshot", "volumesnapshots"),
    ];
    let others = KINDS.into_iter().chain(foreign).map(resource);
    typed.into_iter().chain(AddonKind::ALL.map(AddonKind::resource)).chain(others).collect()
});

impl AddonKind {
    /// For requests about add-ons of a kind that is chosen at run time.
    pub fn resource(self) -> ApiResource {
        resource((API_VERSION, self.name(), self.plural()))
    }
}

/// The resource of a row such as those of [`KINDS`]: `apiVersion`, kind and plural.
pub fn resource((api_version, kind, plural): (&str, &str, &str)) -> ApiResource {
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    ApiResource::from_gvk_with_plural(&GroupVersionKind::gvk(group, version, kind), plural)
}
