//! The part of a pass that looks after the cache's volume: it carries out what `growth` decides,
//! and pauses an idle daemon for a resize or a snapshot. A failure here never fails the pass.

use std::collections::HashMap;
use std::sync::Mutex;
use std::time::Duration;

use bko_farm_core::cached::CachedClaim;
use bko_farm_core::events::{DaemonEvent, EventType};
use bko_farm_core::growth::{self, Step};
use bko_farm_core::health::DaemonState;
use bko_farm_core::lifecycle::age;
use bko_farm_core::status_ops::Operation;
use bko_farm_core::validate::Valid;
use bko_farm_core::volume::{VOLUME_RESIZING, VolumeReport};
use bko_runtime::lock;
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use kube::api::Patch;
use serde_json::json;

use super::requests::patch_params;
use super::scale::Scaled;
use super::{Controller, RETRY, ReconcileError, STATUS_BUDGET};

/// How often the usage of a running daemon is judged, besides when a build ends.
const USAGE: Duration = Duration::from_secs(60);

/// When a step that failed is tried again.
const FAILED: Duration = Duration::from_secs(10);

/// When a request that the API server refused is sent again.
pub(super) const REFUSED: Duration = Duration::from_secs(600);

/// Recent refusals by request, so that not every pass repeats it.
#[derive(Debug, Default)]
pub(super) struct Refusals(Mutex<HashMap<String, (String, Timestamp)>>);

impl Refusals {
    /// The answer to a request, if it was refused lately.
    pub(super) fn of(&self, request: &str, now: Timestamp) -> Option<String> {
        let mut all = lock(&self.0);
        all.retain(|_, (_, at)| age(*at, now) < REFUSED);
        all.get(request).map(|(answer, _)| answer.clone())
    }

    /// Remembers and returns the answer, if the error is a refusal.
    pub(super) fn note(&self, request: &str, error: &kube::Error, now: Timestamp) -> Option<String> {
        let kube::Error::Api(status) = error else { return None };
        matches!(status.code, 400 | 403 | 422).then(|| {
            lock(&self.0).insert(request.to_owned(), (status.message.clone(), now));
            status.message.clone()
        })
    }
}

impl Controller {
    /// Looks after the volume's node, grows the volume and keeps its snapshots. Returns when to look again.
    pub(super) async fn keep_volume(&self, valid: &Valid<'_>) -> Option<Duration> {
        // This pass may have moved the gate.
        let project = self.view.project(valid.key.as_str())?;
        let valid = &Valid { key: valid.key.clone(), project: &project, spec: &project.spec };
        let results = [self.keep_node(valid).await, self.keep_size(valid).await, self.keep_snapshots(valid).await];
        let again = results.into_iter().filter_map(|result| match result {
            Ok(again) => again,
            Err(error) if error.is_overtaken() => Some(RETRY),
            Err(error) => {
                self.metrics.reconcile_errors.inc();
                tracing::warn!(project.key = valid.key.as_str(), %error, "a step for the volume failed, trying again");
                Some(FAILED)
            }
        });
        again.min()
    }

    /// Pauses a running daemon if its volume needs that. `kept` is the outcome otherwise.
    pub(super) async fn pause_if_due(
        &self,
        valid: &Valid<'_>,
        desired: &StatefulSet,
        kept: Scaled,
    ) -> Result<Scaled, ReconcileError> {
        let now = self.settings.clock.now();
        let claim = self.view.claim(&valid.key);
        let resize = claim.and_then(|claim| growth::restart_in(valid.project, &claim, &self.settings, now));
        let why = match resize {
            Some(Duration::ZERO) => "to resize its file system",
            _ if self.snapshot_needs_pause(valid, now) => "to take a snapshot",
            _ => return Ok(Scaled { again: kept.again.into_iter().chain(resize).min(), ..kept }),
        };
        if self.view.daemon(&valid.key) != DaemonState::Ready {
            return Ok(kept);
        }
        let scaled = self.pause(valid, desired).await?;
        if scaled.replicas == 0 {
            self.tell_of_volume(valid, EventType::Normal, "Paused", format!("restarting the idle daemon {why}"));
        }
        Ok(scaled)
    }

    async fn keep_size(&self, valid: &Valid<'_>) -> Result<Option<Duration>, ReconcileError> {
        let (key, auto) = (valid.key.as_str(), &self.settings.auto_grow);
        let (mut condition, mut refusal) = (None, None);
        if let Some(claim) = self.view.claim(&valid.key) {
            let step = growth::decide(valid.project, &claim, self.figures.of(key).and_then(|told| told.cache), auto);
            match step {
                Step::Settled | Step::Await(_) => {}
                Step::Grow(gi) => refusal = self.grow_claim(&claim, gi).await?,
                Step::Adopt(gi) => self.adopt_size(valid, gi).await?,
            }
            condition = growth::condition(step, &claim, refusal.as_deref());
        }
        self.report_volume(valid, VolumeReport::new(valid.project, VOLUME_RESIZING, condition)).await?;
        let watched =
            auto.threshold_pct > 0 && self.settings.companion.is_some() && self.view.pod(&valid.key).is_some();
        Ok(watched.then_some(USAGE).or(refusal.map(|_| REFUSED)))
    }

    /// Raises the claim's request. Returns the API server's refusal, if any.
    async fn grow_claim(&self, claim: &CachedClaim, gi: i32) -> Result<Option<String>, ReconcileError> {
        let (name, now) = (&claim.metadata.name, self.settings.clock.now());
        let request = format!("{name} {gi}");
        if let Some(refusal) = self.refusals.of(&request, now) {
            return Ok(Some(refusal));
        }
        // Without the version, this could lower a request that somebody has just raised.
        let patch = Patch::Merge(json!({
            "metadata": {"resourceVersion": claim.metadata.resource_version},
            "spec": {"resources": {"requests": {"storage": format!("{gi}Gi")}}},
        }));
        let Err(error) = self.claims.patch(name, &patch_params(), &patch).await else { return Ok(None) };
        let refusal = self.refusals.note(&request, &error, now);
        refusal.map(Some).ok_or_else(|| Self::error("patch", format!("PersistentVolumeClaim {name}"))(error))
    }

    async fn adopt_size(&self, valid: &Valid<'_>, gi: i32) -> Result<(), ReconcileError> {
        let (key, version) = (valid.key.as_str(), &valid.project.metadata.resource_version);
        let patch = Patch::Merge(json!({"metadata": {"resourceVersion": version}, "spec": {"cacheVolumeGi": gi}}));
        let patched = self.view.learn(self.projects.patch(key, &patch_params(), &patch)).await;
        patched.map_err(Self::error("patch", format!("BuildProject {key}")))?;
        let note = format!("cacheVolumeGi was set to {gi}, the size of the volume, because a volume cannot shrink");
        self.tell_of_volume(valid, EventType::Normal, "VolumeSizeAdopted", note);
        Ok(())
    }

    /// Writes a report that changes something, and publishes its Event.
    pub(super) async fn report_volume(&self, valid: &Valid<'_>, report: VolumeReport) -> Result<(), ReconcileError> {
        let before = valid.project.status_or_default();
        let mut after = before.clone();
        report.apply(&mut after, self.settings.clock.now());
        if after == before {
            return Ok(());
        }
        let event = report.event(&before);
        self.writer.submit(valid.key.as_str(), Operation::Volume(Box::new(report)), STATUS_BUDGET).await?;
        if let Some(event) = event {
            self.notifier.publish(valid.project, event);
        }
        Ok(())
    }

    pub(super) fn tell_of_volume(&self, valid: &Valid<'_>, type_: EventType, reason: &'static str, note: String) {
        self.notifier.publish(valid.project, DaemonEvent::Volume(type_, reason, note));
    }
}
