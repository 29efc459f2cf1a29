//! The collector between a played feed and the real store.
#![expect(clippy::disallowed_methods, reason = "tests read the clock, and spoil files")]

use std::path::Path;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use async_trait::async_trait;
use bko_farm_core::callers::Caller;
use bko_farm_core::status_ops::{self, Operation};
use bko_farm_history_core::answer::{BuildList, Found, Overview, Window};
use bko_farm_history_core::feed::Offer;
use bko_farm_history_core::id;
use bko_farm_history_core::question::{Builds, Log};
use bko_farm_history_core::report::{Line, Report, Status};
use bko_farm_history_core::usage::UsageQuery;
use bko_runtime::internal;
use jiff::Timestamp;
use serde_json::{Value, json};
use tokio_util::task::AbortOnDropHandle;

use super::*;
use crate::questions::{self, Asker, Unanswered};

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

#[tokio::test]
async fn a_build_is_followed_from_its_route_to_its_end() {
    let (folder, feed) = (tempfile::tempdir().unwrap(), Arc::<Played>::default());
    let mut farm = Farm::start(folder.path(), Some(&feed));
    farm.route("a").await;
    feed.tell("one", "running", 3);
    farm.build(id::of_route("a"), Status::Running).await;
    assert_eq!(farm.log("one", 3).await, [1, 2, 3]);
    feed.tell("one", "succeeded", 21);
    let row = farm.build(id::of_route("a"), Status::Succeeded).await.build.unwrap().row;
    assert_eq!(farm.log("one", 21).await, Vec::from_iter(1..=21));
    assert_eq!((row.by.unwrap().subject.as_str(), row.branch.as_deref()), (SUBJECT, Some("main")));
    assert_eq!((row.repo.as_str(), row.waited_ms), ("acme/shop", Some(0)));
}

#[tokio::test]
async fn the_builds_of_one_route_are_charged_its_wait_once() {
    let (folder, feed) = (tempfile::tempdir().unwrap(), Arc::<Played>::default());
    let mut farm = Farm::start(folder.path(), Some(&feed));
    farm.route("a").await;
    for status in [Status::Running, Status::Succeeded] {
        ["one", "two", "three"].into_iter().for_each(|reference| feed.tell(reference, status.as_str(), 0));
        let has_all = |found: &Found| found.builds.iter().filter(|row| row.status == status).count() == 3;
        let found = farm.until(Question::Build(id::of_route("a")), |it: &Option<Found>| it.iter().any(has_all)).await;
        assert_eq!(found.unwrap().builds.iter().filter_map(|row| row.waited_ms).count(), 1);
    }
}

#[tokio::test]
async fn each_run_of_a_daemon_is_asked_once_to_drop_an_erased_log() {
    let (folder, feed) = (tempfile::tempdir().unwrap(), Arc::<Played>::default());
    ["kept", "leaky"].into_iter().for_each(|reference| feed.tell(reference, "failed", 3));
    let mut farm = Farm::start(folder.path(), Some(&feed));
    farm.build(id::of_build(KEY, "leaky"), Status::Failed).await;
    let erased = farm.collector.ask::<String>(Question::Erase(id::of_build(KEY, "leaky"))).await;
    assert_eq!(erased.unwrap(), KEY);
    let next = Arc::new(Played { builds: Mutex::new(lock(&feed.builds).clone()), ..Played::default() });
    farm.route("a").await;
    for (run, feed) in [feed, next].iter().enumerate() {
        farm.runs(Some(feed));
        for build in ["a", "b"].map(|build| format!("{build}{run}")) {
            feed.tell(&build, "succeeded", 0);
            farm.build(id::of_build(KEY, &build), Status::Succeeded).await;
        }
        assert_eq!(*lock(&feed.erased), ["leaky"]);
    }
    assert_eq!((farm.log("kept", 3).await, farm.log("leaky", 3).await), (vec![1, 2, 3], vec![]));
}

#[tokio::test]
async fn a_daemon_that_has_kept_an_erased_log_is_asked_again_when_the_erasure_is_repeated() {
    let (folder, feed) =
        (tempfile::tempdir().unwrap(), Arc::new(Played { keeps_logs: true.into(), ..Played::default() }));
    feed.tell("leaky", "failed", 3);
    let mut farm = Farm::start(folder.path(), Some(&feed));
    farm.build(id::of_build(KEY, "leaky"), Status::Failed).await;
    farm.route("a").await;
    for (round, asked) in [(0, 3), (1, 4)] {
        farm.collector.ask::<String>(Question::Erase(id::of_build(KEY, "leaky"))).await.unwrap();
        // Each build takes a pull of its own.
        for build in (0..5).map(|build| format!("b{round}{build}")) {
            feed.tell(&build, "succeeded", 0);
            farm.build(id::of_build(KEY, &build), Status::Succeeded).await;
        }
        assert_eq!(lock(&feed.erased).len(), asked);
        feed.keeps_logs.store(false, Ordering::SeqCst);
    }
}

#[tokio::test]
async fn a_route_that_is_over_before_any_pull_leads_to_its_build() {
    let (folder, feed) = (tempfile::tempdir().unwrap(), Arc::<Played>::default());
    let mut farm = Farm::start(folder.path(), None);
    for (digest, reference) in [("a", "one"), ("b", "two")] {
        farm.route(digest).await;
        feed.tell(reference, "succeeded", 0);
        farm.apply(Operation::End { id: Some(digest.into()) }).await;
    }
    farm.runs(Some(&feed));
    for (digest, reference) in [("a", "one"), ("b", "two")] {
        let found = farm.build(id::of_route(digest), Status::Succeeded).await;
        assert_eq!(found.build.unwrap().summary.reference, reference);
    }
}

#[tokio::test]
async fn a_build_is_lost_with_its_daemon_until_the_next_one_tells_its_end() {
    let (folder, feed) = (tempfile::tempdir().unwrap(), Arc::<Played>::default());
    let mut farm = Farm::start(folder.path(), Some(&feed));
    farm.route("a").await;
    feed.tell("one", "running", 1);
    farm.build(id::of_route("a"), Status::Running).await;
    feed.is_dead.store(true, Ordering::SeqCst);
    farm.runs(None);
    farm.build(id::of_route("a"), Status::Lost).await;

    let next = Arc::new(Played { builds: Mutex::new(lock(&feed.builds).clone()), ..Played::default() });
    next.tell("one", "failed", 2);
    farm.collector.end().await;
    drop(farm);
    // This collector has never seen the route.
    let farm = Farm::start(folder.path(), Some(&next));
    let found = farm.build(id::of_route("a"), Status::Failed).await;
    assert_eq!(found.build.unwrap().row.by.unwrap().subject, SUBJECT);
    let is_released = |found: &Option<Found>| found.iter().flat_map(|it| &it.route).any(|it| it.released.is_some());
    farm.until(Question::Build(id::of_route("a")), is_released).await;
}

#[tokio::test]
async fn an_empty_store_is_filled_from_the_spool_and_a_filled_one_asks_for_nothing_twice() {
    let (folder, feed) = (tempfile::tempdir().unwrap(), Arc::<Played>::default());
    (0..20).for_each(|number| feed.tell(&format!("old-{number}"), "succeeded", 1));
    for (builds, reports) in [(21, 21), (22, 22)] {
        feed.tell(&format!("new-{builds}"), "succeeded", 1);
        let farm = Farm::start(folder.path(), Some(&feed));
        farm.until(Question::Builds(Builds::default()), |list: &BuildList| list.rows.len() == builds).await;
        farm.collector.end().await;
        assert_eq!(feed.reports.load(Ordering::SeqCst), reports);
    }
}

#[tokio::test]
async fn a_report_under_another_reference_is_not_stored_and_holds_up_no_other() {
    let (folder, feed) = (tempfile::tempdir().unwrap(), Arc::<Played>::default());
    feed.tell("honest", "succeeded", 0);
    feed.tell("forged", "succeeded", 0);
    lock(&feed.builds)[1].0 = "offered".into();
    let farm = Farm::start(folder.path(), Some(&feed));
    farm.build(id::of_build(KEY, "honest"), Status::Succeeded).await;
    // The other report may be pulled later.
    farm.until(Question::Builds(Builds::default()), |_: &BuildList| farm.collector.metrics.pull_failures.get() > 0)
        .await;
    assert_eq!(farm.collector.ask::<BuildList>(Question::Builds(Builds::default())).await.unwrap().rows.len(), 1);
}

#[tokio::test(start_paused = true)]
async fn a_build_that_cannot_be_read_holds_up_no_other_and_does_not_run_for_ever() {
    let (folder, feed) = (tempfile::tempdir().unwrap(), Arc::<Played>::default());
    feed.tell("spoilt", "running", 0);
    let farm = Farm::start(folder.path(), Some(&feed));
    farm.build(id::of_build(KEY, "spoilt"), Status::Running).await;
    lock(&feed.builds)[0].1.summary.reference = "other".into();
    feed.tell("honest", "succeeded", 0);
    farm.build(id::of_build(KEY, "honest"), Status::Succeeded).await;
    lock(&feed.builds)[0].1.summary.status = Status::Failed;
    farm.build(id::of_build(KEY, "spoilt"), Status::Lost).await;
}

fn fork(number: usize, feed: &Arc<Played>) -> (String, Arc<dyn Feed>) {
    (format!("forkp{number:016x}"), feed.clone())
}

#[tokio::test]
async fn a_fork_cannot_fill_the_store_with_reports() {
    let (folder, feed) = (tempfile::tempdir().unwrap(), Arc::<Played>::default());
    (0..7).for_each(|number| feed.tell(&format!("large-{number}"), "succeeded", 0));
    for (_, report) in lock(&feed.builds).iter_mut() {
        report.summary.target = Some("x".repeat(pull::FORK_REPORTS / 4));
    }
    let farm = Farm::start(folder.path(), None);
    farm.collector.daemons(vec![fork(0, &feed)]);
    farm.until(Question::Builds(Builds::default()), |list: &BuildList| list.rows.len() >= 4).await;
    farm.collector.end().await;
    assert_eq!(feed.reports.load(Ordering::SeqCst), 4);
}

#[tokio::test(start_paused = true)]
async fn slow_forks_give_up_their_turns() {
    let (folder, honest) = (tempfile::tempdir().unwrap(), Arc::<Played>::default());
    let slow = Arc::new(Played { delay: Duration::from_secs(9), ..Played::default() });
    for number in 0..8 {
        slow.tell(&format!("running-{number}"), "running", 0);
        slow.tell(&format!("ended-{number}"), "succeeded", 0);
    }
    honest.tell("one", "succeeded", 0);
    let farm = Farm::start(folder.path(), None);
    let mut forks = Vec::from_iter((0..FORKS).map(|number| fork(number, &slow)));
    farm.collector.daemons(forks.clone());
    farm.until(Question::State, |_: &Value| slow.reports.load(Ordering::SeqCst) >= FORKS).await;
    forks.push(fork(FORKS, &honest));
    farm.collector.daemons(forks.clone());
    farm.build(id::of_build(&forks[FORKS].0, "one"), Status::Succeeded).await;
    assert!(slow.reports.load(Ordering::SeqCst) < 16 * FORKS);
}

#[tokio::test]
async fn projects_move_up_in_the_queue() {
    let folder = tempfile::tempdir().unwrap();
    let farm = Farm::start(folder.path(), None);
    for (key, round) in [("p1", 3), ("p2", 1), ("p3", 2)] {
        farm.collector.project(&project(key, json!({"phase": "Scaling", "queue": {"round": round, "number": 1}})));
    }
    let queue = async |length: u32| {
        let overview = farm.until(Question::Overview, |it: &Overview| it.queued_total == length).await;
        json!(Vec::from_iter(overview.queued.into_iter().map(|project| (project.key, project.position))))
    };
    assert_eq!(queue(3).await, json!([["p2", 1], ["p3", 2], ["p1", 3]]));
    farm.collector.removed("p2");
    assert_eq!(queue(2).await, json!([["p3", 1], ["p1", 2]]));
}

#[tokio::test]
async fn only_the_holder_of_the_token_is_answered_and_hears_why_a_store_does_not_open() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("history"), "no folder").unwrap();
    let farm = Farm::start(folder.path(), None);
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let asker = Asker::new(&format!("http://{}", listener.local_addr().unwrap())).unwrap();
    let routes = internal::guarded("secret".parse().ok(), questions::router(farm.collector.clone()));
    let bounds = bko_runtime::http::Bounds::admin();
    tokio::spawn(bko_runtime::http::run(listener, routes, bounds, None, CancellationToken::new()));
    assert_eq!(asker.ask(&Question::State, "guess").await, Err(Unanswered::Token));
    while farm.collector.metrics.store_failures.get() == 0 {
        sleep(Duration::from_millis(20)).await;
    }
    let problem = asker.ask(&Question::State, "secret").await.unwrap().unwrap_err();
    assert!(problem.reason == Reason::Unavailable && problem.error.contains("cannot open"), "{problem:?}");
}

#[tokio::test]
async fn a_history_moves_to_another_collector_and_a_spoiled_one_replaces_nothing() {
    use tokio::io::AsyncReadExt as _;

    use crate::transfer::{self, Insight, Tunnel};

    let serve = async |farm: &Farm| {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let routes = transfer::router(farm.collector.clone()).merge(questions::router(farm.collector.clone()));
        let routes = internal::guarded("secret".parse().ok(), routes);
        let bounds = bko_runtime::http::Bounds::control();
        tokio::spawn(bko_runtime::http::run(listener, routes, bounds, None, CancellationToken::new()));
        farm.until(Question::State, |_: &Value| true).await;
        let connect =
            move || async move { Ok(Box::new(tokio::net::TcpStream::connect(address).await?) as Box<dyn Tunnel>) };
        Insight { connect: Arc::new(move || connect().boxed()), token: "secret".to_owned() }
    };
    let (folders, feed) = ([(); 2].map(|()| tempfile::tempdir().unwrap()), Arc::<Played>::default());
    feed.tell("one", "succeeded", 3);
    let (old, new) = (Farm::start(folders[0].path(), Some(&feed)), Farm::start(folders[1].path(), None));
    old.build(id::of_build(KEY, "one"), Status::Succeeded).await;
    let (from, to, mut file) = (serve(&old).await, serve(&new).await, Vec::new());
    Box::pin(from.fetch().await.unwrap()).read_to_end(&mut file).await.unwrap();
    assert_eq!(to.builds().await.unwrap(), Some(0));
    to.replace(file.as_slice()).await.unwrap();
    assert_eq!(new.log("one", 3).await, old.log("one", 3).await);
    let refused = to.replace(&file[..file.len() / 2]).await.unwrap_err();
    assert!(refused.to_string().contains("corrupt"), "{refused}");
    assert_eq!(to.builds().await.unwrap(), Some(1));

    // `usage` asks over the same kind of connection.
    let all_months = UsageQuery { since: "1970-01".parse().ok(), ..UsageQuery::default() };
    let usage = to.usage(all_months).await.unwrap().unwrap();
    assert_eq!(usage.rows.iter().map(|row| row.builds).sum::<i64>(), 1);
    let future = UsageQuery { since: "9999-01".parse().ok(), ..UsageQuery::default() };
    assert_eq!(to.usage(future).await.unwrap().unwrap_err().reason, Reason::Invalid);
}
