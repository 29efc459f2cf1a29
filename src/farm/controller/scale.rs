//! The only place that takes a daemon down, and the one that brings it back.
//!
//! Down: ask whether anything runs there → close the gate (a compare-and-swap
//! that fails when a build arrived) → read the StatefulSet → have its Service
//! select nothing, until it has no endpoint → ask until it has been quiet for a
//! while → write the StatefulSet with the resourceVersion read. A build that
//! arrives while the gate is closed ends that at once. Up: write the StatefulSet
//! and the Service, which invalidates any older write still under way → open the
//! gate. Routes answer only while the gate is open.
#![expect(clippy::disallowed_methods, reason = "shell: decisions are dated, quiet is measured")]

use std::time::Duration;

use bko_farm_core::activity::{ActiveReason, Activity, QUIET, unused};
use bko_farm_core::api::Gate;
use bko_farm_core::build::{self, GATE_EPOCH, ROLL_HELD_SINCE, TEMPLATE_HASH, stamp};
use bko_farm_core::cached::CachedSet;
use bko_farm_core::key::ProjectKey;
use bko_farm_core::roll::RollFacts;
use bko_farm_core::status_ops::{Closing, Operation, Outcome};
use bko_farm_core::validate::Valid;
use bko_farm_core::{discard, lifecycle, recycle, safeguards};
use k8s_openapi::api::apps::v1::StatefulSet;
use kube::ResourceExt;
use tokio::time::{Instant, sleep};

use super::endpoint::Shut;
use super::metrics::{DeferralLabels, Direction, Holder, ScaleLabels};
use super::requests::post_params;
use super::{Controller, ReconcileError, STATUS_BUDGET};

/// How long to wait until the pod is seen to end after a scale to zero.
const SEEN_ENDING: Duration = Duration::from_secs(5);

/// When a daemon that was busy is looked at again.
const LOOK_AGAIN: Duration = Duration::from_secs(10);

/// When to retry a daemon that is waiting for its turn to scale down.
const NEXT_TURN: Duration = Duration::from_secs(1);

/// When to recheck entries that a build or a stream still uses.
const STILL_USED: Duration = Duration::from_secs(60);

/// Pause between two looks at a daemon that is quiet so far.
const PAUSE: Duration = Duration::from_millis(1000);

/// Where a pass has left the StatefulSet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Scaled {
    /// Replicas that it is asked for.
    pub(super) replicas: i32,
    /// When to look again, whatever else happens.
    pub(super) again: Option<Duration>,
}

impl Scaled {
    pub(super) fn to(replicas: i32) -> Self {
        Self { replicas, again: None }
    }

    fn kept(again: Duration) -> Self {
        Self { replicas: 1, again: Some(again) }
    }
}

/// The result of polling a daemon for activity.
enum ScaleDownPoll {
    /// It has been quiet for long enough.
    Quiet,
    /// It is busy.
    Busy(ActiveReason),
    /// A build arrived, here or at another replica.
    Wanted,
}

impl Controller {
    /// Takes the daemon to zero, unless it is wanted after all, or something
    /// runs there that nobody registered.
    pub(super) async fn take_down(
        &self,
        valid: &Valid<'_>,
        desired: &StatefulSet,
        closing: Closing,
    ) -> Result<Scaled, ReconcileError> {
        let key = valid.key.as_str();
        // Daemons that come up must not wait behind many that go down.
        let Ok(_turn) = self.going_down.try_acquire() else { return Ok(Scaled::kept(NEXT_TURN)) };
        let _restart = match closing {
            Closing::Roll(RollFacts { recycle: Some(_), .. }) | Closing::Pause => match self.restart_turn() {
                None => return Ok(Scaled::kept(NEXT_TURN)),
                turn => turn,
            },
            _ => None,
        };
        // A forced roll ignores running builds. A broken daemon would not answer anyway.
        let forced = matches!(closing, Closing::Force(_));
        // For a discard the gate stays closed while unregistered builds finish, or new ones could delay it for ever.
        let drains = closing == Closing::Idle && discard::blocks_builds(valid.project);
        // Check before closing the gate, so that a daemon that is busy for hours causes no writes.
        if !forced
            && !drains
            && let Activity::Active(why) = self.activity.look(&valid.key, self.settings.max_build).await
        {
            if self.gate_closed(key) {
                self.reopen(valid, &self.live_set(&valid.key).await?, desired).await?;
            }
            return Ok(self.deferred(key, &why));
        }
        // Save the latest builds and the cache's size first: the daemon cannot be asked at zero.
        if !forced {
            self.figures.look(key).await;
            tokio::try_join!(self.note_builds(key), self.note_cache_size(key))?;
        }
        if self.writer.submit(key, Operation::CloseGate(closing), STATUS_BUDGET).await? == Outcome::StillWanted {
            return Ok(Scaled::to(1));
        }
        // Read before polling. If any replica reopens the gate meanwhile, the resourceVersion
        // changes and our write fails.
        let mut live = self.live_set(&valid.key).await?;
        let epoch = self.epoch(key);
        // Another replica has begun to reopen the gate. Finish that first.
        let asked = if build::epoch(&live) > epoch {
            ScaleDownPoll::Wanted
        } else if forced {
            ScaleDownPoll::Quiet
        } else {
            self.ask_until_quiet(valid, closing, epoch).await?
        };
        match asked {
            ScaleDownPoll::Quiet => {}
            ScaleDownPoll::Wanted => {
                self.reopen(valid, &live, desired).await?;
                return Ok(Scaled::to(1));
            }
            ScaleDownPoll::Busy(why) if drains => return Ok(self.deferred(key, &why)),
            ScaleDownPoll::Busy(why) => {
                self.reopen(valid, &live, desired).await?;
                return Ok(self.deferred(key, &why));
            }
        }
        set_replicas(&mut live, desired, 0, epoch);
        self.replace(live).await?;
        self.activity.forget(key);
        self.metrics.scale_events.get_or_create(&ScaleLabels { direction: Direction::down }).inc();
        tracing::info!(project.key = key, "scaled to zero");
        self.until_ending(valid).await;
        Ok(Scaled::to(0))
    }

    /// Takes an idle daemon down that is still wanted. A later pass brings it back.
    pub(super) async fn pause(&self, valid: &Valid<'_>, desired: &StatefulSet) -> Result<Scaled, ReconcileError> {
        let scaled = self.take_down(valid, desired, Closing::Pause).await?;
        if scaled.replicas == 0 {
            let key = valid.key.as_str();
            self.writer.submit(key, Operation::Paused { epoch: self.epoch(key) }, STATUS_BUDGET).await?;
        }
        Ok(scaled)
    }

    fn deferred(&self, key: &str, why: &ActiveReason) -> Scaled {
        self.metrics.deferrals.get_or_create(&DeferralLabels { by: Holder::from(why) }).inc();
        if self.activity.is_news(key, why) {
            tracing::info!(project.key = key, reason = %why, "not scaled to zero");
        }
        Scaled::kept(LOOK_AGAIN)
    }

    /// Keeps new clients away, and asks until the daemon has been quiet for [`QUIET`], or turns out
    /// to be busy or wanted. A build that is registered meanwhile is not kept waiting.
    async fn ask_until_quiet(
        &self,
        valid: &Valid<'_>,
        closing: Closing,
        epoch: i64,
    ) -> Result<ScaleDownPoll, ReconcileError> {
        let asking = async {
            match self.shut(&valid.key, epoch).await? {
                Shut::Done => {}
                Shut::Stays => return Ok(ScaleDownPoll::Busy(ActiveReason::Reachable)),
                Shut::Reopened => return Ok(ScaleDownPoll::Wanted),
            }
            let began = Instant::now();
            loop {
                let begun = Instant::now();
                match self.activity.look(&valid.key, self.settings.max_build).await {
                    Activity::Active(why) => return Ok(ScaleDownPoll::Busy(why)),
                    Activity::Idle if begun.duration_since(began) >= QUIET => return Ok(ScaleDownPoll::Quiet),
                    Activity::Idle => sleep(PAUSE).await,
                }
            }
        };
        tokio::select! {
            biased;
            () = self.until_wanted(valid, closing) => Ok(ScaleDownPoll::Wanted),
            asked = asking => asked,
        }
    }

    /// Returns when the daemon is wanted, or its gate is not ours any more.
    async fn until_wanted(&self, valid: &Valid<'_>, closing: Closing) {
        let (key, notify) = (valid.key.as_str(), self.view.listen(valid.key.as_str()));
        let epoch = self.epoch(key);
        loop {
            let mut changed = std::pin::pin!(notify.notified());
            changed.as_mut().enable();
            let Some(project) = self.view.project(key) else { return };
            let now = self.settings.clock.now();
            if !closing.holds(&project, &self.settings, now)
                || project.status_or_default().gate != (Gate { closed: true, epoch })
            {
                return;
            }
            changed.await;
        }
    }

    /// Releases entries that neither a build nor a stream has used for so long that their client is
    /// gone. Returns when to look again.
    pub(super) async fn expire_unused(&self, valid: &Valid<'_>) -> Result<Option<Duration>, ReconcileError> {
        let (Some(age), true) = (self.settings.unused_entry, self.settings.companion.is_some()) else {
            return Ok(None);
        };
        let now = self.settings.clock.now();
        let since =
            self.view.pod(&valid.key).and_then(|pod| pod.status.conditions.holding("Ready")?.last_transition_time);
        let ready_for = since.map(|since| lifecycle::age(since, now));
        let due = match lifecycle::unused_due(valid.project, age, now) {
            // A client may have waited for its daemon for long.
            Some(Duration::ZERO) => age.saturating_sub(ready_for.unwrap_or_default()).min(STILL_USED),
            due => return Ok(due),
        };
        if !due.is_zero() {
            return Ok(Some(due));
        }
        let answers = self.activity.ask(&valid.key).await;
        if !unused(&answers, age, self.activity.now()) {
            return Ok(Some(STILL_USED));
        }
        let ids = lifecycle::older_entries(&valid.project.status_or_default(), age, now);
        tracing::info!(project.key = valid.key.as_str(), entries = ids.len(), "releasing entries that nobody uses");
        self.writer.submit(valid.key.as_str(), Operation::Expire { ids }, STATUS_BUDGET).await?;
        Ok(None)
    }

    /// Undoes the closing of the gate. The daemon is as it was.
    async fn reopen(&self, valid: &Valid<'_>, live: &StatefulSet, desired: &StatefulSet) -> Result<(), ReconcileError> {
        let is_ready = live.status.as_ref().is_some_and(|status| status.ready_replicas.unwrap_or(0) > 0);
        let stays = is_ready && live.spec.as_ref().and_then(|spec| spec.replicas) != Some(0);
        self.open_gate(valid, Some(live), desired, stays).await
    }

    /// Writes the StatefulSet and the Service, and then opens the gate. `stays` is whether a ready pod goes on running.
    async fn open_gate(
        &self,
        valid: &Valid<'_>,
        live: Option<&StatefulSet>,
        desired: &StatefulSet,
        stays: bool,
    ) -> Result<(), ReconcileError> {
        let epoch = self.epoch(valid.key.as_str());
        tokio::try_join!(self.bump(valid, live, desired, epoch + 1), self.open(&valid.key, epoch + 1))?;
        if stays {
            self.until_reachable(&valid.key).await?;
        }
        self.writer.submit(valid.key.as_str(), Operation::OpenGate { epoch }, STATUS_BUDGET).await?;
        Ok(())
    }

    /// Brings the daemon back: with a changed template, if there is one, since
    /// nothing runs on it now.
    pub(super) async fn wake(
        &self,
        valid: &Valid<'_>,
        cached: &CachedSet,
        desired: &StatefulSet,
    ) -> Result<(), ReconcileError> {
        self.open_gate(valid, None, desired, cached.status.ready_replicas > 0 && cached.asks_for_pod()).await?;
        self.metrics.scale_events.get_or_create(&ScaleLabels { direction: Direction::up }).inc();
        tracing::info!(project.key = valid.key.as_str(), "scaled up from zero");
        Ok(())
    }

    /// Asks for the daemon, and changes the StatefulSet in any case. Without `live` it reads that first.
    async fn bump(
        &self,
        valid: &Valid<'_>,
        live: Option<&StatefulSet>,
        desired: &StatefulSet,
        epoch: i64,
    ) -> Result<(), ReconcileError> {
        let name = valid.key.daemon();
        let asked_for = |mut set: StatefulSet| {
            if build::epoch(&set) > epoch {
                return Err(ReconcileError::Overtaken(format!("StatefulSet {name}")));
            }
            set_replicas(&mut set, desired, 1, epoch);
            Ok(set)
        };
        let live = match live {
            Some(live) => live.clone(),
            None => self.live_set(&valid.key).await?,
        };
        match self.replace(asked_for(live)?).await {
            Err(error) if error.is_overtaken() => self.replace(asked_for(self.live_set(&valid.key).await?)?).await,
            replaced => replaced,
        }
    }

    /// Gives a daemon at zero its changed template.
    pub(super) async fn refresh(&self, valid: &Valid<'_>, desired: &StatefulSet) -> Result<(), ReconcileError> {
        let mut live = self.live_set(&valid.key).await?;
        if live.spec.as_ref().and_then(|s| s.replicas) == Some(0) {
            set_replicas(&mut live, desired, 0, self.epoch(valid.key.as_str()));
            self.replace(live).await?;
        }
        Ok(())
    }

    /// The whole StatefulSet, as the API server has it now.
    pub(super) async fn live_set(&self, key: &ProjectKey) -> Result<StatefulSet, ReconcileError> {
        let name = key.daemon();
        self.sets.get(&name).await.map_err(Self::error("get", format!("StatefulSet {name}")))
    }

    async fn replace(&self, set: StatefulSet) -> Result<(), ReconcileError> {
        let name = set.name_any();
        self.sets
            .replace(&name, &post_params(), &set)
            .await
            .map(|_| ())
            .map_err(Self::error("replace", format!("StatefulSet {name}")))
    }

    fn epoch(&self, key: &str) -> i64 {
        self.view.project(key).map_or(0, |p| p.status_or_default().gate.epoch)
    }

    fn gate_closed(&self, key: &str) -> bool {
        self.view.project(key).is_some_and(|p| p.status_or_default().gate.closed)
    }

    /// A pod that is about to end may look ready for some milliseconds more.
    /// The next pass, which may open the gate, starts when that is over.
    async fn until_ending(&self, valid: &Valid<'_>) {
        let notify = self.view.listen(valid.key.as_str());
        let ending = async {
            loop {
                let mut changed = std::pin::pin!(notify.notified());
                changed.as_mut().enable();
                match self.view.pod(&valid.key) {
                    Some(pod) if pod.metadata.deletion_timestamp.is_none() => changed.await,
                    _ => return,
                }
            }
        };
        if tokio::time::timeout(SEEN_ENDING, ending).await.is_err() {
            tracing::warn!(project.key = valid.key.as_str(), "the pod was not seen to terminate after scaling to zero");
        }
    }
}

/// Sets replicas and template on the live object; what is immutable, and what
/// others set, stays as it is. A daemon that runs and goes on running keeps its
/// template: to change it would be to restart it.
fn set_replicas(live: &mut StatefulSet, desired: &StatefulSet, replicas: i32, epoch: i64) {
    let hash = desired.annotations().get(TEMPLATE_HASH).cloned().unwrap_or_default();
    let goes_on = replicas > 0 && live.spec.as_ref().and_then(|s| s.replicas).unwrap_or(1) > 0;
    // The hash is that of the template as it was sent, not as it was stored.
    let stored = live.spec.as_ref().map(|spec| &spec.template);
    let is_weakened = stored.is_some_and(|stored| safeguards::lost_by_template(stored, stored).is_some());
    let outdated = !goes_on && (is_weakened || live.annotations().get(TEMPLATE_HASH) != Some(&hash));
    if outdated {
        live.annotations_mut().insert(TEMPLATE_HASH.to_owned(), hash);
    }
    live.annotations_mut().insert(GATE_EPOCH.to_owned(), epoch.to_string());
    live.status = None;
    if let (Some(spec), Some(desired)) = (&mut live.spec, &desired.spec) {
        spec.replicas = Some(replicas);
        if outdated {
            spec.template = desired.template.clone();
        }
    }
    live.annotations_mut().remove(ROLL_HELD_SINCE);
    if replicas > 0 && !goes_on {
        stamp(live, epoch);
        recycle::stamp(live, recycle::stamped(desired));
    }
}
