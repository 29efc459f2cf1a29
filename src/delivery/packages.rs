//! The controller of PackageDeployments: observe, decide, store the status, write.
//!
//! In: the caches and a resolver. Out: statuses, workloads and Events. IO: the API server.
//! [`bko_delivery_core::reconcile`] decides. The status is stored before any workload is written, and only
//! if the object has not changed. So what runs is recorded, and a pass on an old view writes nothing.

pub mod apply;
pub mod cleanup;
pub mod observe;
pub mod pulls;
pub mod triggers;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_delivery_core::api::{PackageDeployment, PackageDeploymentStatus, label};
use bko_delivery_core::package::Package;
use bko_delivery_core::reconcile::observed::Observed;
use bko_delivery_core::reconcile::plan::Kind;
use bko_delivery_core::reconcile::pull::Pull;
use bko_delivery_core::reconcile::verdict::Verdict;
use bko_delivery_core::reconcile::{decide, events};
use bko_runtime::controller::{self, PassError};
use bko_runtime::lock;
use bko_runtime::queue::{Key, Next, Queue};
use bko_runtime::requests::{Collection, Error, Requests, path};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use kube::Resource as _;
use kube::core::ApiResource;

use self::pulls::Pulls;
use crate::context::Context;
use crate::resolver::Resolve;

/// What passes work with.
pub struct Controller {
    context: Arc<Context>,
    requests: Requests,
    /// The kinds that plans write.
    kinds: [ApiResource; Kind::ALL.len()],
    queue: Queue,
    pulls: Pulls,
    levels: observe::Levels,
    notes: Mutex<BTreeMap<Key, Notes>>,
}

/// What a pass leaves for the next. No guarantee rests on it.
#[derive(Default)]
struct Notes {
    /// The resource version that our last write of the status has replaced.
    replaced: Option<String>,
    /// The generation of which a write was refused, and why.
    refusal: Option<(Option<i64>, Verdict)>,
    /// The namespaces whose rights, Stores and Secrets matter.
    reads: BTreeSet<String>,
}

/// Reconciles until the future is dropped.
pub fn run(context: Arc<Context>, resolver: Arc<dyn Resolve>) -> BoxFuture<'static, ()> {
    let (queue, concurrency) = (Queue::default(), context.config.concurrency.max(1));
    let pulls = Pulls::new(resolver, queue.clone());
    let (levels, notes) = Default::default();
    let (requests, kinds) = (context.requests(), Kind::ALL.map(Kind::resource));
    let controller = Arc::new(Controller { requests, kinds, context, queue: queue.clone(), pulls, levels, notes });
    Box::pin(async move {
        controller.context.monitor.acknowledge_lineage_through(&queue);
        triggers::register(&controller);
        let passes = controller::Controller::new("PackageDeployment", &queue, concurrency);
        passes.run(|key| Arc::clone(&controller).reconcile(key)).await;
    })
}

impl Controller {
    async fn reconcile(self: Arc<Self>, key: Key) -> Result<Next, PassError> {
        let end = self.context.monitor.metrics.begin_pass();
        let outcome = self.pass(&key).await;
        end(match outcome {
            Ok(_) => "success",
            Err(Error::Overtaken) => "conflict",
            Err(_) => "error",
        });
        match outcome {
            Ok(again) => Ok(again.into_iter().chain(self.pulls.next_change(&key)).min().into()),
            Err(Error::Overtaken) => Err(PassError::Conflict),
            // This includes a name that is taken, since its object has another owner.
            Err(error) => Err(PassError::Failed(error.to_string())),
        }
    }

    /// Returns when time alone asks for the next pass.
    async fn pass(&self, key: &Key) -> Result<Option<Duration>, Error> {
        let cached = self.context.caches.packages.get(&key.namespace, &key.name);
        self.sweep(key, cached.as_deref()).await?;
        let Some(object) = cached.clone().filter(|object| object.metadata.deletion_timestamp.is_none()) else {
            self.forget(key);
            return self.finalize(cached.as_deref()).await.map(|()| None);
        };
        if self.note(key, |notes| notes.replaced == object.metadata.resource_version) {
            // The watch is about to bring our own write.
            return Ok(None);
        }
        let Some(mut observed) = self.observe(key, object).boxed().await? else { return Ok(None) };
        if self.add_finalizer(&observed).await? {
            return Ok(None);
        }
        let mut plan = decide(&observed);
        if plan.irreversible {
            self.look_again(&mut observed).boxed().await?;
            plan = decide(&observed);
        }
        let (live, package) = (&observed.live, package(&observed));
        self.context.record_lineage(&observed.object, package, &live.namespaces, &live.deployments, &mut plan.status);
        let mut news = Vec::new();
        if observed.object.status.as_ref() != Some(&plan.status) {
            news = self.report(key, &observed, &plan.status).boxed().await?;
        } else if !plan.writes.is_empty() {
            self.confirm(&observed.object).await?;
        }
        let applied = self.apply(key, &observed.object, &plan.writes).boxed().await;
        // Events come last, so that a slow one delays no write of this pass.
        for event in news {
            self.context.event(&observed.object.object_ref(&()), event.warning, &event.reason, &event.message).await;
        }
        applied.map(|()| plan.again)
    }

    /// Stores a status, and returns the Events that it is worth.
    async fn report(
        &self,
        key: &Key,
        observed: &Observed,
        status: &PackageDeploymentStatus,
    ) -> Result<Vec<events::Event>, Error> {
        let before = &*observed.object;
        let after = PackageDeployment { status: Some(status.clone()), ..before.clone() };
        let stored = self.requests.update_status(&after).await?.metadata()?;
        if stored.resource_version != before.metadata.resource_version {
            self.note(key, |notes| notes.replaced.clone_from(&before.metadata.resource_version));
        }
        self.context.status_stored(before, status, package(observed));
        Ok(events::between(&before.status.clone().unwrap_or_default(), status))
    }

    /// Fails unless the object is still as it was observed.
    async fn confirm(&self, object: &PackageDeployment) -> Result<(), Error> {
        let key = Key::of(&object.metadata);
        let live = self.packages(&key.namespace).get_metadata(&key.name).await?;
        let is_same = live.is_some_and(|live| live.resource_version == object.metadata.resource_version);
        if is_same { Ok(()) } else { Err(Error::Overtaken) }
    }

    fn note<T>(&self, key: &Key, with: impl FnOnce(&mut Notes) -> T) -> T {
        with(lock(&self.notes).entry(key.clone()).or_default())
    }

    fn forget(&self, key: &Key) {
        lock(&self.notes).remove(key);
        self.pulls.forget(key);
    }

    fn packages(&self, namespace: &str) -> Collection {
        self.requests.of::<PackageDeployment>(Some(namespace))
    }

    fn objects(&self, kind: Kind, namespace: &str) -> Collection {
        let ApiResource { api_version, plural, .. } = kind.resource();
        self.requests.at(path(&api_version, namespace, &plural))
    }
}

/// The package, once it is pulled.
fn package(observed: &Observed) -> Option<&Package> {
    if let Pull::Done(pulled) = &observed.pull { Some(&*pulled.package) } else { None }
}

/// Selects the objects of the PackageDeployment with this UID.
fn owned_by(uid: &str) -> String {
    format!("{}={uid}", label::OWNER)
}
