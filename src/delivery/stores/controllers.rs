//! The controllers of Store, DataSet and Cell. They write statuses, and an Event when Ready changes.
#![expect(clippy::disallowed_methods, reason = "shell: probes are repeated by the monotonic clock")]

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_delivery_core::api::{Cell, DataSet, PackageDeployment, Store, StoreProbe, condition};
use bko_delivery_core::rights::Access;
use bko_delivery_core::stores::status::{self, Verdict};
use bko_delivery_core::stores::{Target, secret_name};
use bko_runtime::controller::Controller;
use bko_runtime::lock;
use bko_runtime::queue::{Key, Next, Queue};
use bko_runtime::requests::Error;
use futures::future::BoxFuture;
use k8s_openapi::api::core::v1::ObjectReference;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::Resource as _;
use tokio::time::Instant;

use super::{ACCESS_PENDING, connection, probe};
use crate::context::Context;

const AFTER_SUCCESS: Duration = Duration::from_secs(300);
const AFTER_FAILURE: Duration = Duration::from_secs(30);

struct Controllers {
    context: Arc<Context>,
    stores: Queue,
    data_sets: Queue,
    cells: Queue,
    /// A verdict serves until its time is up. Else each status would cause the next probe.
    probed: Mutex<BTreeMap<Key, (Target, Verdict, Instant)>>,
}

/// Runs the three controllers until the future is dropped.
pub fn run(context: Arc<Context>) -> BoxFuture<'static, ()> {
    let (stores, data_sets, cells, probed) = Default::default();
    let this = Arc::new(Controllers { context, stores, data_sets, cells, probed });
    this.follow_stores();
    this.follow_cells();
    Box::pin(async move {
        futures::join!(
            // A pass of a store mostly waits for its server.
            Controller::new("Store", &this.stores, 64).run(|key| this.clone().store(key)),
            Controller::new("DataSet", &this.data_sets, 4).run(|key| this.clone().data_set(key)),
            Controller::new("Cell", &this.cells, 1).run(|key| this.clone().cell(key)),
        );
    })
}

impl Controllers {
    fn follow_stores(self: &Arc<Self>) {
        let caches = &self.context.caches;
        caches.stores.subscribe(self, |this, old, new| {
            let Some(key) = new.or(old).map(|store| Key::of(&store.metadata)) else { return };
            if old.is_none() || new.is_none() {
                let all = this.context.caches.data_sets.list(&key.namespace);
                for data_set in all.iter().filter(|data_set| data_set.spec.store == key.name) {
                    this.data_sets.add(Key::of(&data_set.metadata));
                }
                this.wake_cells(&|cell| cell.spec.namespace == key.namespace);
            }
            this.stores.add(key);
        });
        caches.secrets.subscribe(self, |this, old, new| {
            if let Some(old) = old {
                this.context.caches.store_secrets.forget(&old.metadata);
            }
            let Some(key) = new.or(old).map(|secret| Key::of(&secret.metadata)) else { return };
            this.wake_stores(&key.namespace, &|store| secret_name(store) == Some(&key.name));
        });
        caches.data_sets.enqueue(&self.data_sets, |_, new| new.map(|data_set| Key::of(&data_set.metadata)));
        caches.stores.all().iter().for_each(|store| self.stores.add(Key::of(&store.metadata)));
        caches.data_sets.all().iter().for_each(|data_set| self.data_sets.add(Key::of(&data_set.metadata)));
    }

    fn follow_cells(self: &Arc<Self>) {
        let caches = &self.context.caches;
        caches.on_access(self, |this, namespace| {
            this.wake_cells(&|cell| cell.spec.namespace == namespace);
            this.wake_stores(namespace, &|_| true);
        });
        caches.packages.subscribe(self, |this, old, new| {
            let counts = |deployment: Option<&PackageDeployment>, cell: &Cell| {
                deployment.is_some_and(|deployment| status::targets(deployment, cell))
            };
            this.wake_cells(&|cell| counts(old, cell) != counts(new, cell));
        });
        caches.cells.enqueue(&self.cells, |_, new| new.map(|cell| Key::of(&cell.metadata)));
        self.wake_cells(&|_| true);
    }

    fn wake_cells(&self, wanted: &dyn Fn(&Cell) -> bool) {
        for cell in self.context.caches.cells.all().iter().filter(|cell| wanted(cell)) {
            self.cells.add(Key::of(&cell.metadata));
        }
    }

    fn wake_stores(&self, namespace: &str, wanted: &dyn Fn(&Store) -> bool) {
        for store in self.context.caches.stores.list(namespace).iter().filter(|store| wanted(store)) {
            self.stores.add(Key::of(&store.metadata));
        }
    }

    async fn store(self: Arc<Self>, key: Key) -> Result<Next, Error> {
        let Some(store) = self.context.caches.stores.get(&key.namespace, &key.name) else {
            lock(&self.probed).remove(&key);
            return Ok(Next::Done);
        };
        let connection = connection(&self.context, &store).await;
        let connection = connection.map_err(|error| Error::of("read the Secret of a store".into(), error))?;
        let (verdict, next) =
            match connection.and_then(|connection| connection.target(store.spec.probe.unwrap_or_default())) {
                Ok(Some(target)) => self.probe(key, target).await,
                Ok(None) => (Verdict::passed(StoreProbe::None), Next::Done),
                Err(problem) if problem.reason == ACCESS_PENDING => return Ok(Next::Done),
                Err(problem) => (problem.into(), Next::Done),
            };
        let (old, new) =
            (store.status.clone().unwrap_or_default(), status::store(&store, &verdict, self.context.clock.now()));
        if old != new {
            self.context.requests().update_status(&Store { status: Some(new.clone()), ..Store::clone(&store) }).await?;
            self.record_event(store.object_ref(&()), &old.conditions, &new.conditions).await;
        }
        Ok(next)
    }

    async fn probe(&self, key: Key, target: Target) -> (Verdict, Next) {
        let now = Instant::now();
        if let Some((_, verdict, until)) =
            lock(&self.probed).get(&key).filter(|(old, _, until)| *old == target && *until > now)
        {
            return (verdict.clone(), Next::After(*until - now));
        }
        let verdict = probe::probe(&target).await;
        let pause = if verdict.ready { AFTER_SUCCESS } else { AFTER_FAILURE };
        lock(&self.probed).insert(key, (target, verdict.clone(), Instant::now() + pause));
        (verdict, Next::After(pause))
    }

    async fn data_set(self: Arc<Self>, key: Key) -> Result<Next, Error> {
        let Context { caches, process } = &*self.context;
        let Some(data_set) = caches.data_sets.get(&key.namespace, &key.name) else { return Ok(Next::Done) };
        let exists = caches.stores.get(&key.namespace, &data_set.spec.store).is_some();
        let (old, new) =
            (data_set.status.clone().unwrap_or_default(), status::data_set(&data_set, exists, process.clock.now()));
        if old != new {
            self.context
                .requests()
                .update_status(&DataSet { status: Some(new.clone()), ..DataSet::clone(&data_set) })
                .await?;
            self.record_event(data_set.object_ref(&()), &old.conditions, &new.conditions).await;
        }
        Ok(Next::Done)
    }

    async fn cell(self: Arc<Self>, key: Key) -> Result<Next, Error> {
        let Context { caches, process } = &*self.context;
        let Some(cell) = caches.cells.get("", &key.name) else { return Ok(Next::Done) };
        let denied = match caches.cell_access(&cell) {
            Access::Pending => return Ok(Next::Done),
            Access::Granted => None,
            Access::Denied(message) => Some(message),
        };
        let stores = caches.stores.list(&cell.spec.namespace).len();
        let packages = caches.packages.all().iter().filter(|deployment| status::targets(deployment, &cell)).count();
        let status = Some(status::cell(&cell, denied, stores, packages, process.clock.now()));
        if status != cell.status {
            self.context.requests().update_status(&Cell { status, ..Cell::clone(&cell) }).await?;
        }
        Ok(Next::Done)
    }

    async fn record_event(&self, object: ObjectReference, old: &[Condition], new: &[Condition]) {
        let [old, new] = [old, new].map(|conditions| condition::find(conditions, condition::READY));
        let access = self.context.caches.access(object.namespace.as_deref().unwrap_or_default());
        if let Some(new) = new
            && old.is_none_or(|old| old.message != new.message)
            && !matches!(access, Access::Denied(_))
        {
            self.context.event(&object, new.status != "True", &new.reason, &new.message).await;
        }
    }
}
