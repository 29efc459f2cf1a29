//! What is known of the farm at this moment, for everybody who reads: the
//! records, which only the writer changes, and the daemons, which only their
//! supervisors do. Nothing here waits.

use std::collections::HashMap;
use std::net::Ipv4Addr;
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard, Weak};

use bko_farm_core::health::DaemonState;
use bko_farm_core::observation::DaemonObservation;
use bko_farm_core::provisioner::project::CacheRoom;
use bko_runtime::lock;
use tokio::sync::{Notify, broadcast, mpsc, watch};

use super::record::StoredProject;

/// A daemon that is not at zero.
#[derive(Clone, Debug)]
pub struct Live {
    /// Whether it takes builds.
    pub state: DaemonState,
    /// What it says of its builds; none before its process answers.
    pub observation: Option<watch::Receiver<DaemonObservation>>,
    /// Room in its cache, when it was last looked at.
    pub cache: Option<CacheRoom>,
}

/// A project's key and its record as it was written; none if it was removed.
pub(super) type Written = (String, Option<Arc<StoredProject>>);

/// How many writes a follower may be behind.
const BEHIND: usize = 4096;

/// The current state of the farm.
#[derive(Debug)]
pub struct Index {
    records: RwLock<HashMap<String, Arc<StoredProject>>>,
    live: RwLock<HashMap<String, Live>>,
    waiters: Mutex<HashMap<String, Weak<Notify>>>,
    /// Removals whose daemons and caches are still there, by key; a project of that name may be there again.
    removals: Mutex<HashMap<String, usize>>,
    /// Receives the key of everything that changes.
    changes: mpsc::UnboundedSender<String>,
    written: broadcast::Sender<Written>,
}

impl Index {
    /// With the records that the store has. The receiver hears of every change.
    pub fn new(records: HashMap<String, Arc<StoredProject>>) -> (Arc<Self>, mpsc::UnboundedReceiver<String>) {
        let (changes, receiver) = mpsc::unbounded_channel();
        let index = Self {
            records: RwLock::new(records),
            live: RwLock::default(),
            waiters: Mutex::default(),
            removals: Mutex::default(),
            changes,
            written: broadcast::Sender::new(BEHIND),
        };
        (Arc::new(index), receiver)
    }

    fn records(&self) -> RwLockReadGuard<'_, HashMap<String, Arc<StoredProject>>> {
        self.records.read().unwrap_or_else(PoisonError::into_inner)
    }

    /// One project.
    pub fn get(&self, key: &str) -> Option<Arc<StoredProject>> {
        self.records().get(key).cloned()
    }

    /// All projects.
    pub fn all(&self) -> Vec<Arc<StoredProject>> {
        self.records().values().cloned().collect()
    }

    /// All projects, and every later write. A follower that falls behind loses writes, and delays nobody.
    pub(super) fn follow(&self) -> (Vec<Arc<StoredProject>>, broadcast::Receiver<Written>) {
        let records = self.records();
        (records.values().cloned().collect(), self.written.subscribe())
    }

    /// Whether a project has this address.
    pub fn takes(&self, address: Ipv4Addr) -> bool {
        self.records().values().any(|record| record.address == address)
    }

    /// Removals whose daemon and cache are still there.
    pub(super) fn removals(&self, key: &str) -> usize {
        lock(&self.removals).get(key).copied().unwrap_or(0)
    }

    /// Notes that `count` removals are complete.
    pub(super) fn erased(&self, key: &str, count: usize) {
        let mut removals = lock(&self.removals);
        let left = removals.remove(key).unwrap_or(0).saturating_sub(count);
        if left > 0 {
            removals.insert(key.to_owned(), left);
        }
    }

    /// Publishes the changes and removals that the writer has persisted.
    pub(super) fn publish(&self, changes: Vec<(String, Option<Arc<StoredProject>>)>, removed: Vec<String>) {
        {
            let mut removals = lock(&self.removals);
            removed.into_iter().for_each(|key| *removals.entry(key).or_default() += 1);
        }
        let mut keys = Vec::new();
        {
            let mut records = self.records.write().unwrap_or_else(PoisonError::into_inner);
            for (key, record) in changes {
                // Nobody may follow.
                let _ = self.written.send((key.clone(), record.clone()));
                match record {
                    Some(record) => records.insert(key.clone(), record),
                    None => records.remove(&key),
                };
                keys.push(key);
            }
        }
        keys.iter().for_each(|key| self.poke(key));
    }

    /// A daemon that is not at zero.
    pub fn live(&self, key: &str) -> Option<Live> {
        self.live.read().unwrap_or_else(PoisonError::into_inner).get(key).cloned()
    }

    /// Whether any daemon is not at zero.
    pub(crate) fn any_live(&self) -> bool {
        !self.live.read().unwrap_or_else(PoisonError::into_inner).is_empty()
    }

    /// Publishes a supervisor's view of its daemon.
    pub(super) fn set_live(&self, key: &str, live: Option<Live>) {
        {
            let mut all = self.live.write().unwrap_or_else(PoisonError::into_inner);
            match live {
                Some(live) => all.insert(key.to_owned(), live),
                None => all.remove(key),
            };
        }
        self.poke(key);
    }

    /// Whether a build can be sent to the daemon now.
    pub fn daemon(&self, key: &str) -> DaemonState {
        let starting = |why: &str| DaemonState::Starting(why.to_owned());
        let Some(record) = self.get(key) else { return starting("waiting for the project") };
        if record.project.status.as_ref().is_some_and(|status| status.gate.closed) {
            return starting("waiting for the daemon to start again after scaling to zero");
        }
        self.live(key).map_or_else(|| starting("waiting for the daemon to scale up from zero"), |live| live.state)
    }

    /// Wakes whenever something about the key changes. Enable the notification
    /// before looking, or a change in between is missed.
    pub fn listen(&self, key: &str) -> Arc<Notify> {
        let mut waiters = lock(&self.waiters);
        if let Some(notify) = waiters.get(key).and_then(Weak::upgrade) {
            return notify;
        }
        let notify = Arc::new(Notify::new());
        waiters.insert(key.to_owned(), Arc::downgrade(&notify));
        notify
    }

    /// Lets the supervisor of a project look again.
    pub(super) fn poke(&self, key: &str) {
        {
            let mut waiters = lock(&self.waiters);
            match waiters.get(key).map(Weak::upgrade) {
                Some(Some(notify)) => notify.notify_waiters(),
                Some(None) => drop(waiters.remove(key)),
                None => {}
            }
        }
        // The receiver is gone when the farm ends.
        let _ = self.changes.send(key.to_owned());
    }
}
