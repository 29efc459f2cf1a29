//! The world of one history: its clock, its random numbers, and the choice of who takes the next step.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use bko_apps_core::api::{App, AppStatus, Build};
use bko_apps_core::config::Config;
use bko_apps_core::reconcile::{Observed, Plan, Question, Settings};
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use crate::check::Ledger;
use crate::cluster::deadline;
use crate::controller::Worker;
use crate::kubelet::Pod;
use crate::registry::Registry;
use crate::store::Store;

const START: i64 = 1_800_000_000;

pub(crate) fn time(now: i64) -> Timestamp {
    Timestamp::from_second(START + now).unwrap()
}

pub(crate) fn seconds(time: &Time) -> i64 {
    time.0.as_second() - START
}

/// The decisions under test.
#[derive(Clone, Copy)]
pub(crate) struct Code {
    pub(crate) plan: fn(&Observed, &Settings, Timestamp) -> Result<Plan, Box<Question>>,
    pub(crate) admitted: fn(Vec<&Build>, usize) -> BTreeSet<String>,
}

/// In percent: of writes, and of reads of a cache.
#[derive(Clone, Copy, Default)]
pub(crate) struct Faults {
    pub(crate) crash: u8,
    pub(crate) lost: u8,
    pub(crate) pause: u8,
    pub(crate) stale: u8,
    /// Whether no cache moves at all.
    pub(crate) is_cache_stuck: bool,
}

#[derive(Default)]
pub(crate) struct Project {
    pub(crate) name: &'static str,
    pub(crate) store: Store,
    pub(crate) pods: Vec<Pod>,
    pub(crate) ledger: Ledger,
    /// Whether its quota refuses every new pod.
    pub(crate) is_full: bool,
    /// When Kubernetes' controllers look at what has changed.
    pub(crate) stirred: Option<i64>,
}

impl Project {
    pub(crate) fn app(&self) -> &App {
        self.store.all("App").next().unwrap()
    }

    pub(crate) fn status(&self) -> AppStatus {
        self.app().status.clone().unwrap_or_default()
    }

    fn due(&self) -> Option<i64> {
        let deadlines = self.store.list("Job").filter_map(|job| deadline(job));
        self.pods.iter().filter_map(|pod| pod.due).chain(deadlines).chain(self.stirred).min()
    }
}

pub(crate) struct World {
    pub(crate) rng: fastrand::Rng,
    /// In seconds.
    pub(crate) now: i64,
    pub(crate) code: Code,
    pub(crate) settings: Settings,
    pub(crate) faults: Faults,
    /// The first write whose title begins so freezes its controller, until [`World::thaw`].
    pub(crate) trap: Option<&'static str>,
    pub(crate) projects: Vec<Project>,
    pub(crate) workers: Vec<Worker>,
    pub(crate) registry: Registry,
    pub(crate) plans: u64,
    pub(crate) writes: u64,
    pub(crate) reached: BTreeSet<String>,
    pub(crate) violation: Option<String>,
    history: DefaultHasher,
    is_printed: bool,
    counter: u64,
    /// By project, when its cluster has something to do.
    dues: Vec<Option<i64>>,
}

impl World {
    pub(crate) fn new(seed: u64, code: Code, is_printed: bool) -> Self {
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
        Self {
            rng: fastrand::Rng::with_seed(seed),
            now: 0,
            code,
            settings: Settings { config, key: vec![7; 32], authority: "authority".into(), external_credentials: None },
            faults: Faults::default(),
            trap: None,
            projects: Vec::new(),
            workers: Vec::new(),
            registry: Registry::default(),
            plans: 0,
            writes: 0,
            reached: BTreeSet::new(),
            violation: None,
            history: DefaultHasher::new(),
            is_printed,
            counter: 0,
            dues: Vec::new(),
        }
    }

    /// A number that was never used.
    pub(crate) fn fresh(&mut self) -> u64 {
        self.counter += 1;
        self.counter
    }

    /// When somebody hears of what happens now.
    pub(crate) fn soon(&mut self) -> i64 {
        self.now + [0, 0, 1, 3][self.rng.usize(..4)]
    }

    pub(crate) fn note(&mut self, at: usize, line: impl FnOnce() -> String) {
        let line = line();
        (self.now, at, &line).hash(&mut self.history);
        if self.is_printed {
            println!("{:>6} {:<5} {line}", self.now, self.projects[at].name);
        }
    }

    /// A hash of all that has happened.
    pub(crate) fn history(&self) -> u64 {
        self.history.finish()
    }

    pub(crate) fn reach(&mut self, state: &str) {
        if !self.reached.contains(state) {
            self.reached.insert(state.into());
        }
    }

    /// The first violation ends a history.
    pub(crate) fn violate(&mut self, at: usize, what: String) {
        if self.violation.is_none() {
            self.note(at, || format!("VIOLATION: {what}"));
            self.violation = Some(format!("{what} ({} at {} s)", self.projects[at].name, self.now));
        }
    }

    /// After anybody's step in a project: checks what has changed, and tells those who watch.
    pub(crate) fn publish(&mut self, at: usize) {
        let changes = std::mem::take(&mut self.projects[at].store.changes);
        if !changes.is_empty() {
            changes.iter().for_each(|change| self.check_change(at, change));
            self.check_images(at);
            let frees_a_turn = changes.iter().flat_map(|change| &change.old).any(|old| old.value["kind"] == "Build");
            for index in 0..self.workers.len() {
                let (soon, worker) = (self.soon(), &mut self.workers[index]);
                let waits = || {
                    self.projects[worker.project].store.all::<Build>("Build").any(|build| !build.phase().has_ended())
                };
                if worker.project == at || frees_a_turn && waits() {
                    worker.wake(soon);
                }
            }
            self.stir(at);
        }
        self.dues.resize(self.projects.len(), None);
        self.dues[at] = self.projects[at].due();
    }

    pub(crate) fn stir(&mut self, at: usize) {
        let soon = self.soon();
        self.projects[at].stirred.get_or_insert(soon);
    }

    /// One step of somebody who is due, or of the clock up to `limit`. Returns whether there was one.
    fn step(&mut self, limit: i64) -> bool {
        let dues = || self.workers.iter().map(|worker| worker.due).chain(self.dues.iter().copied());
        let ready: Vec<usize> = dues()
            .enumerate()
            .filter(|(_, due)| due.is_some_and(|due| due <= self.now))
            .map(|(index, _)| index)
            .collect();
        if ready.is_empty() {
            let next = dues().flatten().min().unwrap_or(i64::MAX);
            self.now = next.min(limit).max(self.now);
            return next <= limit;
        }
        // Steps take time too, so the cluster moves in the middle of a pass.
        self.now += i64::from(self.rng.u8(..) < 6);
        let index = ready[self.rng.usize(..ready.len())];
        let at = match index.checked_sub(self.workers.len()) {
            Some(at) => {
                self.projects[at].stirred = None;
                self.run_cluster(at);
                at
            }
            None => {
                let at = self.workers[index].project;
                self.run_worker(index);
                at
            }
        };
        self.publish(at);
        true
    }

    /// Runs until a condition holds, for at most so many seconds. Returns whether it does.
    pub(crate) fn until(&mut self, seconds: i64, mut holds: impl FnMut(&Self) -> bool) -> bool {
        let (limit, plans) = (self.now + seconds, self.plans + 1500);
        while self.violation.is_none() && !holds(self) {
            if self.now > limit || self.plans > plans || !self.step(limit) {
                return false;
            }
        }
        true
    }

    pub(crate) fn wait(&mut self, seconds: i64) {
        self.until(seconds, |_| false);
    }

    /// Lets every frozen controller go on, and waits for the end of its pass.
    pub(crate) fn thaw(&mut self) {
        if let Some(trap) = self.trap.take() {
            self.violate(0, format!("the plot is out of date: nobody wanted to {trap}"));
        }
        self.workers.iter_mut().filter(|worker| worker.is_deposed).for_each(|worker| worker.due = Some(0));
        self.until(600, |world| !world.workers.iter().any(|worker| worker.is_deposed));
    }
}
