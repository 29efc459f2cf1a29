//! What the parts of a farm on one host share.
#![expect(clippy::disallowed_methods, reason = "shell: looks are dated on the monotonic clock")]

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use bko_farm_core::key::ProjectKey;
use bko_farm_core::lifecycle;
use bko_farm_core::settings::Settings;
use jiff::Timestamp;
use tokio::sync::OwnedMutexGuard;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::certificates::Certificates;
use super::cold_starts::ColdStarts;
use super::configuration::Common;
use super::disk::Disk;
use super::feeds::Feeds;
use super::index::Index;
use super::record::StoredProject;
use super::runtime::Runtime;
use super::storage::Storage;
use super::writer::Writer;
use bko_farm_companion::daemon::Daemon;
use bko_farm_companion::metrics::Counters;
use bko_farm_companion::observer::Clock;
use bko_gateway::directory::{Backend, Directory};
use bko_gateway::streams::Streams;

/// Shared by supervisors, provisioner and control socket.
#[derive(Debug)]
pub struct HostState {
    /// What all daemons have in common.
    pub common: Common,
    /// How they are run.
    pub runtime: Runtime,
    /// The farm's settings.
    pub settings: Arc<Settings>,
    /// The current records and daemons.
    pub index: Arc<Index>,
    /// The only writer of the records.
    pub writer: Arc<Writer>,
    /// Which daemons may start.
    pub cold_starts: Arc<ColdStarts>,
    /// Certificates.
    pub certificates: Certificates,
    /// Caches.
    pub storage: Storage,
    /// The disk that caches share.
    pub disk: Disk,
    /// The gateway's table of daemons.
    pub directory: Arc<Directory>,
    /// The gateway's open streams.
    pub streams: Arc<Streams>,
    /// Builds that ended.
    pub counters: Counters,
    /// The reports and logs of builds.
    pub feeds: Arc<Feeds>,
    /// The clock of all observations.
    pub clock: Clock,
    /// Snapshots kept of a cache.
    pub keep_snapshots: usize,
    /// Cancelled to end the farm once no build runs.
    pub draining: CancellationToken,
    /// Cancelled to end the farm at once, cutting builds.
    pub cutting: CancellationToken,
    /// A lock per cache, held by its daemon or during a copy.
    pub caches: CacheLocks,
    /// Daemons to stop despite running builds, each with the time it stopped, once it has.
    pub cuts: Mutex<HashMap<String, Option<Instant>>>,
    /// Whether untrusted builds run beside others, with nothing but a process between them.
    pub unisolated_forks: bool,
}

impl HostState {
    /// Where the daemon of a project listens.
    pub fn backend(&self, record: &StoredProject) -> SocketAddr {
        let loopback = SocketAddr::new(record.address.into(), self.common.port);
        self.runtime.address(&record.project.spec.key).unwrap_or(loopback)
    }

    /// A client for a daemon.
    pub(super) fn client(&self, key: &str) -> Result<Daemon, String> {
        self.runtime.client(&self.common, key)
    }

    /// Where clients reach a daemon.
    pub fn endpoint(&self, key: &ProjectKey) -> String {
        self.index.get(key.as_str()).map(|record| self.endpoint_of(&record)).unwrap_or_default()
    }

    /// Where clients reach the daemon of a project.
    pub(crate) fn endpoint_of(&self, record: &StoredProject) -> String {
        match (&self.settings.gateway, record.project.spec.key.parse::<ProjectKey>()) {
            (Some((domain, port)), Ok(key)) => key.gateway_endpoint(domain, *port),
            _ => format!("tcp://{}:{}", record.address, self.settings.port),
        }
    }

    /// Tells the gateway where a daemon is, and whether it takes new clients.
    pub fn announce(&self, key: &ProjectKey, record: &StoredProject, state: Announced) {
        let address = vec![self.backend(record)];
        let backend = match state {
            Announced::Ready => Backend { ready: address, terminating: vec![] },
            Announced::Ending => Backend { ready: vec![], terminating: address },
            Announced::Away => Backend::default(),
        };
        self.directory.set_address(record.address.into(), key.daemon().parse().ok());
        self.directory.set(&key.daemon(), Some(backend));
    }

    /// A project's builds that are registered, and those that run.
    pub(super) fn builds(&self, record: &StoredProject) -> (usize, usize) {
        let status = record.project.status_or_default();
        let registered = lifecycle::live_entries(&status, self.settings.max_build, Timestamp::now()).count();
        let observed = self.index.live(&record.project.spec.key).and_then(|live| live.observation);
        (registered, observed.map_or(0, |observed| observed.borrow().active.len()))
    }

    fn cuts(&self) -> MutexGuard<'_, HashMap<String, Option<Instant>>> {
        bko_runtime::lock(&self.cuts)
    }

    /// Marks a daemon to be stopped once, despite running builds. The caller must notify its supervisor.
    pub fn cut(&self, key: &str) {
        let mut cuts = self.cuts();
        cuts.retain(|_, gone| gone.is_none_or(|at| at.elapsed() < AFTER_CUT));
        cuts.insert(key.to_owned(), None);
    }

    /// Whether a daemon is marked to be stopped despite running builds.
    pub(super) fn is_cut(&self, key: &str) -> bool {
        matches!(self.cuts().get(key), Some(None))
    }

    /// Notes that a marked daemon has stopped.
    pub(super) fn uncut(&self, key: &str) {
        if let Some(gone) = self.cuts().get_mut(key) {
            gone.get_or_insert_with(instant);
        }
    }

    /// Whether a dial of this daemon probably comes from a client whose build was cut.
    pub(super) fn was_cut(&self, key: &str) -> bool {
        self.cuts().get(key).is_some_and(|gone| gone.is_none_or(|at| at.elapsed() < AFTER_CUT))
    }

    /// Whether untrusted builds run here.
    pub(super) fn takes_forks(&self) -> bool {
        self.unisolated_forks || self.runtime.isolates()
    }

    /// Ends and unmounts what a dead daemon left below its cache. The caller must have exclusive use of the cache.
    pub(super) async fn clear(&self, key: &str) {
        self.runtime.clear(key, &self.common.layout.cache(key)).await;
    }

    /// A point on the monotonic clock.
    pub fn now(&self) -> Duration {
        self.clock.now()
    }
}

/// For how long clients of builds that were cut dial again.
const AFTER_CUT: Duration = Duration::from_secs(5);

/// What the gateway may do with a daemon.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Announced {
    /// Dial it.
    Ready,
    /// Dial it for builds that run there.
    Ending,
    /// Hold clients until it is ready.
    Away,
}

/// One user at a time for each cache.
#[derive(Debug, Default)]
pub struct CacheLocks(Mutex<HashMap<String, Weak<tokio::sync::Mutex<()>>>>);

impl CacheLocks {
    fn of(&self, key: &str) -> Arc<tokio::sync::Mutex<()>> {
        let mut all = bko_runtime::lock(&self.0);
        all.retain(|_, lock| lock.strong_count() > 0);
        if let Some(lock) = all.get(key).and_then(Weak::upgrade) {
            return lock;
        }
        let lock = Arc::new(tokio::sync::Mutex::new(()));
        all.insert(key.to_owned(), Arc::downgrade(&lock));
        lock
    }

    /// The cache, as soon as nobody else uses it.
    pub async fn take(&self, key: &str) -> OwnedMutexGuard<()> {
        self.of(key).lock_owned().await
    }

    /// The cache, if nobody else uses it.
    pub(crate) fn try_take(&self, key: &str) -> Option<OwnedMutexGuard<()>> {
        self.of(key).try_lock_owned().ok()
    }
}

/// Now, for what is only compared within this process.
pub(super) fn instant() -> Instant {
    Instant::now()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_cache_has_one_user() {
        let caches = CacheLocks::default();
        let user = caches.take("p1").await;
        assert!(caches.try_take("p1").is_none() && caches.try_take("p2").is_some());
        drop(user);
        assert!(caches.try_take("p1").is_some());
    }
}
