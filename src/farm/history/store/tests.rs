//! The store on real files, with a clock that the tests move.
#![expect(clippy::disallowed_methods, reason = "tests look at the store's files")]

mod builds;
mod erased;
mod files;
mod logs;
mod projects;
mod retention;
mod usage;

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::sync::atomic::{AtomicI64, Ordering};

use bko_farm_core::insight::Insight;
use bko_farm_history_core::answer::{Build, BuildList, Found, Overview, ProjectHistory, StoreState, Window};
use bko_farm_history_core::mirror::Origin;
use bko_farm_history_core::question::{Builds, Log};
use bko_farm_history_core::report::{Report, Status, Step};
use serde::de::DeserializeOwned;
use serde_json::json;
use tempfile::TempDir;

use super::sql::{DAY, HOUR, time};
use super::*;

/// Half past noon.
const NOW: i64 = 20_000 * DAY + 12 * HOUR + HOUR / 2;

struct Fixture {
    store: Store,
    folder: TempDir,
    now: Arc<AtomicI64>,
}

fn small() -> Bounds {
    Bounds { file_bytes: 16 << 20, ..Bounds::default() }
}

impl Fixture {
    async fn new() -> Self {
        Self::with(small()).await
    }

    async fn with(bounds: Bounds) -> Self {
        Self::open(tempfile::tempdir().unwrap(), Arc::new(AtomicI64::new(NOW)), bounds).await
    }

    async fn open(folder: TempDir, now: Arc<AtomicI64>, bounds: Bounds) -> Self {
        let shown = now.clone();
        let clock = Clock::new(move || time(shown.load(Ordering::Relaxed)));
        Self { store: Store::open(&folder.path().join("history"), bounds, clock).await.unwrap(), folder, now }
    }

    /// `between` gets the closed file.
    async fn restart(self, bounds: Bounds, between: impl FnOnce(&Path)) -> Self {
        let file = self.path("history.db");
        drop(self.store);
        between(&file);
        Self::open(self.folder, self.now, bounds).await
    }

    fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join("history").join(name)
    }

    /// All that a write would change.
    fn disk(&self) -> [Vec<u8>; 2] {
        ["history.db", "history.db-wal"].map(|name| std::fs::read(self.path(name)).unwrap())
    }

    async fn pass(&self, millis: i64) {
        self.now.fetch_add(millis, Ordering::Relaxed);
        self.store.maintain().await.unwrap();
    }

    async fn record(&self, builds: impl IntoIterator<Item = Told>) {
        self.store.record(builds.into_iter().collect()).await.unwrap();
    }

    /// A build of the project `p` that has ended with this log.
    async fn logged(&self, reference: &str, lines: Vec<Line>) {
        self.store.append("p", reference, lines).await.unwrap();
        self.record([built("p", reference, NOW - HOUR)]).await;
    }

    async fn held(&self, reference: &str) -> Held {
        self.store.held("p", vec![reference.into()]).await.unwrap()[0]
    }

    async fn ask<T: DeserializeOwned>(&self, question: Question) -> T {
        bko_base::json::from_slice(&self.store.ask(question).await.unwrap()).unwrap()
    }

    async fn refusal(&self, question: Question) -> String {
        match self.store.ask(question).await {
            Err(error @ Error::Invalid(_)) => error.to_string(),
            other => panic!("{other:?}"),
        }
    }

    async fn find(&self, id: &str) -> Option<Found> {
        self.ask(Question::Build(id.into())).await
    }

    async fn build(&self, reference: &str) -> Option<Build> {
        self.find(&id::of_build("p", reference)).await?.build
    }

    async fn window(&self, reference: &str, asked: Log) -> Window {
        self.ask(Question::Log(Log { build: id::of_build("p", reference), ..asked })).await
    }

    async fn overview(&self) -> Overview {
        self.ask(Question::Overview).await
    }

    async fn history(&self) -> ProjectHistory {
        self.ask(Question::Project("p".into())).await
    }

    async fn state(&self) -> StoreState {
        self.ask(Question::State).await
    }

    /// The references of the builds that match, over all pages.
    async fn listed(&self, mut asked: Builds) -> String {
        let mut all = Vec::new();
        loop {
            let list: BuildList = self.ask(Question::Builds(asked.clone())).await;
            for row in list.rows {
                all.push(self.find(&row.id).await.unwrap().build.unwrap().summary.reference);
            }
            asked.after = list.next;
            if asked.after.is_none() {
                return all.join(" ");
            }
        }
    }
}

/// A success of one second, which had three of four steps cached and saved five seconds.
fn built(key: &str, reference: &str, started: i64) -> Told {
    let (hit_percent, coverage_percent) = (Some(75), Some(100));
    let insight =
        Insight { cached: 3, executed: 1, hit_percent, coverage_percent, saved_ms: 5000, ..Insight::default() };
    let summary = json!({
        "reference": reference, "status": "succeeded", "started": time(started), "ended": time(started + 1000),
        "insight": insight, "platforms": [], "images": [], "arguments": [], "warnings": [],
        "logLines": 0, "linesLeftOut": 0, "stepsLeftOut": 0,
    });
    let report = Report { summary: bko_base::json::from_value(&summary).unwrap(), steps: Vec::new() };
    Told { key: key.into(), report, origin: Origin::default() }
}

fn changed(mut told: Told, change: impl FnOnce(&mut Told)) -> Told {
    change(&mut told);
    told
}

fn with_status(status: Status, told: Told) -> Told {
    changed(told, |it| it.report.summary.status = status)
}

fn insight(told: &mut Told) -> &mut Insight {
    told.report.summary.insight.as_mut().unwrap()
}

fn step(name: &str, state: &str, took_ms: i64, miss: Option<&str>) -> Step {
    let step = json!({
        "number": 1, "key": name, "name": name, "kind": "step", "state": state, "tookMs": took_ms, "miss": miss,
        "isCritical": false, "logLines": 0,
    });
    bko_base::json::from_value(&step).unwrap()
}

/// Each thousand is of one step.
fn lines(numbers: RangeInclusive<u32>) -> Vec<Line> {
    let line = |number| Line { number, step: number / 1000, at_ms: number.into(), text: format!("line {number:<95}") };
    numbers.map(line).collect()
}

/// Text that compresses to about half.
fn noise(seed: u64, bytes: usize) -> String {
    let next = |state: &u64| Some(state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1));
    let words = std::iter::successors(Some(seed), next).skip(1).take(bytes / 8);
    words.map(|state| format!("{:08x}", state >> 32)).collect()
}

/// A log that takes about half of this size on the disk.
fn noisy(seed: u64, kibibytes: u32) -> Vec<Line> {
    let line = |number| Line { number, step: 1, at_ms: 0, text: noise(seed << 32 | u64::from(number), 1024) };
    (1..=kibibytes).map(line).collect()
}
