//! What decides as whom, where and on what the Job of a project runs.

use bko_apps_core::api::{App, Release, ReleaseSpec};
use bko_apps_core::quantity::{millis, show};
use k8s_openapi::api::core::v1::{Event, LimitRange, PersistentVolumeClaim, Pod, ResourceQuota};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::{Value, json};

use crate::size::MI;

/// On a claim: the driver that has made its disk.
const PROVISIONER: &str = "volume.kubernetes.io/storage-provisioner";
const DEFAULT_CLASS: &str = "snapshot.storage.kubernetes.io/is-default-class";

/// More of the project, and of its storage.
#[derive(Clone, Default)]
pub struct Site {
    /// Its releases.
    pub releases: Vec<Release>,
    /// All its pods.
    pub pods: Vec<Pod>,
    /// Its quotas.
    pub quotas: Vec<ResourceQuota>,
    /// Its limit ranges.
    pub limit_ranges: Vec<LimitRange>,
    /// Its warnings.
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

    /// The latest about an object.
    pub(super) fn warning(&self, object: &ObjectMeta) -> Option<&str> {
        let about = self.warnings.iter().filter(|event| event.involved_object.uid == object.uid);
        about.max_by_key(|event| event.last_timestamp.as_ref().map(|time| time.0))?.message.as_deref()
    }

    /// What the quotas have left of a resource, if one limits it.
    fn room(&self, resource: &str) -> Option<i128> {
        let left = |quota: &ResourceQuota| {
            let hard = millis(&quota.spec.as_ref()?.hard.as_ref()?.get(resource)?.0)?;
            let used = quota.status.as_ref().and_then(|status| millis(&status.used.as_ref()?.get(resource)?.0));
            Some(hard - used.unwrap_or(0))
        };
        self.quotas.iter().filter_map(left).min()
    }

    /// The resources of a container. It leaves half of what a quota has left to the app's builds and rollouts.
    pub(super) fn resources(&self) -> Value {
        let most = |resource: &str| {
            let items = self.limit_ranges.iter().flat_map(|range| &range.spec).flat_map(|spec| &spec.limits);
            let ranges = items.filter_map(|item| millis(&item.max.as_ref()?.get(resource)?.0));
            ranges.chain(self.room(&format!("limits.{resource}")).map(|room| room / 2)).min()
        };
        let memory = most("memory").unwrap_or(i128::MAX).clamp(256 * MI, 2048 * MI);
        let mut limits = json!({"memory": show("memory", memory / MI * MI)});
        if let Some(cpu) = most("cpu") {
            limits["cpu"] = json!(format!("{}m", cpu.clamp(100, 2000)));
        }
        json!({"requests": {"cpu": "100m", "memory": "128Mi"}, "limits": limits})
    }

    /// The class with which a claim can have a snapshot that goes again, if the quotas have room for a copy.
    pub(super) fn snapshot_class(&self, claim: &PersistentVolumeClaim) -> Option<&str> {
        let driver = claim.metadata.annotations.as_ref()?.get(PROVISIONER)?;
        let fits = |resource: &str, need: i128| self.room(resource).is_none_or(|room| room >= need);
        if !fits("requests.storage", millis(capacity(claim)?)?) || !fits("persistentvolumeclaims", 1000) {
            return None;
        }
        let own = self.snapshot_classes.iter().filter(|it| it["driver"] == *driver && it["deletionPolicy"] == "Delete");
        own.min_by_key(|class| class["metadata"]["annotations"][DEFAULT_CLASS] != "true")?["metadata"]["name"].as_str()
    }
}

/// The size of a claim's disk.
pub(super) fn capacity(claim: &PersistentVolumeClaim) -> Option<&str> {
    Some(&claim.status.as_ref()?.capacity.as_ref()?.get("storage")?.0)
}
