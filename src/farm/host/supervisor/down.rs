//! From a daemon to zero: look → close the gate → keep new clients away → quiet
//! for two seconds → stop. A build that arrives meanwhile ends that at once.
#![expect(clippy::disallowed_methods, reason = "shell: decisions are dated here")]

use std::time::Duration;

use bko_farm_core::activity::{ActiveReason, Activity, Answers, PollHistory, QUIET, judge, unused};
use bko_farm_core::provisioner::project::CacheRoom;
use bko_farm_core::status_ops::{Closing, Operation, Outcome};
use bko_farm_core::{lifecycle, snapshot};
use jiff::Timestamp;

use super::{Next, Supervisor};
use crate::record::StoredProject;
use crate::shared::{Announced, HostState, instant};
use crate::writer::{Change, WriteError};
use crate::{activity, disk, log};

/// A daemon that does not end by then is killed. It lets solves finish, and none runs.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);

/// The time until the kill when its builds are being cut.
const GRACE: Duration = Duration::from_secs(2);

/// When a daemon that was busy is looked at again.
const LOOK_AGAIN: Duration = Duration::from_secs(10);

/// The recheck interval during shutdown, when the user is waiting.
const DRAINING: Duration = Duration::from_millis(500);

/// During shutdown, an entry expires after this long without a build or a stream.
const DRAINING_UNUSED: Duration = Duration::from_secs(30);

/// When to recheck entries that a build or a stream still uses.
const STILL_USED: Duration = Duration::from_secs(60);

/// How long a daemon may take to add up its cache.
const USAGE: Duration = Duration::from_secs(5);

/// The result of polling a daemon for activity.
enum StopPoll {
    Quiet,
    Busy(ActiveReason),
    Wanted,
}

impl Supervisor {
    /// Takes the daemon to zero, unless it is wanted after all, or something
    /// runs there that nobody registered.
    pub(super) async fn take_down(&mut self, record: &StoredProject, closing: Closing) -> Result<Next, WriteError> {
        let key = self.key.clone();
        self.note_builds().await?;
        // A forced roll ignores running builds.
        let forced = matches!(closing, Closing::Force(_));
        if !forced && let Activity::Active(why) = self.look() {
            if record.project.status_or_default().gate.closed {
                self.reopen(record).await?;
            }
            return Ok(self.deferred(&why, again(&why)));
        }
        let close = Change::Apply(Operation::CloseGate(closing));
        if self.core.writer.submit(key.as_str(), close).await? == Outcome::StillWanted {
            return Ok(Next::Again);
        }
        self.publish(record, Some(self.live()), Announced::Ending);
        let asked = if forced { StopPoll::Quiet } else { self.ask_until_quiet(closing).await };
        match asked {
            StopPoll::Quiet => {}
            StopPoll::Wanted => {
                self.reopen(record).await?;
                return Ok(Next::Again);
            }
            StopPoll::Busy(why) => {
                self.reopen(record).await?;
                return Ok(self.deferred(&why, again(&why)));
            }
        }
        self.stop(record).await?;
        if matches!(closing, Closing::Roll(seen) if seen.recycle.is_some()) {
            tracing::info!(project.key = self.key.as_str(), "restarting an idle daemon above --max-idle-memory");
        } else {
            tracing::info!(project.key = self.key.as_str(), "scaled to zero");
        }
        Ok(Next::Again)
    }

    /// The farm ends: as soon as nothing runs, or at once when it is cut.
    pub(super) async fn drain(&mut self, record: &StoredProject) -> Result<Next, WriteError> {
        if self.running.is_none() {
            return Ok(Next::Rest);
        }
        if !self.core.cutting.is_cancelled() {
            self.note_builds().await?;
            let status = record.project.status_or_default();
            let mut entries = lifecycle::live_entries(&status, self.core.settings.max_build, Timestamp::now());
            if entries.next().is_some() {
                let age = self.core.settings.unused_entry.map_or(DRAINING_UNUSED, |age| age.min(DRAINING_UNUSED));
                let again = self.expire_unused(record, Timestamp::now(), Some(age)).await?;
                return Ok(Next::Wait(Some(again.map_or(LOOK_AGAIN, |again| again.min(LOOK_AGAIN)))));
            }
            if let Activity::Active(why) = self.look() {
                return Ok(self.deferred(&why, DRAINING));
            }
        }
        self.stop(record).await?;
        Ok(Next::Rest)
    }

    /// Stops the daemon on request, despite running builds.
    pub(super) async fn cut(&mut self, record: &StoredProject) -> Result<Next, WriteError> {
        if self.running.is_some() {
            self.stop(record).await?;
            tracing::info!(project.key = self.key.as_str(), "stopped, with its builds");
        }
        self.core.uncut(self.key.as_str());
        Ok(Next::Again)
    }

    /// How long the daemon may take to end.
    pub(super) fn stop_timeout(&self) -> Duration {
        let cut = self.core.cutting.is_cancelled() || self.core.is_cut(self.key.as_str());
        if cut { GRACE } else { STOP_TIMEOUT }
    }

    async fn stop(&mut self, record: &StoredProject) -> Result<(), WriteError> {
        self.publish(record, None, Announced::Away);
        if let Some(mut running) = self.running.take() {
            let cuts_builds = !running.observation.borrow().active.is_empty();
            if !cuts_builds {
                running.spool().await;
            }
            running.process.stop(self.stop_timeout()).await;
            self.core.clear(self.key.as_str()).await;
            if cuts_builds {
                running.spool().await;
            }
        }
        self.core.uncut(self.key.as_str());
        (self.observed, self.told, self.held_since) = (None, None, None);
        self.core.writer.submit(self.key.as_str(), Change::Process(None)).await?;
        self.report(0, false).await?;
        self.snapshot(record).await;
        Ok(())
    }

    /// Undoes the closing of the gate. The daemon is as it was.
    pub(super) async fn reopen(&mut self, record: &StoredProject) -> Result<(), WriteError> {
        self.publish(record, Some(self.live()), Announced::Ready);
        self.open_gate().await
    }

    /// Lets routes be answered again.
    pub(super) async fn open_gate(&self) -> Result<(), WriteError> {
        // Nobody but this supervisor closes it.
        let record = self.core.index.get(self.key.as_str()).ok_or(WriteError::Gone)?;
        let epoch = record.project.status_or_default().gate.epoch;
        let open = Change::Apply(Operation::OpenGate { epoch });
        self.core.writer.submit(self.key.as_str(), open).await.map(drop)
    }

    fn deferred(&mut self, why: &ActiveReason, again: Duration) -> Next {
        let kind = std::mem::discriminant(why);
        if self.told.replace(kind) != Some(kind) {
            tracing::info!(project.key = self.key.as_str(), reason = %why, "not scaled to zero");
        }
        Next::Wait(Some(again))
    }

    fn answers(&self) -> Answers {
        let seen = self.running.as_ref().map(|running| running.observation.borrow().clone());
        activity::answers(seen.as_ref(), self.core.streams.of(&self.key.daemon()), self.core.now())
    }

    /// Polls once, and judges the answers together with earlier ones.
    fn look(&mut self) -> Activity {
        let now = self.core.now();
        let observed = PollHistory::after(self.observed.as_ref(), self.answers(), now);
        let verdict = judge(&observed, self.core.settings.max_build, now);
        self.observed = Some(observed);
        verdict
    }

    /// Polls until fresh answers show the daemon quiet for [`QUIET`], or until it is busy or
    /// wanted.
    async fn ask_until_quiet(&mut self, closing: Closing) -> StopPoll {
        let (core, key) = (self.core.clone(), self.key.clone());
        let began = core.now();
        let Some(mut observation) = self.running.as_ref().map(|running| running.observation.clone()) else {
            return StopPoll::Quiet;
        };
        let mut wanted = std::pin::pin!(until_wanted(&core, key.as_str(), closing));
        loop {
            let asked = observation.borrow_and_update().asked;
            match self.look() {
                Activity::Active(why) => return StopPoll::Busy(why),
                Activity::Idle if asked >= began + QUIET => return StopPoll::Quiet,
                Activity::Idle => {}
            }
            tokio::select! {
                biased;
                () = &mut wanted => return StopPoll::Wanted,
                changed = observation.changed() => if changed.is_err() { return StopPoll::Wanted },
            }
        }
    }

    /// Releases entries that neither a build nor a stream has used for so long that their client is
    /// gone. Returns when to look again.
    pub(super) async fn expire_unused(
        &mut self,
        record: &StoredProject,
        now: Timestamp,
        age: Option<Duration>,
    ) -> Result<Option<Duration>, WriteError> {
        let Some(age) = age else { return Ok(None) };
        let ready_for = self.running.as_ref().map(super::running::Running::age).unwrap_or_default();
        let due = match lifecycle::unused_due(&record.project, age, now) {
            // A client may have waited for its daemon for long.
            Some(Duration::ZERO) => age.saturating_sub(ready_for).min(STILL_USED),
            due => return Ok(due),
        };
        if !due.is_zero() {
            return Ok(Some(due));
        }
        if !unused(&self.answers(), age, self.core.now()) {
            return Ok(Some(STILL_USED));
        }
        let ids = lifecycle::older_entries(&record.project.status_or_default(), age, now);
        tracing::info!(project.key = self.key.as_str(), entries = ids.len(), "releasing entries that nobody uses");
        self.core.writer.submit(self.key.as_str(), Change::Apply(Operation::Expire { ids })).await?;
        Ok(None)
    }

    /// Bounds the output of the daemon, and looks at its cache, once in a while.
    pub(super) async fn upkeep(&mut self) {
        let (layout, key) = (&self.core.common.layout, self.key.as_str());
        let Some(running) = &mut self.running else { return };
        if running.kept_up.is_some_and(|at| at.elapsed() < super::UPKEEP) {
            return;
        }
        running.kept_up = Some(instant());
        if let Err(error) = log::bound(layout, key) {
            tracing::warn!(project.key = key, %error, "cannot limit the size of a daemon's log");
        }
        self.look_at_cache().await;
    }

    /// Notes what the cache holds, beyond the life of its daemon.
    pub(super) async fn look_at_cache(&mut self) {
        let key = self.key.as_str();
        let (Some(running), Some(record)) = (&mut self.running, self.core.index.get(key)) else { return };
        let Ok(Some(cache)) = running.daemon.cache(USAGE).await else { return };
        let size = self.core.common.room(record.project.spec.cache_volume_gi).size;
        running.cache = Some(CacheRoom { bytes_used: cache.bytes, bytes_total: size });
        disk::note(&self.core, key, cache.bytes).await;
    }

    /// Takes a snapshot of the cache at rest, if one is due, and removes those beyond the count.
    async fn snapshot(&self, record: &StoredProject) {
        let (core, key) = (&self.core, self.key.as_str());
        if snapshot::interval(&record.project).is_none() || core.draining.is_cancelled() {
            return;
        }
        let now = Timestamp::now();
        let newest = core.storage.snapshots(key).pop().and_then(|name| Timestamp::from_second(name.parse().ok()?).ok());
        if snapshot::snapshot_due(&record.project, newest, now) != Some(Duration::ZERO) {
            return;
        }
        // The name must sort last even if the clock was set back.
        let name = newest.map_or(now, |newest| now.max(newest + Duration::from_secs(1))).as_second().to_string();
        let _cache = core.caches.take(key).await;
        if let Err(error) = core.storage.snapshot(key, &name).await {
            tracing::warn!(project.key = key, %error, "a snapshot could not be taken");
            return;
        }
        let names = core.storage.snapshots(key);
        for name in names.iter().take(names.len().saturating_sub(core.keep_snapshots)) {
            if let Err(error) = core.storage.remove(&core.common.layout.snapshots(key).join(name)).await {
                tracing::warn!(project.key = key, %error, "an old snapshot could not be removed");
            }
        }
    }
}

/// When to recheck a daemon that is busy for this reason.
fn again(why: &ActiveReason) -> Duration {
    if *why == ActiveReason::JustBuilt { QUIET } else { LOOK_AGAIN }
}

/// Returns when the daemon is wanted, or its record has gone.
async fn until_wanted(core: &HostState, key: &str, closing: Closing) {
    let notify = core.index.listen(key);
    loop {
        let mut changed = std::pin::pin!(notify.notified());
        changed.as_mut().enable();
        let Some(record) = core.index.get(key) else { return };
        let gate = record.project.status_or_default().gate;
        if !gate.closed || !closing.holds(&record.project, &core.settings, Timestamp::now()) {
            return;
        }
        changed.await;
    }
}
