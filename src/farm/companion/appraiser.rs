//! Works out what the cache saved each build that ends. A task of its own replays the build's
//! status stream, so that a long replay never delays the observer's word on running builds.
//!
//! In: observations. Out: their finished builds, with insights. IO: the daemon's socket, and one
//! file beside the cache. Copies of the cache inherit that file and never write back to it.

use std::collections::{HashMap, HashSet, VecDeque};
use std::fs::{self, File};
use std::io::{self, BufReader, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bko_farm_core::insight::{self, Appraisal, Insight, Stream, Timings};
use bko_farm_core::observation::{Build, DaemonObservation};
use jiff::Timestamp;
use rustix::fs::{Mode, OFlags};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;

use super::daemon::{Daemon, HISTORY};

const FILE: &str = ".bko-insight.json";

/// A larger file is not ours.
const FILE_MAX: u64 = 4 << 20;

/// Builds whose results are kept: more than a history shows, so that none is judged twice.
const RESULTS: usize = 200;

/// The deadline for one replay, and for reading or writing the file.
const DEADLINE: Duration = Duration::from_secs(30);

/// How long the observer waits for results. They usually come in time for the same observation.
const BRIEFLY: Duration = Duration::from_millis(250);

/// The verdicts that wait for the harvest, beyond those of the newest build.
const VERDICTS: usize = 10_000;

/// Results by the build's reference, oldest first.
type Results = Vec<(String, Option<Box<Insight>>)>;

/// The content of the file.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Book {
    timings: Timings,
    results: Results,
}

/// What the harvest learns from the appraiser. So a build has the same figures in its report as everywhere else.
#[derive(Debug, Default)]
pub(super) struct Ledger {
    timings: Arc<Timings>,
    results: Results,
    appraisals: VecDeque<(String, Appraisal)>,
    /// Builds that ended earlier are too old to be judged.
    horizon: Option<Timestamp>,
}

impl Ledger {
    pub(super) fn timings(&self) -> Arc<Timings> {
        self.timings.clone()
    }

    /// Whether a build was judged, or never will be.
    pub(super) fn is_done_with(&self, reference: &str, ended: Timestamp) -> bool {
        Some(ended) < self.horizon || find(&self.results, reference).is_some()
    }

    /// The figures of a build, and its verdicts if those are still held.
    pub(super) fn take(&mut self, reference: &str) -> (Option<Insight>, Option<Appraisal>) {
        let place = self.appraisals.iter().position(|(judged, _)| judged == reference);
        let appraisal = place.and_then(|place| self.appraisals.remove(place)).map(|(_, appraisal)| appraisal);
        (find(&self.results, reference).and_then(|insight| insight.as_deref().cloned()), appraisal)
    }

    fn hold(&mut self, reference: &str, appraisal: Appraisal) {
        while self.appraisals.iter().map(|(_, held)| held.vertices.len()).sum::<usize>() > VERDICTS {
            self.appraisals.pop_front();
        }
        self.appraisals.push_back((reference.to_owned(), appraisal));
    }
}

/// A finished build and its peak memory.
type Job = (Build, Option<u64>);

/// The observer's end of the task.
#[derive(Debug)]
pub(super) struct Appraiser {
    daemon: Daemon,
    jobs: watch::Sender<Vec<Job>>,
    results: watch::Receiver<Results>,
    /// The daemon's last history, newest first.
    history: Vec<Build>,
    /// Builds that had ended at the first observation.
    earlier: Option<HashSet<String>>,
    peaks: HashMap<String, u64>,
    _task: AbortOnDropHandle<()>,
}

impl Appraiser {
    pub(super) fn start(daemon: Daemon, cache_dir: &Path, ledger: Option<watch::Sender<Ledger>>) -> Self {
        let (jobs, queue) = watch::channel(Vec::new());
        let (publish, results) = watch::channel(Results::new());
        let work = work(daemon.clone(), cache_dir.join(FILE), queue, Readers { observer: publish, ledger });
        let task = AbortOnDropHandle::new(tokio::spawn(work));
        Self { daemon, jobs, results, history: Vec::new(), earlier: None, peaks: HashMap::new(), _task: task }
    }

    /// Adds insights. A build is left out until it is judged, because readers note each build once.
    pub(super) async fn complete(&mut self, seen: &mut DaemonObservation, fresh_history: bool) {
        let changed = fresh_history && self.history != seen.finished;
        if changed {
            self.history.clone_from(&seen.finished);
        }
        self.sample(&seen.active);
        let history = &self.history;
        // Earlier builds are never left out: they would look as if they had just ended.
        let earlier = self.earlier.get_or_insert_with(|| history.iter().map(|build| build.reference.clone()).collect());
        if changed {
            let jobs = history.iter().rev().map(|build| (build.clone(), self.peaks.get(&build.reference).copied()));
            self.jobs.send_replace(jobs.collect());
            let is_judged = |results: &Results, build: &Build| {
                earlier.contains(&build.reference) || find(results, &build.reference).is_some()
            };
            let judged = self.results.wait_for(|results| history.iter().all(|build| is_judged(results, build)));
            drop(timeout(BRIEFLY, judged).await);
        }
        let results = self.results.borrow();
        let shown = history.iter().filter_map(|build| match find(&results, &build.reference) {
            Some(insight) => Some(Build { insight: insight.clone(), ..build.clone() }),
            None => earlier.contains(&build.reference).then(|| build.clone()),
        });
        seen.finished = shown.collect();
    }

    fn sample(&mut self, active: &[Build]) {
        self.peaks.retain(|reference, _| active.iter().chain(&self.history).any(|build| build.reference == *reference));
        if !active.is_empty()
            && let Some(bytes) = self.daemon.memory_files().with_steps()
        {
            for build in active {
                let peak = self.peaks.entry(build.reference.clone()).or_default();
                *peak = bytes.max(*peak);
            }
        }
    }
}

fn find<'a>(results: &'a Results, reference: &str) -> Option<&'a Option<Box<Insight>>> {
    results.iter().rfind(|(judged, _)| judged == reference).map(|(_, insight)| insight)
}

/// Those who wait for results.
struct Readers {
    observer: watch::Sender<Results>,
    ledger: Option<watch::Sender<Ledger>>,
}

impl Readers {
    fn publish(&self, book: &Book) {
        self.observer.send_replace(book.results.clone());
        self.note(|ledger| (ledger.timings, ledger.results) = (Arc::new(book.timings.clone()), book.results.clone()));
    }

    fn note(&self, change: impl FnOnce(&mut Ledger)) {
        if let Some(ledger) = &self.ledger {
            ledger.send_modify(change);
        }
    }
}

async fn work(daemon: Daemon, file: PathBuf, mut queue: watch::Receiver<Vec<Job>>, readers: Readers) {
    let mut book = on_disk(&file, load).await.unwrap_or_else(|error| {
        if error.kind() != io::ErrorKind::NotFound {
            tracing::warn!(file = %file.display(), %error, "cannot read step durations, starting from the build history");
        }
        Book::default()
    });
    readers.publish(&book);
    while queue.changed().await.is_ok() {
        let mut jobs = queue.borrow_and_update().clone();
        let oldest = jobs.first().filter(|_| jobs.len() >= HISTORY).and_then(|(build, _)| build.completed);
        readers.note(|ledger| ledger.horizon = oldest);
        jobs.retain(|(build, _)| find(&book.results, &build.reference).is_none());
        if jobs.is_empty() {
            continue;
        }
        // Builds are hidden until their batch is judged, so slow streams must not add up.
        let batch = tokio::time::sleep(2 * DEADLINE);
        tokio::pin!(batch);
        for (build, peak) in jobs {
            let stream = tokio::select! {
                biased;
                () = &mut batch => None,
                stream = replay(&daemon, &build) => stream,
            };
            let appraisal = stream.and_then(|stream| insight::appraise(&build, stream, &mut book.timings));
            let insight = appraisal.as_ref().map(|appraisal| appraisal.insight.clone());
            if let Some(appraisal) = appraisal {
                readers.note(|ledger| ledger.hold(&build.reference, appraisal));
            }
            let peak_memory_bytes = peak.and_then(|bytes| i64::try_from(bytes).ok());
            book.results
                .push((build.reference, insight.map(|insight| Box::new(Insight { peak_memory_bytes, ..insight }))));
        }
        book.results.drain(..book.results.len().saturating_sub(RESULTS));
        let content = serde_json::to_vec(&book);
        if let Err(error) = on_disk(&file, move |file| save(file, &content?)).await {
            tracing::warn!(file = %file.display(), %error, "cannot store step durations");
        }
        readers.publish(&book);
    }
}

async fn replay(daemon: &Daemon, build: &Build) -> Option<Stream> {
    let mut stream = Stream::default();
    let replayed = timeout(DEADLINE, daemon.follow(&build.reference, |vertex| stream.update(vertex))).await;
    if !matches!(replayed, Ok(Ok(()))) {
        tracing::debug!(build.reference = build.reference, ?replayed, "a build cannot be replayed");
        return None;
    }
    Some(stream)
}

pub(super) async fn on_disk<T: Send + 'static>(
    file: &Path,
    work: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let file = file.to_owned();
    timeout(DEADLINE, spawn_blocking(move || work(&file))).await??
}

/// The daemon can write to this folder, so the file may be a link or a pipe.
fn load(file: &Path) -> io::Result<Book> {
    let flags = OFlags::RDONLY | OFlags::NOFOLLOW | OFlags::NONBLOCK | OFlags::CLOEXEC;
    let file = File::from(rustix::fs::open(file, flags, Mode::empty())?);
    Ok(serde_json::from_reader(BufReader::new(file.take(FILE_MAX)))?)
}

fn save(file: &Path, content: &[u8]) -> io::Result<()> {
    let part = file.with_extension("part");
    let _ = fs::remove_file(&part);
    File::create_new(&part)?.write_all(content)?;
    fs::rename(part, file)
}
