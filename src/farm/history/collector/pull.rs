//! Pulls the feed of one daemon into the store, for as long as that daemon runs. A feed may lie, stall or never end.

use std::collections::{HashMap, HashSet};
use std::hash::{DefaultHasher, Hasher as _};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_farm_core::key::ProjectKey;
use bko_farm_history_core::answer::Found;
use bko_farm_history_core::feed::{Feed, Offer};
use bko_farm_history_core::id;
use bko_farm_history_core::mirror::Origin;
use bko_farm_history_core::question::Question;
use bko_farm_history_core::report::{Report, Status};
use bko_runtime::backoff::Backoff;
use bko_runtime::lock;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::{Collector, routes};
use crate::store::{self, Held, Store, Told};

/// The pause while a daemon builds, or is about to.
const BUSY: Duration = Duration::from_millis(250);
/// The pause otherwise. A build without a route may go unnoticed for this long.
const QUIET: Duration = Duration::from_secs(15);
/// For one answer.
const DEADLINE: Duration = Duration::from_secs(10);
/// For one pull, since others wait for its turn. The next goes on where it was cut.
const TURN: Duration = Duration::from_secs(30);
/// For the pull of a daemon that has gone.
const LAST: Duration = Duration::from_secs(2);

/// What is read of a feed's offers: the newest, and none with a longer reference.
const OFFERS: usize = 1000;
const REFERENCE: usize = 128;
/// The running builds of one pull, and as many that have ended. The others have their turn in the next.
const BUILDS: usize = 8;
/// The answers that one pull takes of each log.
const PAGES: usize = 4;
/// The bytes of one log, and of all that a fork's daemon adds: those must not push out everybody's.
const LOG: usize = 64 << 20;
const FORK_LOGS: usize = 256 << 20;
/// The same for its reports. Then its builds are no longer taken.
pub(super) const FORK_REPORTS: usize = if cfg!(test) { 1 << 20 } else { 64 << 20 };
/// What a line counts beside its text.
const LINE: usize = 16;
/// Failures after which a build that has ended is passed over, so that it does not slow those that run.
const TRIES: u32 = 3;
/// Failures in a row that are logged. A companion that starts has a few.
const LOGGED: u32 = 7;

#[derive(Debug, thiserror::Error)]
enum PullError {
    #[error("{0}")]
    Feed(String),
    #[error(transparent)]
    Store(#[from] store::Error),
}

/// How often a daemon was asked in vain to erase each log; none if that is gone. A new erasure renews the tries.
pub(super) type Erasures = Mutex<HashMap<String, Option<u32>>>;

struct Puller {
    collector: Arc<Collector>,
    store: Store,
    key: String,
    feed: Arc<dyn Feed>,
    is_fork: bool,
    /// The offers of which the store has all.
    done: HashSet<String>,
    /// The others.
    open: HashMap<String, Progress>,
    /// What the store has as running; none until it was asked.
    running: Option<HashSet<String>>,
    erasures: Arc<Erasures>,
    pulls: u64,
    log_bytes: usize,
    report_bytes: usize,
}

#[derive(Default)]
struct Progress {
    origin: Option<Origin>,
    /// The hash of the last report that was stored.
    stored: Option<u64>,
    /// The pull that last had it.
    turn: u64,
    failures: u32,
    log_bytes: usize,
    /// Of its largest report, since each replaces the last.
    report_bytes: usize,
}

/// Returns after `gone`, a last pull, and the end of the builds that still ran.
pub(super) async fn follow(
    collector: Arc<Collector>,
    key: String,
    feed: Arc<dyn Feed>,
    routed: Arc<Notify>,
    erasures: Arc<Erasures>,
    gone: CancellationToken,
) {
    let mut opened = collector.store.subscribe();
    gone.run_until_cancelled(async { opened.wait_for(Result::is_ok).await.is_ok() }).await;
    let Ok(store) = opened.borrow().clone() else { return };
    let is_fork = key.parse::<ProjectKey>().is_ok_and(|key| key.is_fork());
    let (done, open, running, pulls, log_bytes, report_bytes) = Default::default();
    let mut puller =
        Puller { collector, store, key, feed, is_fork, done, open, running, erasures, pulls, log_bytes, report_bytes };
    gone.run_until_cancelled(puller.keep_pulling(&routed)).await;
    // What this misses stays in the spool, and the collector's maintenance ends what stays running.
    let _ = timeout(LAST, puller.pull()).await;
    let _ = puller.lose(&HashSet::new()).await;
}

async fn answer<T>(asked: impl Future<Output = Result<T, String>>) -> Result<T, PullError> {
    timeout(DEADLINE, asked)
        .await
        .unwrap_or_else(|_| Err("the daemon is not responding".into()))
        .map_err(PullError::Feed)
}

impl Puller {
    async fn keep_pulling(&mut self, routed: &Notify) {
        let (collector, mut failures) = (self.collector.clone(), 0_u32);
        loop {
            let turn = if self.is_fork { &collector.forks } else { &collector.trusted }.acquire().await;
            let pulled = timeout(TURN, self.pull()).await;
            let pulled = pulled.unwrap_or_else(|_| Err(PullError::Feed("the daemon responds too slowly".into())));
            drop(turn);
            failures = if pulled.is_ok() { 0 } else { failures.saturating_add(1) };
            let now = collector.config.settings.clock.now();
            let is_routed = lock(&collector.ledger).routes(&self.key).is_some_and(|routes| routes.is_busy(now));
            let pause = match pulled {
                Ok(has_more) if has_more || is_routed => Duration::ZERO,
                Ok(_) => QUIET,
                Err(error) => {
                    self.failed(&error, failures);
                    Backoff::new(BUSY, QUIET).pause(failures)
                }
            };
            sleep(BUSY).await;
            let _ = timeout(pause, routed.notified()).await;
        }
    }

    fn failed(&self, error: &PullError, failures: u32) {
        match error {
            PullError::Feed(_) => self.collector.metrics.pull_failures.inc(),
            PullError::Store(_) => self.collector.metrics.store_failures.inc(),
        };
        if failures == LOGGED {
            tracing::warn!(project.key = self.key, %error, "cannot collect the build history of a daemon");
        }
    }

    /// Says whether builds run, or are left for the next pull.
    async fn pull(&mut self) -> Result<bool, PullError> {
        if !(self.collector.config.has_room)() {
            return Ok(false);
        }
        if self.is_spent() {
            self.lose(&HashSet::new()).await?;
            return Err(PullError::Feed("this fork has sent more history than the limit for a fork".into()));
        }
        self.pulls += 1;
        let offers = answer(self.feed.offers()).await?.into_iter().rev();
        let offers: Vec<Offer> = offers.filter(|offer| offer.reference.len() <= REFERENCE).take(OFFERS).collect();
        let mut offered: HashSet<&str> = offers.iter().map(|offer| offer.reference.as_str()).collect();
        self.done.retain(|reference| offered.contains(reference.as_str()));
        self.open.retain(|reference, _| offered.contains(reference.as_str()));
        // One that is passed over would otherwise run for as long as its daemon.
        offered.retain(|reference| self.open.get(*reference).is_none_or(|progress| progress.failures < TRIES));
        self.lose(&offered).await?;
        self.erase(&offers).await?;
        let mut lacking = self.lacking(&offers).await?;
        lacking.sort_by_key(|(offer, _)| self.open.get(&offer.reference).map_or(0, |progress| progress.turn));
        let some = |is_final: bool| lacking.iter().filter(move |(offer, _)| offer.is_final == is_final).take(BUILDS);
        let due: Vec<(&Offer, u32)> = some(false).chain(some(true)).copied().collect();
        let mut fault = None;
        for (offer, next_line) in due {
            if self.is_spent() {
                break;
            }
            match self.take(offer, next_line).await {
                // The fault of one build must not hold up the others.
                Err(error @ (PullError::Feed(_) | PullError::Store(store::Error::Invalid(_)))) => {
                    self.open.entry(offer.reference.clone()).or_default().failures += u32::from(offer.is_final);
                    fault = Some(error);
                }
                taken => taken?,
            }
        }
        fault.map_or(Ok(lacking.iter().any(|(offer, _)| !self.done.contains(&offer.reference))), Err)
    }

    /// Has the daemon drop its copies of erased logs. Each of its runs is asked, since a snapshot can bring them back.
    async fn erase(&mut self, offers: &[Offer]) -> Result<(), store::Error> {
        for reference in self.store.erased(&self.key).await? {
            let Some(tries) = lock(&self.erasures).get(&reference).copied().unwrap_or(Some(0)) else { continue };
            if tries >= TRIES || offers.iter().any(|offer| offer.reference == reference && !offer.is_final) {
                continue;
            }
            lock(&self.erasures).insert(reference.clone(), Some(tries + 1));
            match answer(self.feed.erase(&reference)).await {
                Ok(()) => _ = lock(&self.erasures).insert(reference, None),
                Err(error) if tries + 1 == TRIES => {
                    tracing::warn!(project.key = self.key, %error, "a daemon keeps an erased log until its next start");
                }
                Err(_) => {}
            }
        }
        Ok(())
    }

    fn is_spent(&self) -> bool {
        self.is_fork && self.report_bytes >= FORK_REPORTS
    }

    /// Marks the running builds as lost that are not among these.
    async fn lose(&mut self, offered: &HashSet<&str>) -> Result<(), store::Error> {
        if self.running.is_none() {
            let own = self.store.running().await?.into_iter().filter(|(key, _)| *key == self.key);
            self.running = Some(own.map(|(_, reference)| reference).collect());
        }
        let running = self.running.get_or_insert_default();
        for reference in running.clone() {
            if !offered.contains(reference.as_str()) {
                self.store.lose(&self.key, &reference).await?;
                running.remove(&reference);
            }
        }
        Ok(())
    }

    /// The offers that the store has no final report of, each with the first line that it lacks.
    async fn lacking<'a>(&mut self, offers: &'a [Offer]) -> Result<Vec<(&'a Offer, u32)>, store::Error> {
        // A store that has lost one of these was set aside, and is filled anew.
        let sample = self.done.iter().next().cloned();
        if let Some(sample) = sample
            && self.store.held(&self.key, vec![sample]).await? != [Held::Final]
        {
            self.done.clear();
        }
        let has_failed = |offer: &Offer| self.open.get(&offer.reference).is_some_and(|it| it.failures >= TRIES);
        let unsure: Vec<_> = offers.iter().filter(|it| !self.done.contains(&it.reference) && !has_failed(it)).collect();
        let held = self.store.held(&self.key, unsure.iter().map(|offer| offer.reference.clone()).collect()).await?;
        let mut lacking = Vec::new();
        for (offer, held) in unsure.into_iter().zip(held) {
            match held {
                Held::Final => drop(self.done.insert(offer.reference.clone())),
                Held::Open { next_line } => lacking.push((offer, next_line)),
            }
        }
        Ok(lacking)
    }

    async fn take(&mut self, offer: &Offer, next_line: u32) -> Result<(), PullError> {
        let reference = &offer.reference;
        self.open.entry(reference.clone()).or_default().turn = self.pulls;
        let report = answer(self.feed.report(reference)).await?;
        let Some(report) = report.filter(|report| report.summary.reference == *reference) else {
            return Err(PullError::Feed("the daemon lists a build that it has no report for".into()));
        };
        let lines = report.summary.log_lines;
        if report.summary.status == Status::Running {
            self.running.get_or_insert_default().insert(reference.clone());
            self.record(report).await?;
            self.copy_log(reference, next_line, lines).await?;
        } else if self.copy_log(reference, next_line, lines).await? && offer.is_final {
            self.record(report).await?;
            self.running.get_or_insert_default().remove(reference);
            self.open.remove(reference);
            self.done.insert(reference.clone());
            self.collector.metrics.builds.inc();
        }
        Ok(())
    }

    /// Says whether the store has all that it will get of the first `lines`.
    async fn copy_log(&mut self, reference: &str, mut next: u32, lines: u32) -> Result<bool, PullError> {
        let progress = self.open.entry(reference.to_owned()).or_default();
        for _ in 0..PAGES {
            if next > lines || progress.log_bytes > LOG || (self.is_fork && self.log_bytes > FORK_LOGS) {
                return Ok(true);
            }
            let page = answer(self.feed.log(reference, next)).await?;
            let bytes: usize = page.iter().map(|line| line.text.len() + LINE).sum();
            progress.log_bytes += bytes;
            self.log_bytes = self.log_bytes.saturating_add(bytes);
            let after = self.store.append(&self.key, reference, page).await?;
            if std::mem::replace(&mut next, after) >= after {
                return Ok(true);
            }
        }
        Ok(next > lines)
    }

    /// Stores a report with its origin, unless that would change nothing.
    async fn record(&mut self, mut report: Report) -> Result<(), store::Error> {
        let origin = self.origin(&report).await;
        let summary = &mut report.summary;
        summary.branch = summary.branch.take().or_else(|| routes::branch(origin.by.as_ref()?).map(str::to_owned));
        let mut hasher = DefaultHasher::new();
        let bytes = serde_json::to_vec(&(&report, &origin.routes)).inspect(|json| hasher.write(json))?.len();
        let (reference, hash) = (report.summary.reference.clone(), Some(hasher.finish()));
        let progress = self.open.entry(reference).or_default();
        progress.origin = Some(origin.clone());
        self.report_bytes = self.report_bytes.saturating_add(bytes.saturating_sub(progress.report_bytes));
        progress.report_bytes = progress.report_bytes.max(bytes);
        if progress.stored != hash || report.summary.status != Status::Running {
            // A build takes its repository from the project that the store has.
            let is_new = lock(&self.collector.ledger).is_new(&self.key);
            if is_new {
                self.collector.write(&self.store).await?;
            }
            self.store.record(vec![Told { key: self.key.clone(), report, origin }]).await?;
            progress.stored = hash;
        }
        Ok(())
    }

    /// The first origin that has a route holds, since routes are forgotten. Until then a watch may only be late.
    async fn origin(&self, report: &Report) -> Origin {
        let (reference, began) = (&report.summary.reference, report.summary.started);
        let known = match self.open.get(reference).and_then(|progress| progress.origin.clone()) {
            Some(known) => known,
            None => self.stored_origin(reference).await.unwrap_or_default(),
        };
        if !known.routes.is_empty() {
            return known;
        }
        let seen = lock(&self.collector.ledger).routes(&self.key).map(|routes| routes.origin(reference, began));
        let origin = seen.filter(|seen| !seen.routes.is_empty() || known.by.is_none()).unwrap_or(known);
        match &origin.routes[..] {
            [route] if self.is_charged(route, reference).await => Origin { waited_ms: None, ..origin },
            _ => origin,
        }
    }

    /// Whether another build of a route has its wait already. The targets of a bake have waited once, together.
    async fn is_charged(&self, route: &str, reference: &str) -> bool {
        let own = id::of_build(&self.key, reference);
        let found = self.collector.ask::<Option<Found>>(Question::Build(route.to_owned())).await.ok().flatten();
        found.filter(|found| !found.is_ambiguous).is_some_and(|Found { build, builds, .. }| {
            builds.into_iter().chain(build.map(|build| build.row)).any(|row| row.id != own && row.waited_ms.is_some())
        })
    }

    /// What an earlier collector, or this one for an earlier daemon, has found.
    async fn stored_origin(&self, reference: &str) -> Option<Origin> {
        let asked = Question::Build(id::of_build(&self.key, reference));
        let Found { route, build, .. } = self.collector.ask::<Option<Found>>(asked).await.ok()??;
        let row = build?.row;
        Some(Origin { routes: Vec::from_iter(route.map(|route| route.id)), by: row.by, waited_ms: row.waited_ms })
    }
}
