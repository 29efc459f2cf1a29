//! Polls the companions of running daemons for builds and cache usage. It runs in the background,
//! so that no reader waits for them.
#![expect(clippy::disallowed_methods, reason = "shell: asks at intervals")]

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bko_farm_core::build::pod::COMPANION_PORT;
use bko_farm_core::cached::CachedPod;
use bko_farm_core::insight::{MISSES, Miss};
use bko_farm_core::observation::{Build, CacheSize, CompanionReport, Identity};
use bko_farm_core::provisioner::project::{BuildKit, CacheRoom};
use bko_runtime::internal::ask;
use bko_runtime::lock;
use jiff::Timestamp;
use serde::Deserialize;
use tokio::sync::Semaphore;
use tokio::time::{Instant, interval};
use tokio_util::sync::CancellationToken;

use super::caches::Caches;
use super::metrics::DaemonMetrics;
use super::sources::companion_of;

/// How often to check which daemons are due for a poll.
const TICK: Duration = Duration::from_millis(500);

/// The poll interval for a daemon that builds, or is about to.
const BUSY: Duration = Duration::from_secs(2);

/// The poll interval for other daemons. A build without a route may go unnoticed for this long.
const QUIET: Duration = Duration::from_secs(10);

/// The most daemons that are polled in one tick. So a large farm has older figures, and no higher cost.
const PER_TICK: usize = 20;

/// How long one answer may take.
const DEADLINE: Duration = Duration::from_secs(3);

/// Companions that are asked at once.
const AT_ONCE: usize = 32;

/// Limits on a companion's answer. Build steps share its network and could answer in its place,
/// which must not fill our memory.
const ACTIVE: usize = 64;
const FINISHED: usize = 50;
const TEXT: usize = 200;

struct Daemon {
    told: Arc<CompanionReport>,
    pod: String,
    asked: Instant,
    asking: bool,
    /// Whether it has built, and its memory has had time to settle since.
    settled: bool,
}

/// What all companions said last, by project key.
pub struct CompanionPoller {
    view: Arc<Caches>,
    daemons: Mutex<HashMap<String, Daemon>>,
    turns: Arc<Semaphore>,
    metrics: DaemonMetrics,
}

impl CompanionPoller {
    /// Starts empty, and polls only on request.
    pub fn new(view: Arc<Caches>, metrics: DaemonMetrics) -> Arc<Self> {
        let turns = Arc::new(Semaphore::new(AT_ONCE));
        Arc::new(Self { view, daemons: Mutex::default(), turns, metrics })
    }

    /// Starts to ask, until `shutdown`.
    pub fn start(view: Arc<Caches>, metrics: DaemonMetrics, shutdown: CancellationToken) -> Arc<Self> {
        let figures = Self::new(view, metrics);
        tokio::spawn(shutdown.run_until_cancelled_owned(figures.clone().run()));
        figures
    }

    /// What the companion of a project's daemon said last; `None` at zero.
    pub fn of(&self, key: &str) -> Option<Arc<CompanionReport>> {
        self.daemons().get(key).map(|daemon| daemon.told.clone())
    }

    /// The memory of the daemon in this pod, once it has settled after a build.
    pub(crate) fn settled_memory(&self, key: &str, pod: &CachedPod) -> Option<u64> {
        let daemons = self.daemons();
        let daemon = daemons.get(key).filter(|daemon| pod.metadata.uid.as_ref() == Some(&daemon.pod))?;
        // The history outlives a pod.
        let has_built = daemon.told.finished.first()?.completed? >= pod.metadata.creation_timestamp?;
        daemon.told.memory_bytes.filter(|_| daemon.settled && has_built)
    }

    /// Polls a daemon now, even if it is not due.
    pub async fn look(&self, key: &str) {
        if let Some(found) = self.companions().iter().find(|companion| companion.key == key) {
            begin(&mut self.daemons(), key, &found.pod);
            self.ask(key, &found.pod, found.address).await;
        }
    }

    /// The companions of all running daemons.
    fn companions(&self) -> Vec<Arc<Companion>> {
        self.view.pods().iter().filter_map(|pod| Companion::of(pod)).collect()
    }

    fn daemons(&self) -> MutexGuard<'_, HashMap<String, Daemon>> {
        lock(&self.daemons)
    }

    async fn run(self: Arc<Self>) {
        let mut ticks = interval(TICK);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            for due in self.due() {
                let Ok(turn) = self.turns.clone().acquire_owned().await else { return };
                let figures = self.clone();
                tokio::spawn(async move {
                    figures.ask(&due.key, &due.pod, due.address).await;
                    drop(turn);
                });
            }
        }
    }

    /// The daemons that are due for a poll. Forgets those that are gone.
    fn due(&self) -> Vec<Arc<Companion>> {
        let running = self.companions();
        let keys: HashSet<&str> = running.iter().map(|companion| companion.key.as_str()).collect();
        let mut daemons = self.daemons();
        daemons.retain(|key, _| {
            let runs = keys.contains(key.as_str());
            if !runs {
                self.metrics.tell(key, None);
            }
            runs
        });
        let overdue = |Companion { key, pod, .. }: &Companion| match daemons.get(key) {
            Some(daemon) if daemon.pod == *pod && daemon.asking => None,
            Some(daemon) if daemon.pod == *pod => daemon.asked.elapsed().checked_sub(self.pause(key, daemon)),
            _ => Some(Duration::MAX),
        };
        let due = most_overdue(running, overdue);
        due.iter().for_each(|companion| begin(&mut daemons, &companion.key, &companion.pod));
        due
    }

    fn pause(&self, key: &str, daemon: &Daemon) -> Duration {
        let builds = daemon.told.active.as_ref().is_some_and(|active| !active.is_empty());
        let routed =
            || self.view.project(key).is_some_and(|p| p.status.as_ref().is_some_and(|s| s.inflight_builds > 0));
        if builds || routed() { BUSY } else { QUIET }
    }

    async fn ask(&self, key: &str, pod: &str, address: IpAddr) {
        let address = SocketAddr::new(address, COMPANION_PORT);
        let (builds, usage) = tokio::join!(
            ask::<Builds>(address, "/builds", None, DEADLINE),
            ask::<CacheRoom>(address, "/usage", None, DEADLINE),
        );
        let idle = builds.as_ref().ok().and_then(|builds| builds.idle_ms);
        let settled = idle.is_some_and(|ms| Duration::from_millis(ms) >= self.view.memory_settle);
        let news = {
            let mut daemons = self.daemons();
            // Ignore the answer of a pod that is gone.
            let Some(daemon) = daemons.get_mut(key).filter(|daemon| daemon.pod == pod) else { return };
            let next = after(&daemon.told, builds.ok(), usage.ok());
            let news = next.finished != daemon.told.finished
                || next.cache_reset != daemon.told.cache_reset
                || next.cache_size != daemon.told.cache_size;
            self.metrics.tell(key, next.active.as_ref().map(Vec::len));
            (daemon.told, daemon.asking, daemon.asked) = (Arc::new(next), false, Instant::now());
            let was_settled = std::mem::replace(&mut daemon.settled, settled);
            news || (settled && !was_settled)
        };
        if news {
            self.view.nudge(key);
        }
    }
}

/// Those to poll in one tick. `overdue` is `None` for one that is not due.
fn most_overdue<T>(all: Vec<Arc<T>>, overdue: impl Fn(&T) -> Option<Duration>) -> Vec<Arc<T>> {
    let mut due: Vec<_> = all.into_iter().filter_map(|one| Some((overdue(&one)?, one))).collect();
    due.sort_by_key(|(overdue, _)| Reverse(*overdue));
    due.into_iter().take(PER_TICK).map(|(_, one)| one).collect()
}

/// Notes that a daemon is being asked; another pod's answers are forgotten.
fn begin(daemons: &mut HashMap<String, Daemon>, key: &str, pod: &str) {
    let daemon = daemons.entry(key.to_owned()).or_insert_with(|| Daemon::new(pod));
    if daemon.pod != pod {
        *daemon = Daemon::new(pod);
    }
    (daemon.asking, daemon.asked) = (true, Instant::now());
}

impl Daemon {
    fn new(pod: &str) -> Self {
        Self { told: Arc::default(), pod: pod.to_owned(), asked: Instant::now(), asking: false, settled: false }
    }
}

/// The companion of a running daemon.
struct Companion {
    key: String,
    /// The uid of its pod.
    pod: String,
    address: IpAddr,
}

impl Companion {
    fn of(pod: &CachedPod) -> Option<Arc<Self>> {
        Some(Arc::new(Self {
            key: pod.metadata.labels.project_key.clone()?,
            pod: pod.metadata.uid.clone()?,
            address: companion_of(pod)?,
        }))
    }
}

/// What the companion's `/builds` says.
#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
struct Builds {
    daemon: String,
    idle_ms: Option<u64>,
    identity: Identity,
    active: Vec<Build>,
    finished: Vec<Build>,
    cache_reset: Option<Timestamp>,
    memory_bytes: Option<u64>,
    cache_size: Option<CacheSize>,
}

/// The state after another poll. A silent companion may be starved, so its running builds
/// become unknown and the rest is kept.
fn after(before: &CompanionReport, builds: Option<Builds>, usage: Option<CacheRoom>) -> CompanionReport {
    let cache = usage.or(before.cache);
    let Some(builds) = builds else {
        return CompanionReport { active: None, memory_bytes: None, cache, ..before.clone() };
    };
    let finished = builds.finished.into_iter().take(FINISHED).map(clipped).collect();
    let active = (builds.daemon == "answering").then(|| builds.active.into_iter().take(ACTIVE).map(clipped).collect());
    let Identity { version, snapshotter } = builds.identity;
    let buildkit = BuildKit { version: clip(version), snapshotter: clip(snapshotter) };
    CompanionReport {
        active,
        finished,
        cache,
        cache_size: builds.cache_size,
        buildkit,
        cache_reset: builds.cache_reset,
        memory_bytes: builds.memory_bytes,
    }
}

fn clipped(mut build: Build) -> Build {
    if let Some(insight) = &mut build.insight {
        let misses = insight.misses.iter().take(MISSES).cloned();
        let short =
            |miss: Miss| Miss { step: miss.step.map(clip), reason: clip(miss.reason), input: miss.input.map(clip) };
        insight.misses = misses.map(short).collect();
    }
    Build { reference: clip(build.reference), error: build.error.map(clip), step: build.step.map(clip), ..build }
}

/// Printable, and no longer than it has to be.
fn clip(text: String) -> String {
    text.chars().filter(|c| !c.is_control()).take(TEXT).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_tick_polls_a_bounded_number_and_the_most_overdue_first() {
        let all = (0..1000).map(Arc::new).collect();
        let polled = most_overdue(all, |n: &u64| n.is_multiple_of(2).then(|| Duration::from_secs(*n)));
        let wanted: Vec<_> = (480..500).rev().map(|n| Arc::new(2 * n)).collect();
        assert_eq!(polled, wanted);
    }
}
