//! Watches the daemon: one task asks, and publishes what it learns. Everything else reads what it
//! published, so nothing that a build step can call makes work for the daemon, and our answers
//! never wait for the daemon.
#![expect(clippy::disallowed_methods, reason = "shell: observations have times")]

use std::path::PathBuf;
use std::pin::pin;
use std::time::Duration;

use bko_farm_core::observation::{DaemonAnswer, DaemonObservation, Gate, Uptime};
use jiff::Timestamp;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::appraiser::{Appraiser, Ledger};
use super::daemon::{AskDaemon, Builds, Daemon};
use super::follow::Followers;
use super::metrics::Counters;
use super::power_cut;

/// Pause between two polls.
const TICK: Duration = Duration::from_millis(400);
/// A daemon that has not answered for so long is not ready.
const LATE: Duration = Duration::from_secs(3);
/// A question is given up after so long. Longer than [`LATE`]: a starved
/// daemon's late answer still tells whether builds run.
const POLL_TIMEOUT: Duration = Duration::from_secs(10);
/// How often finished builds are fetched at least: a build may be shorter than the pause between
/// two polls.
const HISTORY_EVERY: Duration = Duration::from_secs(2);

/// The delay before a history that was too large is requested again.
const HISTORY_TOO_LARGE: Duration = Duration::from_secs(300);

/// What an answer contained.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PollReply {
    /// Which builds run, and which ended.
    WithHistory,
    /// Which builds run, but the history was too large.
    TooMuch,
    /// Which builds run.
    Active,
    /// Nothing: there was no answer.
    Nothing,
}

/// The monotonic clock of this process.
#[derive(Clone, Copy, Debug)]
pub struct Clock(Instant);

impl Clock {
    /// Starts at zero.
    pub fn start() -> Self {
        Self(Instant::now())
    }

    /// Time since the start.
    pub fn now(self) -> Uptime {
        self.0.elapsed()
    }
}

/// The task that watches a daemon.
#[derive(Debug)]
pub struct Observer {
    /// The daemon to poll.
    pub daemon: Daemon,
    /// The clock that dates observations.
    pub clock: Clock,
    /// Opened again when a new process serves; a change of it is a reason to
    /// ask at once.
    pub gate: watch::Sender<Gate>,
    /// Where to publish.
    pub observation: watch::Sender<DaemonObservation>,
    /// Where ended builds are counted.
    pub counters: Counters,
    /// The daemon's cache, where step durations are kept. Without it builds get no insight.
    pub cache_dir: Option<PathBuf>,
}

impl Observer {
    /// Watches for ever.
    pub async fn run(self) {
        self.run_with(None).await;
    }

    /// Watches for ever, and writes to the ledger what the appraiser finds.
    pub(super) async fn run_with(self, ledger: Option<watch::Sender<Ledger>>) {
        let mut followers = Followers::new(self.daemon.clone());
        let mut appraiser =
            self.cache_dir.as_deref().map(|folder| Appraiser::start(self.daemon.clone(), folder, ledger));
        let _flusher = self.cache_dir.clone().map(|folder| {
            let flusher = power_cut::keep_flushed(folder, self.clock, self.observation.subscribe());
            AbortOnDropHandle::new(tokio::spawn(flusher))
        });
        let mut gate = self.gate.subscribe();
        let mut history_at: Option<Uptime> = None;
        loop {
            let asked = self.clock.now();
            // A drain also depends on builds that ended a moment ago.
            let due = history_at.is_none_or(|at| asked.saturating_sub(at) >= HISTORY_EVERY);
            let history = due || *gate.borrow_and_update() != Gate::Open;
            match self.look(asked, history, &mut followers, appraiser.as_mut()).await {
                PollReply::WithHistory => history_at = Some(asked),
                // The history will not shrink soon.
                PollReply::TooMuch => history_at = Some(asked + HISTORY_TOO_LARGE),
                PollReply::Active | PollReply::Nothing => {}
            }
            tokio::select! {
                () = sleep(TICK) => {}
                changed = gate.changed() => if changed.is_err() { return },
            }
        }
    }

    /// Polls once, and returns what the answer contained.
    async fn look(
        &self,
        asked: Uptime,
        history: bool,
        followers: &mut Followers,
        appraiser: Option<&mut Appraiser>,
    ) -> PollReply {
        let before = self.observation.borrow().clone();
        let mut question = pin!(self.ask(&before, history));
        let answer = match timeout(LATE, &mut question).await {
            Ok(answer) => answer,
            Err(_) => {
                self.publish(before.silent(asked, self.clock.now()));
                question.await
            }
        };
        let now = self.clock.now();
        match answer {
            Ok((mut answer, told)) => {
                followers.complete(&mut answer.active);
                let process = answer.process;
                let mut next = before.answered(answer, asked, now, Timestamp::now());
                if let Some(appraiser) = appraiser {
                    appraiser.complete(&mut next, told == PollReply::WithHistory).await;
                }
                self.publish(next);
                self.gate.send_if_modified(|gate| {
                    let seen = gate.seen(process);
                    std::mem::replace(gate, seen) != seen
                });
                told
            }
            Err(AskDaemon::Gone(_)) => {
                self.publish(before.gone(asked, now));
                PollReply::Nothing
            }
            Err(error) => {
                tracing::debug!(%error, "the daemon does not answer");
                let last = self.observation.borrow().clone();
                self.publish(last.silent(asked, now));
                PollReply::Nothing
            }
        }
    }

    async fn ask(&self, before: &DaemonObservation, history: bool) -> Result<(DaemonAnswer, PollReply), AskDaemon> {
        let (mut builds, mut told) = self.builds(history).await?;
        if !history && before.differs(&builds.active) {
            (builds, told) = self.builds(true).await?;
        }
        let process = self.daemon.process();
        let identity = if process == before.process { None } else { Some(self.daemon.identity(POLL_TIMEOUT).await?) };
        // A pod is not ready until this first answer of its daemon is published.
        if let Some(folder) = self.cache_dir.as_deref().filter(|_| identity.is_some()) {
            power_cut::recover(&self.daemon, folder).await?;
        }
        let finished = (told == PollReply::WithHistory).then_some(builds.finished);
        Ok((DaemonAnswer { active: builds.active, finished, identity, process }, told))
    }

    /// Fetches the builds. An oversized history must not hide the running ones.
    async fn builds(&self, history: bool) -> Result<(Builds, PollReply), AskDaemon> {
        if !history {
            return Ok((self.daemon.builds(false, POLL_TIMEOUT).await?, PollReply::Active));
        }
        match self.daemon.builds(true, POLL_TIMEOUT).await {
            Ok(builds) => Ok((builds, PollReply::WithHistory)),
            Err(error) if error.is_too_large() => {
                tracing::warn!(%error, "the daemon's history is too large to be read");
                Ok((self.daemon.builds(false, POLL_TIMEOUT).await?, PollReply::TooMuch))
            }
            Err(error) => Err(error),
        }
    }

    fn publish(&self, next: DaemonObservation) {
        let before = self.observation.send_replace(next.clone());
        let (was, is) = (before.link.as_str(), next.link.as_str());
        if was != is {
            tracing::info!(daemon.link = is, daemon.was = was, builds = next.active.len(), "the daemon is {is}");
        }
        // An earlier companion counted the builds that ended before this one started.
        if before.process > 0 {
            next.ended_since(&before).into_iter().for_each(|build| self.counters.ended(build));
        }
    }
}
