//! The shell of `plan`, one request a step: it reads, answers questions, writes, and is hit by faults in between.

use std::collections::{BTreeMap, VecDeque};

use bko_apps_core::api::{Build, label};
use bko_apps_core::job;
use bko_apps_core::reconcile::{KINDS, Observed, Question, Write};
use serde_json::Value;

use crate::kubelet::Pod;
use crate::store::{List, Object, Refusal, text};
use crate::world::{World, time};

/// No timer is kept better, in seconds. Passes are what takes the time here.
const LATE: std::ops::Range<i64> = 10..40;

/// What every container prints before it crashes.
pub(crate) const LAST_WORDS: &str = "fatal: no database\n";

/// The part of a controller that serves one project.
#[derive(Default)]
pub(crate) struct Worker {
    pub(crate) controller: usize,
    pub(crate) project: usize,
    /// When it takes its next step, if it has one.
    pub(crate) due: Option<i64>,
    /// It has lost its Lease without knowing, and ends with its pass.
    pub(crate) is_deposed: bool,
    pass: Option<Pass>,
    /// Whether a watch has told of a change since the pass began.
    is_dirty: bool,
    /// What it is likely to ask about pods.
    asked: Vec<Question>,
    /// By kind, the state that its cache has reached.
    cache: BTreeMap<&'static str, usize>,
}

#[derive(Default)]
struct Pass {
    observed: Observed,
    /// The lists that are still to be read.
    lists: Vec<&'static str>,
    writes: Option<VecDeque<Write>>,
    again: Option<i64>,
    /// Whether it has written, and `observed` has taken all of that in.
    has_absorbed: Option<bool>,
    asked: Vec<Question>,
}

impl Worker {
    pub(crate) fn new(controller: usize, project: usize) -> Self {
        Self { controller, project, due: Some(0), ..Self::default() }
    }

    /// A watch tells of a change.
    pub(crate) fn wake(&mut self, at: i64) {
        self.is_dirty = true;
        if self.pass.is_none() {
            self.due = Some(self.due.map_or(at, |due| due.min(at)));
        }
    }

    /// Whether it has nothing to do but for a timer.
    pub(crate) fn is_idle(&self) -> bool {
        self.pass.is_none() && !self.is_dirty
    }
}

/// A write's verb and object.
pub(crate) fn parts(write: &Write) -> (&'static str, &Value) {
    match write {
        Write::Create(value) => ("create", value),
        Write::Update(value) => ("update", value),
        Write::Status(value) => ("status", value),
        Write::Delete(value) => ("delete", value),
        Write::Event(value) => ("event", value),
    }
}

/// Such as `create Release shop-v2`.
pub(crate) fn title(write: &Write) -> String {
    let (verb, value) = parts(write);
    format!("{verb} {} {}", text(value, "/kind"), text(value, "/metadata/name"))
}

fn is_ours(object: &Object) -> bool {
    object.value["metadata"]["labels"][label::MANAGED_BY] == bko_apps_core::api::MANAGER
}

impl World {
    pub(crate) fn run_worker(&mut self, index: usize) {
        let mut worker = self.workers.swap_remove(index);
        let goes_on = match worker.pass.take() {
            None => Some(self.begin(&mut worker)),
            Some(pass) if pass.writes.is_some() => self.write(&mut worker, pass),
            Some(pass) => Some(self.read(&mut worker, pass)),
        };
        worker.pass = goes_on;
        if worker.pass.is_some() || !worker.is_deposed {
            self.workers.push(worker);
        }
    }

    fn begin(&mut self, worker: &mut Worker) -> Pass {
        let app = self.projects[worker.project].app().clone();
        let mut lists = vec!["Build", "Release", "Job", "Secret"];
        self.rng.shuffle(&mut lists);
        if self.trap.is_some() {
            // The last to be read.
            lists.sort_by_key(|kind| *kind != "Secret");
        }
        worker.is_dirty = false;
        Pass {
            observed: Observed { app, architectures: vec!["amd64".into()], ..Observed::default() },
            lists,
            ..Pass::default()
        }
    }

    /// The caches are read after the lists.
    fn read_caches(&mut self, worker: &mut Worker, observed: &mut Observed) {
        for (_, kind, _) in KINDS {
            let list = self.cached(worker, kind).into_iter().flat_map(List::values);
            observed.objects.extend(list.filter(|object| is_ours(object)).map(|object| object.value.clone()));
        }
    }

    /// A cache never goes back, and tells of each change that it takes in.
    fn cached(&mut self, worker: &mut Worker, kind: &'static str) -> Option<&List> {
        let states = self.projects[worker.project].store.history.get(kind)?;
        let (last, reached) = (states.len() - 1, worker.cache.entry(kind).or_insert(states.len() - 1));
        if !self.faults.is_cache_stuck {
            *reached = if self.rng.u8(..100) < self.faults.stale { self.rng.usize(*reached..=last) } else { last };
        }
        if *reached < last {
            worker.is_dirty = true;
            self.reached.insert("a pass reads a stale cache".into());
        }
        states.get(*reached)
    }

    fn read(&mut self, worker: &mut Worker, mut pass: Pass) -> Pass {
        let (store, observed) = (&self.projects[worker.project].store, &mut pass.observed);
        match pass.lists.pop() {
            Some(kind @ "Build") => observed.builds = store.all(kind).cloned().collect(),
            Some(kind @ "Release") => observed.releases = store.all(kind).cloned().collect(),
            Some(kind @ "Secret") => observed.secrets = store.all(kind).cloned().collect(),
            Some(kind) => {
                let ours = store.list(kind).filter(|job| is_ours(job));
                observed.jobs = ours.map(|job| job.typed::<k8s_openapi::api::batch::v1::Job>().clone()).collect();
            }
            None => {
                if pass.asked.is_empty() {
                    self.read_caches(worker, observed);
                    // To answer these in advance saves many plans.
                    worker.asked.iter().for_each(|question| self.answer(worker.project, question, observed));
                }
                self.plan(worker.project, &mut pass);
                if !pass.asked.is_empty() {
                    worker.asked.clone_from(&pass.asked);
                    worker.asked.retain(|question| matches!(question, Question::Log { .. } | Question::Events));
                    worker.asked.push(Question::Pods);
                }
                return pass;
            }
        }
        if pass.lists == ["Secret"] && self.trap.take_if(|trap| *trap == "list Secret").is_some() {
            self.depose(worker, None);
        } else if self.rng.u16(..1000) < 2 * u16::from(self.faults.pause) {
            self.reach("a controller pauses between two reads");
            self.pause(worker);
        }
        pass
    }

    fn plan(&mut self, at: usize, pass: &mut Pass) {
        self.plans += 1;
        match (self.code.plan)(&pass.observed, &self.settings, time(self.now)) {
            Ok(plan) => {
                pass.again = plan.again.map(|again| again.as_secs_f64().ceil() as i64);
                pass.writes = Some(plan.writes.into());
            }
            Err(question) => {
                if pass.asked.contains(&question) {
                    self.violate(at, format!("a question is asked twice: {question:?}"));
                }
                self.answer(at, &question, &mut pass.observed);
                pass.asked.push(*question);
            }
        }
    }

    fn answer(&mut self, at: usize, question: &Question, observed: &mut Observed) {
        let answers = &mut observed.answers;
        match question {
            Question::Pods => answers.pods = Some(self.projects[at].pods.iter().map(Pod::object).collect()),
            Question::Log { pod, .. } => {
                let found = self.projects[at].pods.iter().find(|it| it.name == *pod);
                let printed = found.and_then(|pod| pod.printed.as_deref());
                let line = printed.map_or("build | a line".into(), |report| format!("{}{report}", job::REPORT));
                answers.logs.insert(pod.clone(), line + "\n");
            }
            Question::PreviousLog { pod, .. } => drop(answers.previous_logs.insert(pod.clone(), LAST_WORDS.into())),
            Question::Events => answers.events = Some(Vec::new()),
            Question::Image { reference, .. } => {
                answers.images.insert(reference.clone(), self.registry.inspect(reference));
            }
            Question::Head { .. } => unreachable!("no story has a Git source"),
            Question::Standby(until) => {
                let builds = self.projects.iter().flat_map(|project| project.store.all::<Build>("Build"));
                let (namespace, cap) = (observed.app.metadata.namespace.as_ref(), self.settings.config.max_builds);
                answers.standby = Some(bko_apps_core::queue::may_stand_by(builds, namespace.unwrap(), *until, cap));
            }
            Question::Hosts(_) => answers.taken_hosts = Some(Vec::new()),
            Question::Root => answers.root = Some(Default::default()),
            Question::Turn => {
                let builds: Vec<&Build> = self.projects.iter().flat_map(|project| project.store.all("Build")).collect();
                let admitted = (self.code.admitted)(builds, self.settings.config.max_builds);
                answers.turn = Some(admitted.contains(observed.app.metadata.namespace.as_ref().unwrap()));
                if answers.turn == Some(false) {
                    self.reach("a build waits for another project's");
                }
            }
        }
    }

    fn write(&mut self, worker: &mut Worker, mut pass: Pass) -> Option<Pass> {
        let (at, writes) = (worker.project, pass.writes.as_mut()?);
        let Some(write) = writes.front() else {
            // A real one goes on for a limited number of plans.
            if pass.has_absorbed == Some(true) && self.rng.u8(..8) > 0 {
                self.reach("a pass plans again without reading");
                let observed = Observed { objects: Vec::new(), answers: Default::default(), ..pass.observed };
                return Some(Pass { observed, ..Pass::default() });
            }
            worker.due = if worker.is_dirty {
                Some(self.soon())
            } else {
                pass.again.map(|again| self.now + again.max(self.rng.i64(LATE)))
            };
            return None;
        };
        let title = title(write);
        if !worker.is_deposed && self.trap.take_if(|trap| title.starts_with(*trap)).is_some() {
            self.note(at, || format!("controller {} freezes before: {title}", worker.controller));
            self.depose(worker, None);
            return Some(pass);
        }
        if self.rng.u8(..100) < self.faults.pause {
            self.reach("a controller pauses between two writes");
            self.pause(worker);
            return Some(pass);
        }
        if self.rng.u8(..100) < self.faults.crash || worker.is_deposed && self.is_forgotten(at, write) {
            self.reach("a controller crashes before a write");
            self.note(at, || format!("controller {} crashes before: {title}", worker.controller));
            *worker = Worker { is_deposed: worker.is_deposed, ..Worker::new(worker.controller, at) };
            return None;
        }
        let write = writes.pop_front()?;
        self.check_write(at, &write);
        let (verb, sent) = parts(&write);
        let (kind, name) = (text(sent, "/kind").to_owned(), text(sent, "/metadata/name").to_owned());
        let result = self.projects[at].store.write(write, time(self.now));
        self.writes += 1;
        let late = if worker.is_deposed { " (deposed)" } else { "" };
        self.note(at, || format!("controller {}{late}: {title}: {result:?}", worker.controller));
        if result.is_ok() {
            self.check_written(at, &title, &pass.observed.app);
        }
        let is_lost = self.rng.u8(..100) < self.faults.lost;
        match result {
            Err(Refusal::Invalid(why)) => self.violate(at, format!("{title} is invalid: {why}")),
            Err(Refusal::Exists) => self.reach("a name is taken"),
            Err(_) => self.reach("a compare-and-swap fails"),
            Ok(()) if is_lost => self.reach("a reply is lost"),
            Ok(()) if worker.is_deposed => self.reach("a deposed controller writes"),
            Ok(()) => {}
        }
        if result.is_err() || is_lost {
            writes.clear();
            pass.has_absorbed = Some(false);
        } else if verb != "event" && KINDS.iter().all(|(_, cached, _)| *cached != kind) {
            let answer = self.projects[at].store.get(&kind, &name).filter(|_| verb != "delete");
            let is_taken = answer.is_some_and(|object| pass.observed.absorb(&object.value));
            pass.has_absorbed = Some(is_taken && pass.has_absorbed != Some(false));
        }
        worker.is_dirty = true;
        Some(pass)
    }

    /// Whether a Release or Build is made whose number has been pruned. Nothing can fence a POST, so it is assumed
    /// that no pause outlasts all that an app keeps: 50 in an installation, but only 3 here.
    fn is_forgotten(&self, at: usize, write: &Write) -> bool {
        let (Write::Create(new), ledger) = (write, &self.projects[at].ledger) else { return false };
        let made = if new["kind"] == "Release" { ledger.releases.len() } else { ledger.builds.len() };
        new["spec"]["number"].as_u64().is_some_and(|number| number as usize + self.settings.config.keep <= made)
    }

    fn pause(&mut self, worker: &mut Worker) {
        let until = self.now + if self.rng.bool() { self.rng.i64(1..20) } else { self.rng.i64(20..300) };
        self.note(worker.project, || format!("controller {} pauses until {until}", worker.controller));
        self.depose(worker, Some(until));
    }

    /// A successor takes over, and the pass goes on later as if nothing had happened.
    fn depose(&mut self, worker: &mut Worker, until: Option<i64>) {
        if !worker.is_deposed {
            self.workers.push(Worker::new(worker.controller, worker.project));
        }
        (worker.is_deposed, worker.due) = (true, until);
    }
}
