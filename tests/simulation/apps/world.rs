//! What everything in one history shares, and its clock.

use std::collections::BTreeMap;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use bko_apps_core::api::{App, AppStatus, Build};
use bko_apps_core::config::Config;
use bko_apps_core::reconcile::Settings;
use bko_apps_core::{edge, project};
use bko_apps_data_core::names::BACKUP_NAMESPACE;
use bko_simulation::{Event, Kind, Model, Story, leap, pick, text, wall};
use serde_json::Value;
use tokio::sync::Notify;

use crate::apps::check::Ledger;
use crate::apps::cluster::deadline;
use crate::apps::data::Data;
use crate::apps::edge::{Edge, Endpoints};
use crate::apps::forge::Forge;
use crate::apps::kubelet::Pod;
use crate::apps::objects::Objects;
use crate::apps::registry::Registry;
use crate::apps::server::Servers;

/// The wall clock, by which the cluster and the stories go, runs so much faster than the controller's timers. So
/// those are always late. They are what a history costs: a rollout is polled every second.
pub(crate) const HASTE: i64 = 8;

/// The wall clock, in seconds.
pub(crate) fn second() -> i64 {
    wall(0).as_second()
}

#[derive(Default)]
pub(crate) struct Project {
    pub(crate) name: &'static str,
    pub(crate) objects: Objects,
    pub(crate) pods: Vec<Pod>,
    /// Those of `web`, behind the edge.
    pub(crate) endpoints: Endpoints,
    pub(crate) ledger: Ledger,
    /// Whether its quota refuses every new pod.
    pub(crate) is_full: bool,
    /// When Kubernetes' controllers look at what has changed.
    pub(crate) stirred: Option<i64>,
    /// By server, the App that it has read last, and whether it has written its status since.
    pub(crate) readers: BTreeMap<String, (Arc<Value>, bool)>,
}

impl Project {
    pub(crate) fn app(&self) -> &App {
        self.objects.all(Kind::App).next().unwrap()
    }

    pub(crate) fn status(&self) -> AppStatus {
        self.app().status.clone().unwrap_or_default()
    }

    pub(crate) fn builds(&self) -> impl Iterator<Item = &Build> {
        self.objects.all(Kind::Build)
    }

    pub(crate) fn stir(&mut self) {
        self.stirred.get_or_insert_with(|| second() + pick(&[0, 0, 1, 3]));
    }

    fn is_due(&self, now: i64) -> bool {
        let deadlines = self.objects.list(Kind::Job).filter_map(|job| deadline(job));
        self.pods.iter().filter_map(|pod| pod.due).chain(deadlines).chain(self.stirred).any(|due| due <= now)
    }
}

#[derive(Clone)]
pub(crate) struct World(Arc<Mutex<State>>);

#[derive(Default)]
pub(crate) struct State {
    pub(crate) model: Model,
    pub(crate) settings: Arc<Settings>,
    pub(crate) projects: Vec<Project>,
    pub(crate) registry: Registry,
    pub(crate) data: Data,
    pub(crate) edge: Edge,
    pub(crate) forge: Forge,
    pub(crate) servers: Servers,
    /// When an object last changed, or a server tried to change one.
    pub(crate) last_write: i64,
    counter: u64,
    /// Wakes with each change, and each second.
    moved: Arc<Notify>,
}

impl World {
    /// Tells a story in a new world.
    pub(crate) async fn tell(story: Story<Self>) {
        // So little is kept, and so few build at once, that short histories reach both limits.
        let config = Config {
            image: "example.com/bko:1".into(),
            buildctl_image: "example.com/buildctl:1".into(),
            farm_url: "http://farm.example.com".into(),
            max_builds: 1,
            standby_seconds: 0,
            keep: 3,
            ..Config::default()
        };
        let settings = Settings { config, key: vec![7; 32], authority: "authority".into(), external_credentials: None };
        let state = State { model: Model::with_namespaces(), settings: settings.into(), ..State::default() };
        let world = Self(Arc::new(Mutex::new(state)));
        tokio::spawn(world.clone().run_clock());
        story(&world).await;
    }

    async fn run_clock(self) {
        loop {
            tokio::time::sleep(Duration::from_secs(1) / HASTE as u32).await;
            leap(1000 - 1000 / HASTE);
            let (mut state, now) = (self.state(), second());
            for at in 0..state.projects.len() {
                if state.projects[at].is_due(now) {
                    state.projects[at].stirred = None;
                    state.run_cluster(at);
                }
            }
            state.run_data();
            state.run_edge();
            state.run_webhooks();
            state.moved.notify_waiters();
        }
    }

    /// A history has one thread, so to wait for this lock would be to wait for ever.
    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.0.try_lock().unwrap()
    }

    pub(crate) fn configure(&self, change: impl FnOnce(&mut Config)) {
        change(&mut Arc::make_mut(&mut self.state().settings).config);
    }

    /// Waits until a condition holds, for at most so many seconds. Returns whether it does.
    pub(crate) async fn within(&self, seconds: i64, mut holds: impl FnMut(&State) -> bool) -> bool {
        let (limit, moved) = (second() + seconds, Arc::clone(&self.state().moved));
        loop {
            let mut next = pin!(moved.notified());
            next.as_mut().enable();
            let is_reached = holds(&self.state());
            if is_reached || second() >= limit {
                return is_reached;
            }
            next.await;
        }
    }

    pub(crate) async fn wait(&self, seconds: i64) {
        self.within(seconds, |_| false).await;
    }
}

impl State {
    /// A number that was never used.
    pub(crate) fn fresh(&mut self) -> u64 {
        self.counter += 1;
        self.counter
    }

    /// The place of the project with this name. It has one before and after it exists.
    pub(crate) fn add_project(&mut self, name: &'static str) -> usize {
        self.find_project(&project::namespace(name)).unwrap_or_else(|| {
            self.projects.push(Project { name, ..Project::default() });
            self.projects.len() - 1
        })
    }

    pub(crate) fn find_project(&self, namespace: &str) -> Option<usize> {
        self.projects.iter().position(|project| project::namespace(project.name) == namespace)
    }

    pub(crate) fn project_in(&self, namespace: &str) -> usize {
        self.find_project(namespace).unwrap()
    }

    /// The projects that have their App, and stay.
    pub(crate) fn alive(&self) -> Vec<usize> {
        (0..self.projects.len()).filter(|at| self.projects[*at].is_alive()).collect()
    }

    /// Checks a change of the model, and tells the cluster.
    pub(crate) fn changed(&mut self, event: &Event) {
        let field = if event.id.0 == Kind::Namespace { "/metadata/name" } else { "/metadata/namespace" };
        match text(&event.object.value, field) {
            edge::NAMESPACE => self.edge_changed(event),
            BACKUP_NAMESPACE => self.backups_changed(event),
            namespace => self.project_changed(self.project_in(namespace), event),
        }
        self.last_write = second();
        self.moved.notify_waiters();
    }

    fn project_changed(&mut self, at: usize, event: &Event) {
        let [old, new] = self.projects[at].objects.follow(event);
        if self.projects[at].namespace().is_none() {
            self.projects[at] = Project { name: self.projects[at].name, ..Project::default() };
        }
        self.check_previews(at, new.as_deref().filter(|_| old.is_none()), new.as_deref());
        if self.projects[at].is_alive() {
            self.check_change(at, event.id.0, old.as_deref(), new.as_deref());
            self.projects[at].check_addons(old.as_deref().filter(|_| new.is_none()));
            self.check_data(at, old.as_deref(), new.as_deref());
            self.check_images(at);
            self.check_sleep(at);
        }
        self.projects[at].stir();
    }
}
