//! This process's view of the farm.
//!
//! In: watch events. Out: cached objects, and notifications when they change. IO: watches on the
//! API server; nothing polls.
#![expect(clippy::disallowed_methods, reason = "shell: notes when faults are first seen")]

mod follow;
pub mod snapshots;

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Weak};
use std::time::Duration;

use bko_base::clock::Clock;
use bko_farm_core::api::BuildProject;
use bko_farm_core::availability::{self, FaultId, Step, owned_by_other_uid};
use bko_farm_core::build::config::{Base, BaseError};
use bko_farm_core::build::{DAEMON_SELECTOR, room};
use bko_farm_core::cached::{Cached, CachedClaim, CachedPod, CachedService, CachedSet, Metadata};
use bko_farm_core::event_hints::EventHints;
use bko_farm_core::health::{DaemonFault, DaemonState};
use bko_farm_core::key::ProjectKey;
use bko_farm_core::pass;
use bko_farm_core::recycle::Certificates;
use bko_farm_core::settings::Settings;
use bko_farm_core::validate::Valid;
use bko_runtime::lock;
use bko_runtime::watches::{Cache, Source};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, Service};
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::runtime::reflector::store::Writer;
use kube::runtime::reflector::{self, ObjectRef};
use kube::runtime::watcher::Event;
use kube::{Client, Resource, ResourceExt};
use tokio::sync::{Notify, mpsc, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// Pods or StatefulSets in one page of a list. Their JSON is several times as long as that of other kinds.
pub(crate) const SHORT_PAGE: u32 = 25;

/// The daemons' objects of a kind. They outlive their watch, since requests that drain at shutdown still read them.
pub(crate) fn of_daemons<K: Resource<DynamicType = ()>>() -> Source {
    Source { labels: Some(DAEMON_SELECTOR.into()), outlives_watch: true, ..Source::of::<K>() }
}

/// The caches. Shared by all roles of a process.
pub struct Caches {
    /// What the client authorities of daemons are derived from.
    pub seeds: super::seeds::Seeds,
    clock: Clock,
    namespace: String,
    writer: Mutex<Writer<BuildProject>>,
    projects: reflector::Store<BuildProject>,
    sets: Cache<CachedSet>,
    services: Cache<CachedService>,
    pods: Cache<CachedPod>,
    budgets: Cache<Cached>,
    claims: Cache<CachedClaim>,
    /// How long a pod may wait where no node can ever take it.
    unschedulable: Duration,
    /// How long a volume may take to be made, attached or mounted.
    volume_wait: Duration,
    /// How long after its last build a daemon's memory is judged.
    pub(super) memory_settle: Duration,
    snapshots: Mutex<Result<snapshots::ByKey, snapshots::Unknown>>,
    hints: Mutex<HashMap<String, EventHints>>,
    /// The last fault of each daemon, and when it was first seen.
    faults: Mutex<HashMap<String, (FaultId, Instant)>>,
    waiters: Mutex<HashMap<String, Weak<Notify>>>,
    triggers: Mutex<Option<mpsc::UnboundedSender<String>>>,
    /// The version up to which the watch has shown every deletion of a project since the last list.
    last_deletion: AtomicU64,
    /// How many lists of projects have been completed.
    lists: AtomicU64,
    filled: watch::Sender<bool>,
    /// The user's configuration for all daemons, and the error in its newest version, if any.
    base: Mutex<(Base, Option<BaseError>)>,
    certificates: watch::Sender<Option<Certificates>>,
}

impl Caches {
    fn new(settings: &Settings) -> Self {
        let writer = Writer::<BuildProject>::default();
        Self {
            namespace: settings.namespace.clone(),
            unschedulable: settings.unschedulable,
            volume_wait: settings.volume_wait,
            memory_settle: settings.memory_settle,
            clock: settings.clock.clone(),
            seeds: super::seeds::Seeds::default(),
            snapshots: Mutex::new(Err(snapshots::Unknown::Unread)),
            hints: Mutex::default(),
            faults: Mutex::default(),
            projects: writer.as_reader(),
            writer: Mutex::new(writer),
            sets: Cache::new(Source { page_size: SHORT_PAGE, ..of_daemons::<StatefulSet>() }),
            services: Cache::new(of_daemons::<Service>()),
            pods: Cache::new(Source { page_size: SHORT_PAGE, ..of_daemons::<Pod>() }),
            budgets: Cache::new(of_daemons::<PodDisruptionBudget>()),
            // The claim of an adopted cache may lack our labels.
            claims: Cache::new(Source { labels: None, ..of_daemons::<PersistentVolumeClaim>() }),
            waiters: Mutex::default(),
            triggers: Mutex::default(),
            last_deletion: AtomicU64::new(0),
            lists: AtomicU64::new(0),
            filled: watch::Sender::new(false),
            base: Mutex::default(),
            certificates: watch::Sender::default(),
        }
    }

    /// Starts the watches; they end with `shutdown`.
    pub fn start(client: &Client, settings: &Settings, config_map: &str, shutdown: &CancellationToken) -> Arc<Self> {
        let view = Arc::new(Self::new(settings));
        let spawn = |task: BoxFuture<'static, ()>| drop(tokio::spawn(shutdown.clone().run_until_cancelled_owned(task)));
        let (has_base, has_daemons) = (CancellationToken::new(), CancellationToken::new());
        spawn(view.clone().follow_base(client.clone(), config_map.to_owned(), has_base.clone()).boxed());
        spawn(view.clone().fill(has_base, has_daemons.clone()).boxed());
        spawn(view.clone().follow_projects(client.clone()).boxed());
        spawn(view.clone().follow_daemons(client.clone(), has_daemons).boxed());
        spawn(view.clone().follow_events(client.clone()).boxed());
        if !settings.snapshots.class.is_empty() {
            spawn(view.clone().follow_snapshots(client.clone()).boxed());
        }
        view
    }

    /// Returns when every cache has been filled once.
    pub async fn synced(&self) {
        // The sender lives as long as this value, so that waiting cannot fail.
        let _ = self.filled.subscribe().wait_for(|filled| *filled).await;
    }

    /// Whether every cache has been filled once.
    pub fn is_synced(&self) -> bool {
        *self.filled.borrow()
    }

    /// The store of projects wakes only one waiter, so this task is the only one that waits on it.
    async fn fill(self: Arc<Self>, has_base: CancellationToken, has_daemons: CancellationToken) {
        let _ = tokio::join!(has_base.cancelled(), self.projects.wait_until_ready(), has_daemons.cancelled());
        self.filled.send_replace(true);
    }

    /// The newest known copy of a project.
    pub fn project(&self, key: &str) -> Option<Arc<BuildProject>> {
        self.projects.get(&ObjectRef::new(key).within(&self.namespace))
    }

    /// All projects.
    pub fn projects(&self) -> reflector::Store<BuildProject> {
        self.projects.clone()
    }

    /// The daemon's StatefulSet, if it is this project's.
    pub fn stateful_set(&self, key: &ProjectKey, project: &ObjectMeta) -> Option<Arc<CachedSet>> {
        self.own(&self.sets, key, project)
    }

    /// The daemon's Service, if it is this project's.
    pub fn service(&self, key: &ProjectKey, project: &ObjectMeta) -> Option<Arc<CachedService>> {
        self.own(&self.services, key, project)
    }

    /// The daemon's pod.
    pub fn pod(&self, key: &ProjectKey) -> Option<Arc<CachedPod>> {
        self.pods.get(&self.namespace, &format!("{}-0", key.daemon()))
    }

    /// The claim of the daemon's cache.
    pub fn claim(&self, key: &ProjectKey) -> Option<Arc<CachedClaim>> {
        self.claims.get(&self.namespace, &key.cache_claim())
    }

    /// All claims of the namespace.
    pub fn claims(&self) -> Vec<Arc<CachedClaim>> {
        self.claims.all()
    }

    /// What the volume of the daemon's cache has, in bytes; what was asked for while it is being made.
    pub fn capacity(&self, key: &ProjectKey) -> Option<u64> {
        room::capacity(&*self.claim(key)?)
    }

    /// The pods of all daemons.
    pub fn pods(&self) -> Vec<Arc<CachedPod>> {
        self.pods.all()
    }

    /// The daemon's disruption budget, if it is this project's.
    pub fn budget(&self, key: &ProjectKey, project: &ObjectMeta) -> Option<Arc<Cached>> {
        self.own(&self.budgets, key, project)
    }

    /// The daemon's object in a cache. That of an earlier project of the same name is ignored: it is deleted with it.
    fn own<T>(&self, cache: &Cache<T>, key: &ProjectKey, project: &ObjectMeta) -> Option<Arc<T>>
    where
        T: AsRef<Metadata> + Send + Sync + 'static,
    {
        let object = cache.get(&self.namespace, &key.daemon());
        object.filter(|object| !owned_by_other_uid(T::as_ref(object), project.uid.as_deref()))
    }

    /// Awaits a request for a project, and stores the copy that it returns unless a newer one is known.
    ///
    /// # Errors
    /// That of the request.
    pub(crate) async fn learn<T>(&self, request: impl Future<Output = kube::Result<T>>) -> kube::Result<T>
    where
        T: Clone + Into<Option<BuildProject>>,
    {
        let lists = self.lists.load(Ordering::Relaxed);
        let answer = request.await?;
        if let Some(project) = answer.clone().into() {
            self.publish(project, lists);
        }
        Ok(answer)
    }

    /// `lists` is how many were complete when the request began.
    fn publish(&self, mut project: BuildProject, lists: u64) {
        project.metadata.managed_fields = None;
        let name = project.name_any();
        {
            let mut writer = lock(&self.writer);
            // The watch has shown every copy older than that deletion. If the project is unknown all
            // the same, it is gone, and no event would remove it again.
            let deleted = self.last_deletion.load(Ordering::Relaxed);
            // A list in between may lack it because it was deleted. If it is new instead, the watch brings it.
            let deleted = if self.lists.load(Ordering::Relaxed) == lists { deleted } else { u64::MAX };
            if self.project(&name).map_or(deleted, |known| known.version()) >= project.version() {
                return;
            }
            writer.apply_watcher_event(&Event::Apply(project));
        }
        self.notify(&name);
    }

    /// The newest readable configuration for all daemons, and the error in a newer one, if any.
    pub fn base(&self) -> (Base, Option<BaseError>) {
        lock(&self.base).clone()
    }

    /// The certificates that a daemon gets if it starts now, if they are known.
    pub fn certificates(&self) -> Option<Certificates> {
        self.certificates.borrow().clone()
    }

    /// Takes new certificates, and has every running daemon looked at.
    pub(crate) fn set_certificates(&self, certificates: Certificates) {
        self.certificates.send_replace(Some(certificates));
        self.pods().iter().filter_map(|pod| pod.metadata.labels.project_key.as_ref()).for_each(|key| self.notify(key));
    }

    /// Wakes the tasks that wait for changes to a key.
    pub(crate) fn nudge(&self, key: &str) {
        self.notify(key);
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

    /// Sends the key of everything that changes, from now until the receiver is
    /// dropped. Also returns the keys that are known now: nothing is sent for those until they change.
    pub fn changes(&self) -> (mpsc::UnboundedReceiver<String>, Vec<String>) {
        let (sender, receiver) = mpsc::unbounded_channel();
        *lock(&self.triggers) = Some(sender);
        (receiver, self.keys())
    }

    /// Reads what one pass of the controller decides on.
    pub fn observe<'a>(&self, valid: &Valid<'a>) -> pass::Observed<'a> {
        let (key, owner) = (&valid.key, &valid.project.metadata);
        pass::Observed {
            project: valid.project,
            set: self.stateful_set(key, owner),
            service: self.service(key, owner),
            capacity: self.capacity(key),
        }
    }

    /// What the caches hold of a daemon, and what follows from that; `None` without its project.
    fn availability(&self, key: &ProjectKey) -> Option<(availability::Observed, Step)> {
        let project = self.project(key.as_str())?;
        let hints = self.hints().get(key.as_str()).cloned().unwrap_or_default();
        let observed = availability::Observed {
            set: self.stateful_set(key, &project.metadata),
            pod: self.pod(key),
            claim: self.claim(key),
            service: self.service(key, &project.metadata),
            hints,
            project,
        };
        let step = availability::decide(&observed, self.unschedulable, self.volume_wait, self.clock.now());
        Some((observed, step))
    }

    /// Whether the daemon serves through the gateway, though the kubelet has not reported it yet.
    pub(super) fn is_announced(&self, key: &ProjectKey) -> bool {
        self.availability(key).is_some_and(|(observed, step)| availability::is_announced(&observed, &step))
    }

    /// Whether a build can be sent to the daemon now.
    pub fn daemon(&self, key: &ProjectKey) -> DaemonState {
        let Some((_, step)) = self.availability(key) else {
            return DaemonState::Starting("waiting for the project".to_owned());
        };
        match step {
            Step::Wait(why) => DaemonState::Starting(why.to_owned()),
            Step::NoteFault(id, fault) => first_seen(&mut self.faults(), key.as_str(), id, fault, Instant::now()),
            Step::ClearFault(state) => {
                self.faults().remove(key.as_str());
                state
            }
        }
    }

    fn faults(&self) -> MutexGuard<'_, HashMap<String, (FaultId, Instant)>> {
        lock(&self.faults)
    }

    /// Forgets what was seen of a project that is gone.
    fn forget(&self, key: &str) {
        self.faults().remove(key);
        self.hints().remove(key);
    }

    /// Checks whether a known fault persists. Otherwise a fault that clears and returns before the
    /// next check would count as continuous.
    fn look_again(&self, key: &str) {
        if self.faults().contains_key(key)
            && let Ok(key) = key.parse::<ProjectKey>()
        {
            self.daemon(&key);
        }
    }

    fn hints(&self) -> MutexGuard<'_, HashMap<String, EventHints>> {
        lock(&self.hints)
    }

    /// The keys of all projects. They are sorted because the store's order differs in every run.
    fn keys(&self) -> Vec<String> {
        let mut keys: Vec<_> = self.projects.state().iter().map(|project| project.name_any()).collect();
        keys.sort_unstable();
        keys
    }

    fn notify(&self, key: &str) {
        self.look_again(key);
        {
            let mut waiters = lock(&self.waiters);
            match waiters.get(key).map(Weak::upgrade) {
                Some(Some(notify)) => notify.notify_waiters(),
                Some(None) => drop(waiters.remove(key)),
                None => {}
            }
        }
        let mut triggers = lock(&self.triggers);
        if triggers.as_ref().is_some_and(|sender| sender.send(key.to_owned()).is_err()) {
            *triggers = None;
        }
    }
}

/// Judges a fault by when it was first seen; another fault begins anew.
fn first_seen(
    faults: &mut HashMap<String, (FaultId, Instant)>,
    key: &str,
    id: FaultId,
    fault: DaemonFault,
    now: Instant,
) -> DaemonState {
    let known = faults.entry(key.to_owned()).or_insert_with(|| (id.clone(), now));
    if known.0 != id {
        *known = (id, now);
    }
    fault.judge(now.saturating_duration_since(known.1))
}

#[cfg(test)]
pub(crate) mod ready_tests;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fault_is_as_old_as_its_first_sight_in_this_life() {
        let fault = |reason| DaemonFault {
            reason,
            message: String::new(),
            tolerate_for: Some(Duration::from_secs(5)),
            heard: None,
        };
        let (mut faults, begun) = (HashMap::new(), Instant::now());
        let mut left = |reason, epoch, pod: &str, seconds| match first_seen(
            &mut faults,
            "p1",
            (reason, epoch, Some(pod.to_owned())),
            fault(reason),
            begun + Duration::from_secs(seconds),
        ) {
            DaemonState::Troubled(_, left) => left.map(|left| left.as_secs()),
            _ => None,
        };
        assert_eq!(left("A", 1, "x", 0), Some(5));
        assert_eq!(left("A", 1, "x", 3), Some(2));
        assert_eq!(left("B", 1, "x", 4), Some(5), "another fault");
        assert_eq!(left("B", 1, "x", 9), None, "failed");
        assert_eq!(left("B", 1, "y", 10), Some(5), "of another pod");
        assert_eq!(left("B", 3, "y", 90), Some(5), "after it was at zero");
    }
}
