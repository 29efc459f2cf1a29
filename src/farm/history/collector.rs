//! The collector: it carries projects, routes and builds into the store, in a cluster and on one host.
//!
//! In: every version of every project, and the feeds of the daemons that run. Out: answers to questions. IO: the store
//! and those feeds. Beyond erasing a log it changes nothing in the farm, and what the farm calls here never waits.

mod ledger;
mod metrics;
mod pull;
mod routes;
#[cfg(test)]
mod tests;

use std::collections::{HashMap, HashSet};
use std::panic::AssertUnwindSafe;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bko_api_core::problem::{Problem, Reason};
use bko_farm_core::api::BuildProject;
use bko_farm_core::settings::Settings;
use bko_farm_history_core::answer::StoreState;
use bko_farm_history_core::bounds::Bounds;
use bko_farm_history_core::feed::Feed;
use bko_farm_history_core::mirror::Route;
use bko_farm_history_core::question::Question;
use bko_runtime::lock;
use bko_runtime::reason::Told;
use futures::FutureExt as _;
use prometheus_client::registry::Registry;
use serde::de::DeserializeOwned;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::sleep;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

use crate::store::{self, Store};
use ledger::Ledger;
pub use metrics::Metrics;

/// Daemons that are pulled at once. Forks have turns of their own, since their steps may answer, and slowly.
const TRUSTED: usize = 12;
const FORKS: usize = 4;

/// The least pause between two writes of what has changed.
const WRITE: Duration = Duration::from_millis(100);

/// The store compares all projects at each write, so the pause grows by this much for each.
const PER_PROJECT: Duration = Duration::from_micros(400);

const MAINTAIN: Duration = Duration::from_secs(60);

/// When a store is tried again that has failed.
const AGAIN: Duration = Duration::from_secs(10);

/// What differs between farms.
pub struct Config {
    /// Where the store is.
    pub folder: PathBuf,
    /// What it keeps.
    pub bounds: Bounds,
    /// The farm's settings, with its clock.
    pub settings: Arc<Settings>,
    /// While this is false nothing is added, since builds need the disk. They wait in their spools.
    pub has_room: Box<dyn Fn() -> bool + Send + Sync>,
}

/// The collector of one farm.
pub struct Collector {
    config: Config,
    metrics: Metrics,
    /// Or why there is none.
    store: watch::Sender<Result<Store, Problem>>,
    ledger: Mutex<Ledger>,
    /// Held while the ledger is written, so that an older state cannot overtake a newer one.
    writing: tokio::sync::Mutex<()>,
    changed: Notify,
    daemons: Mutex<HashMap<String, Followed>>,
    pulls: TaskTracker,
    trusted: Semaphore,
    forks: Semaphore,
}

/// A daemon that runs. Dropping this has it pulled a last time.
struct Followed {
    feed: Arc<dyn Feed>,
    routed: Arc<Notify>,
    erasures: Arc<pull::Erasures>,
    _gone: DropGuard,
}

impl Collector {
    /// One that knows nothing yet.
    pub fn new(config: Config, registry: &mut Registry) -> Arc<Self> {
        let starting = Problem::new(Reason::Unavailable, "the build history is starting").hint("try again shortly");
        Arc::new(Self {
            config,
            metrics: Metrics::register(registry),
            store: watch::Sender::new(Err(starting)),
            ledger: Mutex::default(),
            writing: tokio::sync::Mutex::default(),
            changed: Notify::new(),
            daemons: Mutex::default(),
            pulls: TaskTracker::new(),
            trusted: Semaphore::new(TRUSTED),
            forks: Semaphore::new(FORKS),
        })
    }

    /// Takes the next version of a project. A short route is in one version alone, so none may be left out.
    pub fn project(&self, project: &BuildProject) {
        let has_new_routes = lock(&self.ledger).see(project, &self.config.settings);
        self.changed.notify_one();
        if let Some(daemon) = lock(&self.daemons).get(&project.spec.key).filter(|_| has_new_routes) {
            daemon.routed.notify_one();
        }
    }

    /// Notes that a project is gone. Its builds stay.
    pub fn removed(&self, key: &str) {
        lock(&self.ledger).remove(key, self.config.settings.clock.now());
        self.changed.notify_one();
    }

    /// Takes all projects that there are.
    pub fn projects<'a>(&self, all: impl Iterator<Item = &'a BuildProject>) {
        let mut gone = lock(&self.ledger).keys();
        for project in all {
            gone.remove(&project.spec.key);
            self.project(project);
        }
        gone.iter().for_each(|key| self.removed(key));
    }

    /// Takes the feeds of all daemons that run, by project key. Another feed under a key is another daemon.
    pub fn daemons(self: &Arc<Self>, all: Vec<(String, Arc<dyn Feed>)>) {
        let mut daemons = lock(&self.daemons);
        let mut before = std::mem::take(&mut *daemons);
        for (key, feed) in all {
            let same = before.remove(&key).filter(|known| Arc::ptr_eq(&known.feed, &feed));
            let followed = same.unwrap_or_else(|| {
                let (routed, gone) = (Arc::new(Notify::new()), CancellationToken::new());
                let erasures = Arc::<pull::Erasures>::default();
                self.pulls.spawn(pull::follow(
                    self.clone(),
                    key.clone(),
                    feed.clone(),
                    routed.clone(),
                    erasures.clone(),
                    gone.clone(),
                ));
                Followed { feed, routed, erasures, _gone: gone.drop_guard() }
            });
            daemons.insert(key, followed);
        }
        self.metrics.daemons.set(daemons.len().try_into().unwrap_or(i64::MAX));
    }

    /// Opens the store and keeps it, until this is dropped. All projects and daemons must be known by then.
    pub async fn run(self: Arc<Self>) {
        let work = async {
            let store = self.open().await;
            tokio::join!(self.keep_writing(&store), self.keep_maintaining(&store));
        };
        // That ends only by a panic, and a history that ages must not pass for the present.
        let _ = AssertUnwindSafe(work).catch_unwind().await;
        let ended = Problem::new(Reason::Unavailable, "the build history stopped because of an internal error");
        self.set_store(Err(
            ended.hint("builds are not affected; restart the history's process, and report the panic in its log")
        ));
    }

    /// Takes the last builds of a farm whose daemons have all stopped, and writes what is in memory.
    pub async fn end(self: &Arc<Self>) {
        self.daemons(Vec::new());
        self.pulls.close();
        self.pulls.wait().await;
        let Ok(store) = self.store.borrow().clone() else { return };
        let written = async { self.write(&store).await.and(store.maintain().await) };
        self.count(written.await, &mut Told::default());
    }

    /// The store's answer.
    ///
    /// # Errors
    /// `Invalid` for a wrong question, `Refused` for the erasure of a log that goes on, and else `Unavailable`.
    pub async fn ask<T: DeserializeOwned>(&self, question: Question) -> Result<T, Problem> {
        let store = self.store.borrow().clone()?;
        let erases = matches!(question, Question::Erase(_));
        let answer = store.ask(question).await.map_err(|error| error.problem())?;
        if erases
            && let Ok(key) = bko_base::json::from_slice::<String>(&answer)
            && let Some(daemon) = lock(&self.daemons).get(&key)
        {
            lock(&daemon.erasures).retain(|_, tries| tries.is_none());
            daemon.routed.notify_one();
        }
        bko_base::json::from_slice(&answer).map_err(|error| store::Error::from(error).problem())
    }

    pub(crate) fn folder(&self) -> &Path {
        &self.config.folder
    }

    /// Takes the history of a backup, and tells it of the projects that there are.
    pub(crate) async fn replace(&self, copy: PathBuf) -> Result<(), store::Error> {
        let store = self.store.borrow().clone().map_err(|problem| store::Error::Failed(problem.error))?;
        store.replace(copy).await?;
        lock(&self.ledger).touch();
        self.changed.notify_one();
        Ok(())
    }

    fn set_store(&self, store: Result<Store, Problem>) {
        self.metrics.store_open.set(store.is_ok().into());
        self.store.send_modify(|known| *known = store);
    }

    async fn open(&self) -> Store {
        let (Config { folder, bounds, settings, has_room }, mut told) = (&self.config, Told::default());
        loop {
            let opened = if has_room() || folder.exists() {
                Store::open(folder, *bounds, settings.clock.clone()).await
            } else {
                Err(store::Error::Full)
            };
            self.set_store(
                opened.as_ref().cloned().map_err(|error| Problem { reason: Reason::Unavailable, ..error.problem() }),
            );
            match self.count(opened, &mut told) {
                Some(store) => return store,
                None => sleep(AGAIN).await,
            }
        }
    }

    async fn keep_writing(&self, store: &Store) {
        let mut told = Told::default();
        loop {
            if (self.config.has_room)() && self.count(self.write(store).await, &mut told).is_some() {
                let projects = lock(&self.ledger).len();
                sleep(WRITE.max(PER_PROJECT.saturating_mul(projects.try_into().unwrap_or(u32::MAX)))).await;
                self.changed.notified().await;
            } else {
                sleep(AGAIN).await;
            }
        }
    }

    /// Writes the routes and projects that have changed. What fails is kept for the next time.
    async fn write(&self, store: &Store) -> Result<(), store::Error> {
        let _turn = self.writing.lock().await;
        let (routes, projects) = lock(&self.ledger).unwritten();
        if let Some((_, projects)) = &projects {
            store.mirror(projects.clone()).await?;
        }
        if !routes.is_empty() {
            store.note_routes(routes.clone()).await?;
        }
        lock(&self.ledger).written(&routes, projects.map(|(version, _)| version));
        Ok(())
    }

    async fn keep_maintaining(&self, store: &Store) {
        let mut told = Told::default();
        loop {
            self.count(self.maintain(store).await, &mut told);
            sleep(MAINTAIN).await;
            // A corrupt store was set aside with its projects. Another takes no write from this.
            lock(&self.ledger).touch();
            self.changed.notify_one();
        }
    }

    /// Keeps the bounds, and ends what has ended while nobody looked.
    async fn maintain(&self, store: &Store) -> Result<(), store::Error> {
        store.maintain().await?;
        for (key, reference) in store.running().await? {
            let has_daemon = lock(&self.daemons).contains_key(&key);
            if !has_daemon {
                store.lose(&key, &reference).await?;
            }
        }
        let turn = self.writing.lock().await;
        let (open, released) = (store.open_routes().await?, Some(self.config.settings.clock.now()));
        let known: HashSet<String> = lock(&self.ledger).open_routes();
        let ended = open.into_iter().filter(|route| !known.contains(&route.id));
        store.note_routes(ended.map(|route| Route { released, ..route }).collect()).await?;
        drop(turn);
        if let Ok(state) = self.ask::<StoreState>(Question::State).await {
            self.metrics.store_bytes.set(state.bytes.try_into().unwrap_or(i64::MAX));
        }
        Ok(())
    }

    /// Counts a failure of the store, and logs it unless it repeats the last.
    fn count<T>(&self, done: Result<T, store::Error>, told: &mut Told) -> Option<T> {
        let failed = |error: store::Error| {
            self.metrics.store_failures.inc();
            if told.is_news(&error.to_string()) {
                tracing::warn!(%error, "the build history is not being recorded; builds are not affected");
            }
        };
        done.map_err(failed).ok()
    }
}
