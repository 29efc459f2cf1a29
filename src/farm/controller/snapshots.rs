//! Carries out what `snapshot` decides: requests, confirms and deletes VolumeSnapshots.

use std::time::Duration;

use bko_farm_core::discard;
use bko_farm_core::events::EventType;
use bko_farm_core::snapshot::object::{self, UNCONFIRMED};
use bko_farm_core::snapshot::{self, Plan, Snapshot, Step, not_ready};
use bko_farm_core::validate::Valid;
use bko_farm_core::volume::{self, SNAPSHOT_READY, VolumeReport};
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::ResourceExt;
use kube::api::Patch;
use serde_json::{Value, json};

use super::caches::snapshots::Unknown;
use super::requests::{delete_params, is_missing, patch_params, post_params};
use super::volume::REFUSED;
use super::{Controller, ReconcileError};

/// How often to check whether another project still needs a surplus snapshot.
const HELD: Duration = Duration::from_secs(60);

impl Controller {
    /// Takes the next step for a project's snapshots. Returns when to look again.
    pub(super) async fn keep_snapshots(&self, valid: &Valid<'_>) -> Result<Option<Duration>, ReconcileError> {
        let now = self.settings.clock.now();
        let report = |condition| {
            let asked = valid.spec.snapshot_every_sec > 0;
            VolumeReport::new(valid.project, SNAPSHOT_READY, asked.then_some(condition))
        };
        if let Some(why) = self.snapshots_unavailable(valid) {
            self.report_volume(valid, report(not_ready("SnapshotsUnavailable", why.to_owned()))).await?;
            return Ok(None);
        }
        let Ok(all) = self.view.snapshots(valid.key.as_str()) else { return Ok(None) };
        let plan = snapshot::decide(valid.project, &all, &self.settings, now);
        let again = self.advance_snapshot(valid, plan.step, now).await?;
        let refusal = self.refusals.of(valid.key.as_str(), now);
        let retry = refusal.as_ref().map(|_| REFUSED);
        let condition = refusal.map_or_else(|| plan.condition(now), |why| not_ready("SnapshotRefused", why));
        let last_snapshot = Some(plan.last.map(|last| last.name.clone()).unwrap_or_default());
        self.report_volume(valid, VolumeReport { last_snapshot, ..report(condition) }).await?;
        for surplus in &plan.surplus {
            if self.delete_snapshot(surplus).await? && !surplus.confirmed {
                let note = format!(
                    "deleted VolumeSnapshot {}: the daemon started before the snapshot was taken",
                    surplus.name
                );
                self.tell_of_volume(valid, EventType::Warning, "SnapshotDiscarded", note);
            }
        }
        for snapshot in &all {
            if snapshot.owned != valid.spec.delete_snapshots_with_project {
                self.patch_snapshot(snapshot, json!({"ownerReferences": object::owners(valid.project)})).await?;
            }
        }
        // Nothing reconciles this project when the fork or clone goes that holds one of its snapshots.
        let is_held = |s: &&Snapshot| valid.spec.restore_from_snapshot.as_ref() != Some(&s.name) && self.is_source(s);
        let held = plan.surplus.iter().any(is_held).then_some(HELD);
        Ok([again, retry, held, plan.pending.and_then(|pending| pending.time_left(now))].into_iter().flatten().min())
    }

    /// Why this project can have no snapshots.
    fn snapshots_unavailable(&self, valid: &Valid<'_>) -> Option<&'static str> {
        if self.settings.snapshots.class.is_empty() {
            return Some("the farm has no VolumeSnapshotClass: set one in the value snapshots.class");
        }
        let set = self.view.stateful_set(&valid.key, &valid.project.metadata);
        if volume::is_copy(valid.key.as_str()) {
            Some("forks and clones take no snapshots")
        } else if set.is_some_and(|set| !set.has_claim()) {
            Some("the cache is an emptyDir: snapshots need cache.kind pvc")
        } else if self.view.snapshots(valid.key.as_str()) == Err(Unknown::Unserved) {
            Some("VolumeSnapshots cannot be listed: install the CSI snapshot controller with its CRDs")
        } else {
            None
        }
    }

    /// Whether a hot daemon should go down for a snapshot.
    pub(super) fn snapshot_needs_pause(&self, valid: &Valid<'_>, now: Timestamp) -> bool {
        self.snapshot_plan_says(valid, now, |plan| plan.step == Step::Pause)
    }

    /// How long a paused daemon stays down at most; `None` when it comes back now.
    pub(super) fn stays_paused(&self, valid: &Valid<'_>, now: Timestamp) -> Option<Duration> {
        let left = volume::pause_left(valid.project, &self.settings, now)?;
        self.snapshot_plan_says(valid, now, |plan| plan.needs_rest()).then_some(left)
    }

    fn snapshot_plan_says(&self, valid: &Valid<'_>, now: Timestamp, says: impl Fn(&Plan<'_>) -> bool) -> bool {
        let Ok(all) = self.view.snapshots(valid.key.as_str()) else { return false };
        self.can_request(valid, now) && says(&snapshot::decide(valid.project, &all, &self.settings, now))
    }

    fn can_request(&self, valid: &Valid<'_>, now: Timestamp) -> bool {
        self.view.claim(&valid.key).is_some_and(|claim| volume::is_bound(&claim))
            && self.refusals.of(valid.key.as_str(), now).is_none()
    }

    async fn advance_snapshot(
        &self,
        valid: &Valid<'_>,
        step: Step<'_>,
        now: Timestamp,
    ) -> Result<Option<Duration>, ReconcileError> {
        match step {
            Step::Wait(left) => return Ok(Some(left + Duration::from_millis(50))),
            // It may have become due since this pass decided to keep the daemon.
            Step::Pause => return Ok(Some(Duration::from_secs(10))),
            Step::Take if self.can_request(valid, now) && self.is_at_rest(valid).await? => {
                self.request_snapshot(valid, now).await?;
            }
            Step::Confirm(cut) if self.is_at_rest(valid).await? => {
                self.patch_snapshot(cut, json!({"annotations": {UNCONFIRMED: null}})).await?;
            }
            _ => {}
        }
        Ok(None)
    }

    /// Asks the API server, because a cached StatefulSet may be older than a start.
    pub(super) async fn is_at_rest(&self, valid: &Valid<'_>) -> Result<bool, ReconcileError> {
        if self.view.pod(&valid.key).is_some() {
            return Ok(false);
        }
        let set = self.live_set(&valid.key).await?;
        Ok(volume::is_at_rest(&set, valid.project.status_or_default().gate.epoch))
    }

    async fn request_snapshot(&self, valid: &Valid<'_>, now: Timestamp) -> Result<(), ReconcileError> {
        let request = object::request(valid, &self.settings.snapshots.class);
        let named = format!("VolumeSnapshot {}", request.name_any());
        match self.snapshots.create(&post_params(), &request).await {
            Ok(_) => {
                self.metrics.snapshots.inc();
                self.tell_of_volume(valid, EventType::Normal, "SnapshotRequested", format!("requested {named}"));
            }
            Err(kube::Error::Api(status)) if status.is_already_exists() => {}
            Err(error) => {
                self.refusals
                    .note(valid.key.as_str(), &error, now)
                    .ok_or_else(|| Self::error("create", named)(error))?;
            }
        }
        Ok(())
    }

    async fn patch_snapshot(&self, snapshot: &Snapshot, mut metadata: Value) -> Result<(), ReconcileError> {
        metadata["resourceVersion"] = json!(snapshot.version);
        let (name, patch) = (&snapshot.name, Patch::Merge(json!({"metadata": metadata})));
        match self.snapshots.patch(name, &patch_params(), &patch).await {
            Err(error) if !is_missing(&error) => Err(Self::error("patch", format!("VolumeSnapshot {name}"))(error)),
            _ => Ok(()),
        }
    }

    /// Whether a project is made from this snapshot. Its StatefulSet needs it whenever it makes the claim.
    pub(super) fn is_source(&self, snapshot: &Snapshot) -> bool {
        let projects = self.view.projects().state();
        projects.iter().any(|project| discard::source(project) == Some(&snapshot.name))
    }

    /// Deletes a snapshot, unless it is a source or has changed since it was judged.
    pub(super) async fn delete_snapshot(&self, snapshot: &Snapshot) -> Result<bool, ReconcileError> {
        if self.is_source(snapshot) {
            return Ok(false);
        }
        match self.snapshots.delete(&snapshot.name, &delete_params(None, snapshot.version.clone())).await {
            Ok(_) => Ok(true),
            Err(error) if is_missing(&error) => Ok(false),
            Err(error) => Err(Self::error("delete", format!("VolumeSnapshot {}", snapshot.name))(error)),
        }
    }

    /// Fits the claim of a new fork or clone to its snapshot. A claim that is too small, or whose
    /// snapshot was pruned meanwhile, would never be bound.
    pub(super) fn fit_to_snapshot(&self, valid: &Valid<'_>, set: &mut StatefulSet) -> Option<()> {
        let name = valid.spec.restore_from_snapshot.as_ref().filter(|_| volume::is_copy(valid.key.as_str()))?;
        let all = match self.view.snapshots(name.strip_prefix("snap-")?.split_once('-')?.0) {
            Err(Unknown::Unserved) => Vec::new(),
            // Without a class we have no right to see whether it still exists.
            Err(Unknown::Unread) if self.settings.snapshots.class.is_empty() => Vec::new(),
            all => all.ok()?,
        };
        let claim = set.spec.as_mut()?.volume_claim_templates.as_mut()?.first_mut()?.spec.as_mut()?;
        match all.iter().find(|snapshot| snapshot.name == *name) {
            Some(source) => {
                let size = Quantity(format!("{}Gi", source.size_gi.max(valid.spec.cache_volume_gi)));
                claim.resources.as_mut()?.requests.as_mut()?.insert("storage".to_owned(), size);
            }
            None => claim.data_source = None,
        }
        Some(())
    }
}
