//! The controller of migrations: one pass for each database that has work.
//!
//! In: the caches. Out: statements, statuses and Events. IO: the API server and databases.
//! A key is a namespace, an engine and the name of a database, because two Stores may reach the same one. No
//! guarantee rests on this process: the ledger and its lock give them.
#![expect(clippy::disallowed_methods, reason = "shell: waits are measured by the monotonic clock")]

mod connect;
mod pass;
mod report;
mod survey;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_delivery_core::migrations::{Body, Engine, Step};
use bko_delivery_core::reconcile::observed::namespace;
use bko_delivery_core::rights::Access;
use bko_runtime::queue::{Key, Next, Queue};
use bko_runtime::requests::Error;
use bko_runtime::{controller, lock};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use tokio::sync::RwLock;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::context::Context;

const AT_ONCE: usize = 4;
/// `kubectl apply` creates a folder's objects one by one, and 10 comes before 2.
const QUIET: Duration = Duration::from_secs(1);
/// Less than a pod's grace period.
const DRAIN: Duration = Duration::from_secs(20);
/// Between two tries to reach a database or to find a ConfigMap.
const LOOKUP: Duration = Duration::from_secs(30);

/// This process as a holder of locks. It ends its statements before it leaves, so that their outcomes are known.
pub struct Shift {
    identity: String,
    leaving: CancellationToken,
    /// Each pass holds it for reading.
    working: RwLock<()>,
    /// The Lease may go.
    pub drained: CancellationToken,
}

impl Shift {
    /// A shift that lasts until `leaving`.
    pub fn new(identity: String, leaving: CancellationToken) -> Self {
        Self { identity, leaving, working: RwLock::default(), drained: CancellationToken::new() }
    }

    /// Waits for `leaving`, and then for the passes.
    pub async fn drain(&self) {
        self.leaving.cancelled().await;
        if tokio::time::timeout(DRAIN, self.working.write()).await.is_err() {
            tracing::warn!("exiting while a migration is running; the next leader checks its outcome in the database");
        }
        self.drained.cancel();
    }
}

struct Controller {
    context: Arc<Context>,
    shift: Arc<Shift>,
    queue: Queue,
    notes: Mutex<BTreeMap<Key, Notes>>,
}

/// What a pass leaves for the next.
#[derive(Default)]
struct Notes {
    /// This term has read every ledger, and has stored all that it found.
    is_read: bool,
    /// When the last object appeared.
    created: Option<Instant>,
    /// An object or a Store has changed since the pass began.
    is_overtaken: bool,
    /// The resource versions that our writes have replaced.
    replaced: BTreeSet<Option<String>>,
    /// When the database of each Store was first and last found locked.
    locked: BTreeMap<String, [Instant; 2]>,
}

/// Applies migrations until the future is dropped.
pub fn run(context: Arc<Context>, shift: Arc<Shift>) -> BoxFuture<'static, ()> {
    let queue = Queue::for_long_passes();
    let controller = Arc::new(Controller { context, shift, queue: queue.clone(), notes: Mutex::default() });
    Box::pin(async move {
        controller.follow();
        let monitor = controller.context.monitor.clone();
        controller::Controller::new("migrations", &queue, AT_ONCE)
            .counting_failures(move || monitor.metrics.error("api"))
            .run(|key| Arc::clone(&controller).reconcile(key))
            .await;
    })
}

fn key_of(engine: Engine, body: &Body) -> Key {
    Key::new(body.namespace(), format!("{engine:?}/{}", body.place().1))
}

impl Controller {
    fn follow(self: &Arc<Self>) {
        let caches = &self.context.caches;
        for &(engine, ref cache) in &caches.migrations {
            cache.subscribe(self, move |this, old, new| this.changed(engine, old, new));
            cache.all().iter().for_each(|body| self.changed(engine, None, Some(body)));
        }
        caches.stores.subscribe(self, |this, old, new| {
            if let Some(store) = new.or(old).filter(|_| old.map(|it| &it.spec) != new.map(|it| &it.spec)) {
                this.wake(namespace(&store.metadata), true);
            }
        });
        caches.secrets.subscribe(self, |this, old, new| {
            old.iter().for_each(|old| this.context.caches.store_secrets.forget(&old.metadata));
            new.iter().for_each(|new| this.wake(namespace(&new.metadata), false));
        });
        caches.on_access(self, |this, namespace| this.wake(namespace, true));
    }

    /// A new status asks for a pass only if it takes `Applied` back, as a restore or a former leader may.
    fn changed(&self, engine: Engine, old: Option<&Body>, new: Option<&Body>) {
        let [before, after] =
            [old, new].map(|it| it.map(|it| (&it.metadata.uid, it.metadata.generation, &it.metadata.annotations)));
        if before == after && old.map(Body::is_ready) <= new.map(Body::is_ready) {
            return;
        }
        for key in old.into_iter().chain(new).map(|body| key_of(engine, body)) {
            self.note(&key, |notes| {
                notes.is_overtaken = true;
                notes.created = old.is_none().then(Instant::now).or(notes.created);
            });
            self.queue.add(key);
        }
    }

    fn wake(&self, namespace: &str, overtakes: bool) {
        for (key, notes) in lock(&self.notes).iter_mut().filter(|(key, _)| key.namespace == namespace) {
            notes.is_overtaken |= overtakes;
            self.queue.add(key.clone());
        }
    }

    async fn reconcile(self: Arc<Self>, key: Key) -> Result<Next, Error> {
        let _working = self.shift.working.read().await;
        if let Some(rest) = self.note(&key, |notes| QUIET.checked_sub(notes.created?.elapsed())) {
            return Ok(Next::After(rest));
        }
        self.note(&key, |notes| notes.is_overtaken = false);
        let mut steps = self.context.caches.steps(&|cache| cache.list(&key.namespace));
        steps.retain(|step| key_of(step.engine, step) == key && step.metadata.deletion_timestamp.is_none());
        if steps.is_empty() {
            lock(&self.notes).retain(|other, notes| *other != key || notes.is_overtaken);
            return Ok(Next::Done);
        }
        if self.shift.leaving.is_cancelled() || self.context.caches.access(&key.namespace) == Access::Pending {
            return Ok(Next::Done);
        }
        if let Some(next) = self.note(&key, |notes| notes.postpone(&steps)) {
            return Ok(next);
        }
        self.pass(&key, steps).boxed().await.map(Next::from)
    }

    fn note<T>(&self, key: &Key, with: impl FnOnce(&mut Notes) -> T) -> T {
        with(lock(&self.notes).entry(key.clone()).or_default())
    }
}

impl Notes {
    /// `None` if a pass is due now.
    fn postpone(&mut self, steps: &[Step]) -> Option<Next> {
        if steps.iter().any(|step| self.replaced.contains(&step.metadata.resource_version)) {
            // The watch is about to bring our own writes.
            return Some(Next::After(QUIET / 10));
        }
        self.replaced.clear();
        self.is_read &= steps.iter().all(|step| step.is_settled());
        self.is_read.then_some(Next::Done)
    }
}
