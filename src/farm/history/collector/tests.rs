//! The collector between a played feed and the real store.
#![expect(clippy::disallowed_methods, reason = "tests read the clock, and spoil files")]

mod erasures;
mod forks;
mod origins;
mod projects;
mod pulls;
mod serving;

use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use async_trait::async_trait;
use bko_farm_core::callers::Caller;
use bko_farm_core::status_ops::{self, Operation};
use bko_farm_history_core::answer::{BuildList, Found, Window};
use bko_farm_history_core::feed::Offer;
use bko_farm_history_core::id;
use bko_farm_history_core::question::{Builds, Log};
use bko_farm_history_core::report::{Line, Report, Status};
use jiff::Timestamp;
use serde_json::{Value, json};
use tokio_util::task::AbortOnDropHandle;

use super::*;

const KEY: &str = "p0123456789abcdef";
const SUBJECT: &str = "repo:acme/shop:ref:refs/heads/main";

#[derive(Default)]
struct Played {
    /// By the reference that each is offered under.
    builds: Mutex<Vec<(String, Report)>>,
    is_dead: AtomicBool,
    reports: AtomicUsize,
    erased: Mutex<Vec<String>>,
    keeps_logs: AtomicBool,
    /// How long each report takes.
    delay: Duration,
}

impl Played {
    fn tell(&self, reference: &str, status: &str, lines: u32) {
        let mut builds = lock(&self.builds);
        let earlier = builds.iter().position(|(known, _)| known == reference).map(|at| builds.remove(at).1);
        let started = earlier.map_or_else(Timestamp::now, |report| report.summary.started);
        let summary = json!({
            "reference": reference, "status": status, "started": started, "ended": (status != "running").then_some(started),
            "platforms": [], "images": [], "arguments": [], "warnings": [],
            "logLines": lines, "linesLeftOut": 0, "stepsLeftOut": 0,
        });
        builds.push((reference.into(), bko_base::json::from_value(&json!({"summary": summary, "steps": []})).unwrap()));
    }

    fn find(&self, reference: &str) -> Option<Report> {
        lock(&self.builds).iter().find(|(known, _)| known == reference).map(|(_, report)| report.clone())
    }
}

#[async_trait]
impl Feed for Played {
    async fn offers(&self) -> Result<Vec<Offer>, String> {
        let offer = |(reference, report): &(String, Report)| Offer {
            reference: reference.clone(),
            is_final: report.summary.status != Status::Running,
        };
        if self.is_dead.load(Ordering::SeqCst) {
            Err("dead".into())
        } else {
            Ok(lock(&self.builds).iter().map(offer).collect())
        }
    }

    async fn report(&self, reference: &str) -> Result<Option<Report>, String> {
        self.reports.fetch_add(1, Ordering::SeqCst);
        sleep(self.delay).await;
        Ok(self.find(reference))
    }

    /// Two lines at a time, so that a short log takes more than one pull.
    async fn log(&self, reference: &str, from: u32) -> Result<Vec<Line>, String> {
        let last = self.find(reference).map_or(0, |report| report.summary.log_lines);
        Ok((from..=last)
            .take(2)
            .map(|number| Line { number, step: 1, at_ms: 0, text: format!("line {number}") })
            .collect())
    }

    async fn erase(&self, reference: &str) -> Result<(), String> {
        lock(&self.erased).push(reference.to_owned());
        if self.keeps_logs.load(Ordering::SeqCst) { Err("it is watched".into()) } else { Ok(()) }
    }
}

fn project(key: &str, status: Value) -> BuildProject {
    let spec = json!({"key": key, "repo": "acme/shop", "arch": "amd64"});
    bko_base::json::from_value(&json!({"metadata": {"name": key}, "spec": spec, "status": status})).unwrap()
}

struct Farm {
    collector: Arc<Collector>,
    project: BuildProject,
    _running: AbortOnDropHandle<()>,
}

impl Farm {
    fn start(folder: &Path, feed: Option<&Arc<Played>>) -> Self {
        let (bounds, settings) = Default::default();
        let config = Config { folder: folder.join("history"), bounds, settings, has_room: Box::new(|| true) };
        let (collector, project) =
            (Collector::new(config, &mut Registry::default()), project(KEY, json!({"phase": "Warm"})));
        collector.project(&project);
        let farm = Self { _running: AbortOnDropHandle::new(tokio::spawn(collector.clone().run())), collector, project };
        farm.runs(feed);
        farm
    }

    fn runs(&self, feed: Option<&Arc<Played>>) {
        self.collector.daemons(Vec::from_iter(feed.map(|feed| (KEY.to_owned(), feed.clone() as Arc<dyn Feed>))));
    }

    /// Times are compared, so each operation has a millisecond of its own.
    async fn apply(&mut self, operation: Operation) {
        sleep(Duration::from_millis(2)).await;
        status_ops::apply(&mut self.project, &operation, &Settings::default(), Timestamp::now());
        self.collector.project(&self.project);
        sleep(Duration::from_millis(2)).await;
    }

    async fn route(&mut self, digest: &str) {
        self.apply(Operation::Begin { id: digest.into() }.by(Some(&Caller::new("github", SUBJECT)))).await;
    }

    async fn until<T: DeserializeOwned>(&self, question: Question, holds: impl Fn(&T) -> bool) -> T {
        for _ in 0..6000 {
            if let Some(answer) = self.collector.ask(question.clone()).await.ok().filter(&holds) {
                return answer;
            }
            sleep(Duration::from_millis(20)).await;
        }
        panic!("{question:?} stays {:?}", self.collector.ask::<Value>(question.clone()).await);
    }

    async fn build(&self, id: String, status: Status) -> Found {
        let has = |found: &Found| found.build.as_ref().is_some_and(|build| build.row.status == status);
        self.until(Question::Build(id), |found: &Option<Found>| found.as_ref().is_some_and(has)).await.unwrap()
    }

    async fn log(&self, reference: &str, lines: u32) -> Vec<u32> {
        let question = Question::Log(Log { build: id::of_build(KEY, reference), ..Log::default() });
        let window = self.until(question, |it: &Option<Window>| it.as_ref().is_some_and(|it| it.total == lines)).await;
        window.unwrap().lines.iter().map(|line| line.number).collect()
    }
}
