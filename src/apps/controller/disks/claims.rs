//! Finds the size of each claim, and the app that writes to it. IO: watches.

use std::collections::BTreeMap;
use std::sync::Arc;

use bko_apps_core::api::{App, Binding, label};
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::disk::{Claim, Stop};
use bko_apps_core::{preview, project, quantity};
use bko_runtime::watches::{Cache, Source, Watch};
use bko_workload::capacity::{limits, requested_size};
use bko_workload::fields::MetadataExt as _;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, ResourceQuota};
use kube::core::ObjectMeta;
use serde::Deserialize;

use crate::caches::app_of;

/// A claim that has a PersistentVolume.
pub(super) struct BoundClaim {
    /// The claim, still without its usage.
    pub(super) claim: Claim,
    /// Whether it belongs to a Volume or an attached add-on. Stopping the app would not slow any other claim, such as
    /// that of a backup or of a rehearsal's database.
    pub(super) is_written_by_app: bool,
    pub(super) is_preview: bool,
    /// The longest grace period of the app's processes.
    pub(super) grace_seconds: u64,
}

/// The metadata and the bindings of an App.
#[derive(Deserialize)]
struct AppOutline {
    metadata: ObjectMeta,
    #[serde(default)]
    spec: Spec,
}

#[derive(Default, Deserialize)]
struct Spec {
    #[serde(default)]
    bindings: Vec<Binding>,
}

/// The metadata of a Deployment, and the grace period of its pods.
#[derive(Deserialize)]
struct DeploymentOutline {
    metadata: ObjectMeta,
    spec: DeploymentSpec,
}

#[derive(Deserialize)]
struct DeploymentSpec {
    template: Template,
}

#[derive(Deserialize)]
struct Template {
    spec: PodSpec,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct PodSpec {
    #[serde(default)]
    termination_grace_period_seconds: u64,
}

/// What each namespace has left of its storage quota, in thousandths of a byte. Kubernetes counts only the size with
/// which a folder's claim was created, so resizes are counted here.
#[derive(Default)]
struct FreeQuota(BTreeMap<String, i128>);

impl FreeQuota {
    fn add(&mut self, quota: &ResourceQuota) {
        for limit in limits(quota).iter().filter(|limit| limit.resource == "requests.storage" && !limit.is_scoped) {
            let free = self.0.entry(quota.metadata.namespace().to_owned()).or_insert(i128::MAX);
            *free = (limit.hard - limit.used).clamp(0, *free);
        }
    }

    /// Raises a claim's `requested` size to the `asked` one, as far as the quota allows.
    fn grant(&mut self, namespace: &str, requested: i128, asked: i128) -> i128 {
        let Some(free) = self.0.get_mut(namespace) else { return asked.max(requested) };
        let growth = (asked - requested).clamp(0, *free);
        *free -= growth;
        requested + growth
    }
}

pub(super) struct Claims {
    apps: Cache<AppOutline>,
    claims: Cache<PersistentVolumeClaim>,
    /// The objects of each kind that has claims.
    owners: Vec<(DataKind, Cache<BackupSource>)>,
    quotas: Cache<ResourceQuota>,
    deployments: Cache<DeploymentOutline>,
}

impl Claims {
    pub(super) fn new() -> Self {
        let with_claims = DataKind::ALL.into_iter().filter(|kind| kind.addon().is_none_or(AddonKind::has_server));
        Self {
            apps: Cache::new(Source::of::<App>()),
            claims: Cache::new(Source::of::<PersistentVolumeClaim>()),
            owners: with_claims.map(|kind| (kind, Cache::new(Source::keeping_kind(kind.resource())))).collect(),
            quotas: Cache::new(Source::of::<ResourceQuota>()),
            deployments: Cache::new(Source { labels: Some(label::PROCESS.into()), ..Source::of::<Deployment>() }),
        }
    }

    pub(super) fn watches(&self, client: &kube::Client) -> Vec<Watch> {
        let mut all = vec![self.apps.watch(client, None), self.claims.watch(client, None)];
        all.extend(self.owners.iter().map(|(_, cache)| cache.watch(client, None)));
        all.extend([self.quotas.watch(client, None), self.deployments.watch(client, None)]);
        all
    }

    /// The stopped apps, by namespace.
    pub(super) fn stopped_apps(&self) -> BTreeMap<String, Stop> {
        let apps = self.apps.all();
        let projects = apps.iter().filter(|app| app.metadata.namespace() == project::namespace(app.metadata.name()));
        projects.filter_map(|app| Some((app.metadata.namespace().to_owned(), Stop::of(&app.metadata)?))).collect()
    }

    /// The claims in the namespaces of projects.
    pub(super) fn of_projects(&self) -> Vec<Arc<PersistentVolumeClaim>> {
        self.claims.all().into_iter().filter(|claim| app_of(claim.metadata.namespace()).is_some()).collect()
    }

    /// The bound claims, by the name of their PersistentVolume.
    pub(super) fn by_volume(&self) -> BTreeMap<String, BoundClaim> {
        let (mut free, grace_periods) = (FreeQuota::default(), self.grace_periods());
        for quota in self.quotas.all() {
            free.add(&quota);
        }
        // A fixed order divides a quota in the same way in each round.
        let mut claims = self.claims.all();
        claims.sort_by(|a, b| a.metadata.name.cmp(&b.metadata.name));
        let bound = claims.iter().filter_map(|claim| {
            let volume = claim.spec.as_ref()?.volume_name.clone()?;
            let grace_seconds = grace_periods.get(claim.metadata.namespace()).copied().unwrap_or_default();
            Some((volume, self.describe(claim, &mut free, grace_seconds)))
        });
        bound.collect()
    }

    /// The longest grace period in each namespace.
    fn grace_periods(&self) -> BTreeMap<String, u64> {
        let mut periods = BTreeMap::new();
        for deployment in self.deployments.all() {
            let longest = periods.entry(deployment.metadata.namespace().to_owned()).or_insert(0_u64);
            *longest = deployment.spec.template.spec.termination_grace_period_seconds.max(*longest);
        }
        periods
    }

    fn describe(&self, claim: &PersistentVolumeClaim, free: &mut FreeQuota, grace_seconds: u64) -> BoundClaim {
        let (namespace, name) = (claim.metadata.namespace(), claim.metadata.name());
        let app = app_of(namespace).and_then(|key| self.apps.get(&key.namespace, &key.name));
        let find = |kind: DataKind, name: &str| self.owners.iter().find(|it| it.0 == kind)?.1.get(namespace, name);
        let volume = name.strip_prefix(&project::claim("")).and_then(|volume| find(DataKind::Volume, volume));
        let addon = addon_of(&claim.metadata);
        let owner = addon.map_or_else(|| volume.clone(), |(kind, name)| find(kind.into(), name));
        // local-path cannot expand a claim, so after a resize only the owner's spec has the new size.
        let asked = owner.and_then(|owner| quantity::millis(owner.disk_size()?)).unwrap_or_default();
        let millis = requested_size(claim).map(|requested| free.grant(namespace, requested, asked));
        let size_bytes = millis.and_then(|millis| u64::try_from(millis / 1000).ok());
        let is_attached = |binding: &Binding| addon.is_some_and(|(kind, name)| binding.is_to(kind, name));
        BoundClaim {
            claim: Claim { namespace: namespace.into(), name: name.into(), used_bytes: 0, size_bytes },
            is_written_by_app: app
                .as_ref()
                .is_some_and(|app| volume.is_some() || app.spec.bindings.iter().any(is_attached)),
            is_preview: app.as_ref().is_some_and(|app| preview::parent(&app.metadata).is_some()),
            grace_seconds,
        }
    }
}

/// The add-on whose server keeps its data in a claim.
fn addon_of(claim: &ObjectMeta) -> Option<(AddonKind, &str)> {
    // CloudNativePG names its claims itself.
    if claim.label("cnpg.io/cluster").is_some() {
        return Some((AddonKind::Postgres, claim.label(AddonKind::Postgres.label())?));
    }
    AddonKind::ALL.into_iter().find_map(|kind| Some((kind, claim.name().strip_prefix(&kind.claim(""))?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_claim_of_a_server_belongs_to_its_addon() {
        let named = |name: &str| ObjectMeta { name: Some(name.into()), ..ObjectMeta::default() };
        assert_eq!(addon_of(&named("postgres-db")), Some((AddonKind::Postgres, "db")));
        assert_eq!(addon_of(&named("redis-cache")), Some((AddonKind::Redis, "cache")));
        let mut other = named("db-1");
        other.set_label(AddonKind::Postgres.label(), "db");
        assert_eq!(addon_of(&other), None);
        other.set_label("cnpg.io/cluster", "db");
        assert_eq!(addon_of(&other), Some((AddonKind::Postgres, "db")));
    }

    #[test]
    fn resizes_share_what_is_left_of_the_quota() {
        let quota = serde_json::json!({
            "metadata": {"namespace": "app-a"},
            "spec": {"hard": {"requests.storage": "10", "pods": "1"}},
            "status": {"used": {"requests.storage": "4"}},
        });
        let mut free = FreeQuota::default();
        free.add(&bko_base::json::from_value::<ResourceQuota>(&quota).unwrap());
        assert_eq!([0, 5000, 9000, 2000].map(|asked| free.grant("app-a", 1000, asked)), [1000, 5000, 3000, 1000]);
        assert_eq!(free.grant("app-b", 1000, 99_000), 99_000);
    }
}
