//! Carries out what `sweep` decides about caches without a project, on the leader. While every
//! cache has its project, a sweep sends no request.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bko_farm_core::cached::{CachedClaim, Metadata};
use bko_farm_core::config::SweepMode;
use bko_farm_core::events::{DaemonEvent, EventType};
use bko_farm_core::snapshot::Snapshot;
use bko_farm_core::sweep::{self, Brake, Cache, Plan};
use bko_farm_core::volume::key_of_claim;
use k8s_openapi::api::core::v1::ObjectReference;
use kube::api::ListParams;

use super::metrics::BrakeLabels;
use super::requests::{delete_params, describe};
use super::{Controller, ReconcileError};

type Claims = BTreeMap<String, Arc<CachedClaim>>;

impl Controller {
    /// Sweeps now and at every interval. It never returns; drop it when the lead is lost.
    pub(super) async fn sweep(&self) {
        if self.settings.sweep.mode == SweepMode::Off {
            return std::future::pending().await;
        }
        let mut before = Ok(Plan::default());
        loop {
            before = self.sweep_once(before).await;
            tokio::time::sleep(self.settings.sweep.every).await;
        }
    }

    async fn sweep_once(&self, before: Result<Plan, Brake>) -> Result<Plan, Brake> {
        let claims = self.cache_claims();
        let caches = self.caches(&claims);
        let orphans: Vec<&Cache> = caches.iter().filter(|cache| self.view.project(&cache.key).is_none()).collect();
        if orphans.is_empty() {
            self.count_sweep(0, None);
            return Ok(Plan::default());
        }
        let braked = before.as_ref().err().map(Brake::reason);
        let before = before.unwrap_or_default();
        let projects = self.project_keys().await.map_err(|error| Brake::Unread(describe(&error).trim().to_owned()));
        let outcome = projects.and_then(|projects| {
            sweep::decide(&caches, &projects, &before.orphans, &self.settings.sweep, self.settings.clock.now())
        });
        self.count_sweep(orphans.len(), outcome.as_ref().err());
        match &outcome {
            Ok(plan) => self.carry_out_sweep(plan, &before, &claims).await,
            Err(brake) if braked == Some(brake.reason()) => {}
            Err(brake) => {
                tracing::warn!(reason = %brake, "cleanup of orphaned caches is paused");
                let claim = orphans.iter().find_map(|orphan| claims.get(&orphan.key));
                if let Some(claim) = claim {
                    let note = format!("cleanup of orphaned caches is paused: {brake}");
                    self.tell_of_claim(claim, EventType::Warning, "SweepStopped", note);
                }
            }
        }
        outcome
    }

    /// Claims that have both the name and the label of a cache. No other claim is ours to delete.
    fn cache_claims(&self) -> Claims {
        let keyed = self.view.claims().into_iter().filter_map(|claim| {
            let key = claim.metadata.labels.project_key.clone()?;
            let ours = key_of_claim(&claim.metadata.name) == Some(key.as_str());
            (ours && claim.metadata.deletion_timestamp.is_none()).then_some((key, claim))
        });
        keyed.collect()
    }

    fn caches(&self, claims: &Claims) -> Vec<Cache> {
        let mut keys = self.view.keys_with_snapshots();
        keys.retain(|key| !claims.contains_key(key) && !self.older_snapshots(key).is_empty());
        let cache = |key: &String| Cache {
            key: key.clone(),
            claimed: claims.get(key).and_then(|claim| claim.metadata.creation_timestamp),
            in_use: key.parse().is_ok_and(|key| self.view.pod(&key).is_some()),
        };
        claims.keys().chain(&keys).map(cache).collect()
    }

    /// The snapshots that a deleted project does not keep. It keeps one that may yet become its last.
    fn older_snapshots(&self, key: &str) -> Vec<Snapshot> {
        let all = self.view.snapshots(key).unwrap_or_default();
        let last = all.iter().rposition(Snapshot::is_usable).unwrap_or(0);
        let older = all.into_iter().enumerate().filter(|(place, snapshot)| *place < last || !snapshot.confirmed);
        older.map(|(_, snapshot)| snapshot).filter(|snapshot| !self.is_source(snapshot)).collect()
    }

    /// Asks the API server: a watch that has failed looks the same as one with no news.
    pub(super) async fn project_keys(&self) -> kube::Result<BTreeSet<String>> {
        let (mut keys, mut params) = (BTreeSet::new(), ListParams::default().limit(500));
        loop {
            let page = self.projects.list_metadata(&params).await?;
            keys.extend(page.items.into_iter().filter_map(|project| project.metadata.name));
            params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
            if params.continue_token.is_none() {
                return Ok(keys);
            }
        }
    }

    async fn carry_out_sweep(&self, plan: &Plan, before: &Plan, claims: &Claims) {
        for key in plan.report.difference(&before.report) {
            let Some(claim) = claims.get(key) else { continue };
            let note = format!(
                "this cache is orphaned: BuildProject {key} does not exist; run `bko-install rm --cluster {key}`, \
                 or set sweep.mode to delete"
            );
            self.tell_of_claim(claim, EventType::Warning, "CacheOrphaned", note);
        }
        for key in plan.prune.union(&plan.delete) {
            let claim = claims.get(key).filter(|_| plan.delete.contains(key));
            if let Err(error) = self.sweep_cache(key, claim).await {
                tracing::warn!(project.key = key, %error, "a cache was not swept; the next sweep tries again");
            }
        }
    }

    async fn sweep_cache(&self, key: &str, claim: Option<&Arc<CachedClaim>>) -> Result<(), ReconcileError> {
        for snapshot in self.older_snapshots(key) {
            self.delete_snapshot(&snapshot).await?;
        }
        let Some(claim) = claim else { return Ok(()) };
        // A build may have brought the project back since the list.
        if self.projects.get_opt(key).await.map_err(Self::error("get", format!("BuildProject {key}")))?.is_some() {
            return Ok(());
        }
        let Metadata { name, uid, resource_version, .. } = claim.metadata.clone();
        let deleted = self.claims.delete(&name, &delete_params(uid, resource_version)).await;
        deleted.map_err(Self::error("delete", format!("PersistentVolumeClaim {name}")))?;
        self.metrics.swept.inc();
        tracing::info!(project.key = key, "deleted a cache without a project");
        self.tell_of_claim(
            claim,
            EventType::Normal,
            "CacheSwept",
            format!("deleted this cache, because BuildProject {key} does not exist"),
        );
        Ok(())
    }

    /// Sets the gauges of the sweeper.
    pub(super) fn count_sweep(&self, orphans: usize, brake: Option<&Brake>) {
        self.metrics.orphans.set(i64::try_from(orphans).unwrap_or(i64::MAX));
        for reason in Brake::REASONS {
            let holds = brake.is_some_and(|brake| brake.reason() == reason);
            self.metrics.sweep_stopped.get_or_create(&BrakeLabels { reason }).set(i64::from(holds));
        }
    }

    fn tell_of_claim(&self, claim: &CachedClaim, type_: EventType, reason: &'static str, note: String) {
        let about = ObjectReference {
            api_version: Some("v1".to_owned()),
            kind: Some("PersistentVolumeClaim".to_owned()),
            namespace: Some(self.settings.namespace.clone()),
            name: Some(claim.metadata.name.clone()),
            uid: claim.metadata.uid.clone(),
            ..ObjectReference::default()
        };
        self.notifier.publish_about(about, DaemonEvent::Volume(type_, reason, note));
    }
}
