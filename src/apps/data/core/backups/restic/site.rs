//! Finds the node, the release and the resources for a pod that backs up or restores a volume inside its project.
//!
//! In: the project's pods, releases and quotas, together its [`Site`]. Out: answers for building that pod. IO: none.

use bko_apps_core::api::{App, Release, ReleaseSpec};
use bko_apps_core::quantity::{millis, show};
use k8s_openapi::api::core::v1::{Event, LimitRange, PersistentVolumeClaim, Pod, ResourceQuota, ResourceRequirements};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;

use super::last_user::LastUser;
use crate::jobs::pod::REQUESTS;
use crate::size::MI;

/// The releases, pods, quotas and snapshots that decide where and how the pod of a backup or a restore can run.
#[derive(Clone, Default)]
pub struct Site {
    /// The project's releases.
    pub releases: Vec<Release>,
    /// The user of the project's last destroyed app. It applies only while there is no release.
    pub last_user: Option<LastUser>,
    /// All pods of the project.
    pub pods: Vec<Pod>,
    /// The project's quotas.
    pub quotas: Vec<ResourceQuota>,
    /// The project's limit ranges.
    pub limit_ranges: Vec<LimitRange>,
    /// The project's warnings.
    pub warnings: Vec<Event>,
    /// The cluster's VolumeSnapshotClasses.
    pub snapshot_classes: Vec<Value>,
    /// The VolumeSnapshots of the object's Jobs.
    pub snapshots: Vec<Value>,
}

impl Site {
    /// The release whose instances run, or else the newest.
    pub(super) fn release(&self, app: Option<&App>) -> Option<&ReleaseSpec> {
        let running = app.and_then(|app| app.status.as_ref()).and_then(|it| it.target_release.or(it.live_release));
        let all = self.releases.iter().map(|release| &release.spec);
        all.max_by_key(|release| (Some(release.number) == running, release.number))
    }

    /// The node that has a claim mounted.
    pub(super) fn node_of(&self, claim: &str) -> Option<&str> {
        let alive = self.pods.iter().filter(|pod| !["Succeeded", "Failed"].contains(&bko_workload::pod::phase(pod)));
        let mut specs = alive.filter_map(|pod| pod.spec.as_ref()).filter(|spec| {
            let mut claims = spec.volumes.iter().flatten().filter_map(|it| it.persistent_volume_claim.as_ref());
            claims.any(|used| used.claim_name == claim)
        });
        specs.find_map(|spec| spec.node_name.as_deref())
    }

    /// The message of the latest warning Event about an object.
    pub(super) fn warning(&self, object: &ObjectMeta) -> Option<&str> {
        let about = self.warnings.iter().filter(|event| event.involved_object.uid == object.uid);
        about.max_by_key(|event| event.last_timestamp.as_ref().map(|time| time.0))?.message.as_deref()
    }

    /// How much of a resource the project's quotas have left, in thousandths. `None` if no quota limits it.
    pub(super) fn quota_left(&self, resource: &str) -> Option<i128> {
        let left = |quota: &ResourceQuota| {
            let hard = millis(&quota.spec.as_ref()?.hard.as_ref()?.get(resource)?.0)?;
            let used = quota.status.as_ref().and_then(|status| millis(&status.used.as_ref()?.get(resource)?.0));
            Some(hard - used.unwrap_or(0))
        };
        self.quotas.iter().filter_map(left).min()
    }

    /// The resources of a container. It leaves half of what a quota has left to the app's builds and rollouts.
    pub(super) fn resources(&self) -> ResourceRequirements {
        let most = |resource: &str| {
            let items = self.limit_ranges.iter().flat_map(|range| &range.spec).flat_map(|spec| &spec.limits);
            let ranges = items.filter_map(|item| millis(&item.max.as_ref()?.get(resource)?.0));
            ranges.chain(self.quota_left(&format!("limits.{resource}")).map(|left| left / 2)).min()
        };
        let memory = most("memory").unwrap_or(i128::MAX).clamp(256 * MI, 2048 * MI);
        let memory = show("memory", memory / MI * MI);
        let cpu = most("cpu").map(|cpu| format!("{}m", cpu.clamp(100, 2000)));
        let mut limits = vec![("memory", memory.as_str())];
        limits.extend(cpu.as_deref().map(|cpu| ("cpu", cpu)));
        bko_workload::parts::resources(REQUESTS, &limits)
    }
}

/// The size of a claim's disk.
pub(super) fn capacity(claim: &PersistentVolumeClaim) -> Option<&str> {
    Some(&claim.status.as_ref()?.capacity.as_ref()?.get("storage")?.0)
}
