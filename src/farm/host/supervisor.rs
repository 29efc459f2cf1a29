//! Keeps one daemon: starts it when it is wanted, watches it, and takes it down when nothing wants
//! or uses it. One task per project that has something to do; what it does is decided by the build
//! farm's pure functions.
//!
//! In: the project's record and the daemon's activity. Out: a running or stopped daemon, and its
//! status. IO: its process, socket and files.
#![expect(clippy::disallowed_methods, reason = "shell: decisions are dated here")]

mod all;
mod down;
mod running;
mod seed;
mod start;

use std::sync::Arc;
use std::time::Duration;

use bko_farm_core::activity::{ActiveReason, PollHistory};
use bko_farm_core::build::room::gib;
use bko_farm_core::clones;
use bko_farm_core::health::DaemonState;
use bko_farm_core::key::ProjectKey;
use bko_farm_core::lifecycle::{self, Want};
use bko_farm_core::recycle;
use bko_farm_core::roll::{self, Cause, Roll, RollFacts};
use bko_farm_core::status::{Facts, Report};
use bko_farm_core::status_ops::{Closing, Ended, Operation, Outcome};
use jiff::Timestamp;
use tokio::time::{Instant, sleep};

use super::cold_starts::Turn;
use super::index::Live;
use super::process::{Exit, Process};
use super::record::StoredProject;
use super::shared::{Announced, HostState, instant};
use super::writer::{Change, WriteError};
use super::{chain, files};
pub(crate) use all::Supervisors;
use running::Running;

/// When to try again what the store or the disk refused.
const RETRY: Duration = Duration::from_secs(2);

/// How often the output of a daemon is looked at, and its builds' entries.
const UPKEEP: Duration = Duration::from_secs(60);

/// What comes after a step.
#[derive(Debug)]
enum Next {
    /// Look again at once.
    Again,
    /// Look again when something changes, at the latest after this.
    Wait(Option<Duration>),
    /// Nothing is left to do.
    Rest,
}

struct Supervisor {
    core: Arc<HostState>,
    key: ProjectKey,
    running: Option<Running>,
    /// The state that routes see.
    state: DaemonState,
    /// Failed starts since the last success, and the earliest time for the next.
    failures: u32,
    not_before: Option<Instant>,
    /// Its place in the cold-start queue.
    turn: Option<Turn>,
    /// What was seen of its builds and streams, and what was last said of them.
    observed: Option<PollHistory>,
    told: Option<std::mem::Discriminant<ActiveReason>>,
    /// Since when a changed configuration waits.
    held_since: Option<Timestamp>,
    /// Whether the configuration has changed, and when that was looked at.
    outdated: Option<(Instant, bool)>,
}

impl Supervisor {
    fn new(core: Arc<HostState>, key: ProjectKey) -> Self {
        let state = DaemonState::Starting("waiting for the daemon to scale up from zero".to_owned());
        Self {
            core,
            key,
            running: None,
            state,
            failures: 0,
            not_before: None,
            turn: None,
            observed: None,
            told: None,
            held_since: None,
            outdated: None,
        }
    }

    async fn keep(mut self, supervisors: Arc<Supervisors>, found: Option<Process>) {
        if let Some(process) = found {
            self.adopt(process).await;
        }
        let (core, notify) = (self.core.clone(), self.core.index.listen(self.key.as_str()));
        loop {
            let mut changed = std::pin::pin!(notify.notified());
            changed.as_mut().enable();
            // Read these before the step, so that a cancellation during it ends the following wait.
            let (drained, cut) = (core.draining.is_cancelled(), core.cutting.is_cancelled());
            let step = self.step().await;
            let next = step.unwrap_or_else(|error| {
                tracing::warn!(project.key = self.key.as_str(), %error, "managing the daemon failed, trying again");
                Next::Wait(Some(RETRY))
            });
            let after = match next {
                Next::Again => continue,
                Next::Rest if supervisors.retire(&self.key) => return,
                Next::Rest => continue,
                Next::Wait(after) => after,
            };
            let exit = tokio::select! {
                () = changed => None,
                exit = ended_or_news(&mut self.running) => exit,
                () = pause(after) => None,
                () = core.draining.cancelled(), if !drained => None,
                () = core.cutting.cancelled(), if !cut => None,
            };
            if let Some(exit) = exit {
                self.fell(exit).await;
            }
        }
    }

    /// One pass.
    async fn step(&mut self) -> Result<Next, WriteError> {
        // Every step but a start gives up the place in the queue.
        let turn = self.turn.take();
        let removals = self.core.index.removals(self.key.as_str());
        let record = self.core.index.get(self.key.as_str());
        let Some(record) = record.filter(|_| removals == 0) else {
            self.erase().await;
            self.core.index.erased(self.key.as_str(), removals);
            *self = Self::new(self.core.clone(), self.key.clone());
            // A project that was routed to meanwhile starts afresh.
            let again = self.core.index.get(self.key.as_str()).is_some();
            return Ok(if again { Next::Again } else { Next::Rest });
        };
        if self.core.is_cut(self.key.as_str()) {
            return self.cut(&record).await;
        }
        if self.core.draining.is_cancelled() {
            return self.drain(&record).await;
        }
        let now = Timestamp::now();
        let want = lifecycle::want(&record.project, &self.core.settings, now);
        match (want, self.running.is_some()) {
            (Want::Zero, false) => self.rest(&record, now).await,
            (Want::Zero, true) => self.take_down(&record, Closing::Idle).await,
            // An earlier `up` allowed forks and admitted this one.
            (_, false) if self.key.is_fork() && !self.core.takes_forks() => self.rest(&record, now).await,
            (_, false) => self.start(&record, turn).await,
            (_, true) => self.hold(&record, now).await,
        }
    }

    /// A daemon that is wanted and runs.
    async fn hold(&mut self, record: &StoredProject, now: Timestamp) -> Result<Next, WriteError> {
        if record.project.status_or_default().gate.closed {
            self.reopen(record).await?;
        }
        self.keep_quota(record).await;
        let seen = self.seen(record, now);
        let roll = match roll::decide(&record.project, seen, &self.core.settings, now) {
            Roll::Now(Cause::Idle | Cause::Recycle(_)) => return self.take_down(record, Closing::Roll(seen)).await,
            Roll::Now(Cause::Overdue | Cause::Broken) => return self.take_down(record, Closing::Force(seen)).await,
            Roll::Hold(left) => Some(left),
            Roll::No(left) => left,
        };
        let unused = self.expire_unused(record, now, self.core.settings.unused_entry).await?;
        self.upkeep().await;
        self.note_builds().await?;
        self.report(1, seen.held_since.is_some()).await?;
        let change = lifecycle::next_change(&record.project, &self.core.settings, now);
        let settles = self.running.as_ref().and_then(|running| running.settles_in(self.core.now()));
        let settles = settles.filter(|left| !left.is_zero());
        Ok(Next::Wait([roll, unused, settles, change, Some(UPKEEP)].into_iter().flatten().min()))
    }

    /// A daemon that could not write keeps what the failed build left until it restarts. Till then its quota is
    /// raised, once.
    async fn keep_quota(&mut self, record: &StoredProject) {
        let Some(running) = self.running.as_mut().filter(|running| !running.overfull) else { return };
        running.overfull = self.core.storage.limit(self.key.as_str(), gib(record.project.spec.cache_volume_gi)).await;
        if running.overfull {
            tracing::warn!(
                project.key = self.key.as_str(),
                "a cache has reached its quota, and its daemon restarts when it is idle; --cache-volume-gi sets the size"
            );
        }
    }

    /// Whether the daemon runs as it would be started now.
    fn seen(&mut self, record: &StoredProject, now: Timestamp) -> RollFacts {
        let looked = self.outdated.filter(|(at, _)| at.elapsed() < UPKEEP);
        let look = || {
            let current = self.running.as_ref().map(|running| running.fingerprint.as_str());
            self.fingerprint(record).is_some_and(|wanted| current != Some(&wanted))
        };
        let (at, outdated) = looked.unwrap_or_else(|| (instant(), look()));
        self.outdated = Some((at, outdated));
        let live = lifecycle::live_entries(&record.project.status_or_default(), self.core.settings.max_build, now)
            .next()
            .is_some();
        let held = (outdated && live).then(|| self.held_since.unwrap_or(now));
        self.held_since = held;
        if !live && self.running.as_ref().is_some_and(|running| running.overfull) {
            // This cannot wait until the daemon is at zero, so it counts as a change that has waited long enough.
            return RollFacts { outdated: true, held_since: Some(Timestamp::UNIX_EPOCH), ..RollFacts::default() };
        }
        let memory = self.running.as_ref().and_then(|running| running.settled_memory(self.core.now()));
        let recycle = recycle::for_memory(memory, self.core.settings.max_idle_memory);
        RollFacts { outdated, held_since: held, failed_since: None, recycle }
    }

    /// At zero, and nothing wants it.
    async fn rest(&mut self, record: &StoredProject, now: Timestamp) -> Result<Next, WriteError> {
        if record.process.is_some() {
            self.core.writer.submit(self.key.as_str(), Change::Process(None)).await?;
        }
        self.publish(record, None, Announced::Away);
        if clones::is_retiring(&record.project) {
            if self.core.writer.submit(self.key.as_str(), Change::Reap).await? == Outcome::Done {
                tracing::info!(project.key = self.key.as_str(), "deleted an idle clone and its cache");
            }
            return Ok(Next::Again);
        }
        if lifecycle::is_fork(&record.project) {
            if self.core.writer.submit(self.key.as_str(), Change::Reap).await? == Outcome::Done {
                tracing::info!(project.key = self.key.as_str(), "deleted an idle fork and its cache");
                return Ok(Next::Again);
            }
            let born = record.project.metadata.creation_timestamp.as_ref().map_or(now, |t| t.0);
            let left = lifecycle::FORK_REAP_GRACE.saturating_sub(lifecycle::age(born, now));
            // A fork that is older than the grace is still wanted, but may not run.
            let left = if left.is_zero() { RETRY } else { left };
            return Ok(Next::Wait(Some(left + Duration::from_millis(50))));
        }
        self.report(0, false).await?;
        Ok(Next::Rest)
    }

    /// Its record has gone: everything else goes too.
    async fn erase(&mut self) {
        if let Some(mut running) = self.running.take() {
            running.process.stop(self.stop_timeout()).await;
        }
        self.core.uncut(self.key.as_str());
        self.core.index.set_live(self.key.as_str(), None);
        self.core.directory.set(&self.key.daemon(), None);
        let (layout, key) = (&self.core.common.layout, self.key.as_str());
        let _cache = self.core.caches.take(key).await;
        let _ = std::fs::remove_file(layout.socket(key));
        self.core.clear(key).await;
        // Snapshots go first, since they keep a dataset from going.
        for name in self.core.storage.snapshots(key) {
            if let Err(error) = self.core.storage.remove(&layout.snapshots(key).join(name)).await {
                tracing::warn!(project.key = key, error = chain(&error), "a snapshot could not be removed");
            }
        }
        if let Err(error) = self.core.storage.remove(&layout.cache(key)).await {
            let error = chain(&error);
            tracing::warn!(project.key = key, error, "cannot remove a cache completely, trying again later");
        }
        let _ = std::fs::remove_dir(layout.snapshots(key));
        // Remove this last: its presence shows that the removal is unfinished.
        if let Err(error) = files::or_absent(std::fs::remove_dir_all(layout.daemon(key))) {
            tracing::warn!(project.key = key, %error, "the folder of a daemon could not be removed");
        }
    }

    /// Publishes the daemon's state to the index and the gateway.
    fn publish(&self, record: &StoredProject, live: Option<Live>, announced: Announced) {
        self.core.announce(&self.key, record, announced);
        let known = self.core.index.live(self.key.as_str());
        let same = match (&known, &live) {
            (None, None) => true,
            (Some(known), Some(live)) => {
                known.state == live.state && known.observation.is_some() == live.observation.is_some()
            }
            _ => false,
        };
        if !same {
            self.core.index.set_live(self.key.as_str(), live);
        }
    }

    fn live(&self) -> Live {
        let observation = self.running.as_ref().map(|running| running.observation.clone());
        let cache = self.running.as_ref().and_then(|running| running.cache);
        Live { state: self.state.clone(), observation, cache }
    }

    /// Remembers builds that have ended, beyond the life of their daemon.
    async fn note_builds(&mut self) -> Result<(), WriteError> {
        let Some(builds) = self.running.as_mut().and_then(Running::take_news) else { return Ok(()) };
        self.look_at_cache().await;
        let ended = Operation::Ended(Box::new(Ended { builds, cache: None }));
        self.core.writer.submit(self.key.as_str(), Change::Apply(ended)).await.map(drop)
    }

    async fn report(&self, replicas: i32, roll_held: bool) -> Result<(), WriteError> {
        let facts = Facts { replicas, daemon: &self.state, roll_held, base: None, volume: None };
        let report = Report::new(facts, self.core.endpoint(&self.key), 1);
        let report = report.queued(self.turn.as_ref().and_then(Turn::waits));
        self.core.writer.submit(self.key.as_str(), Change::Apply(Operation::Report(Box::new(report)))).await.map(drop)
    }
}

/// Returns when the daemon or one of its builds has ended. Never returns without a daemon.
async fn ended_or_news(running: &mut Option<Running>) -> Option<Exit> {
    let Some(Running { process, observation, noted, .. }) = running else { return std::future::pending().await };
    tokio::select! {
        exit = process.ended() => Some(exit),
        () = running::news(observation, noted.as_ref()) => None,
    }
}

async fn pause(after: Option<Duration>) {
    match after {
        Some(after) => sleep(after).await,
        None => std::future::pending().await,
    }
}
