//! An untrusted report, bounded and packed. A figure that no build can have becomes unknown. Pure.

use bko_farm_core::insight::Insight;
use bko_farm_history_core::answer::BuildRow;
use bko_farm_history_core::id;
use bko_farm_history_core::mirror::Origin;
use bko_farm_history_core::report::{Deploy, Kind, Report, State, Status, Step, Summary};

use super::error::{Error, Result};
use super::sql::{self, DAY};
use super::sums::Sums;

/// Of a build, a step, a wait and a saving.
pub(super) const LONGEST_MS: i64 = 2 * DAY;
const LONGEST_REFERENCE: usize = 256;
/// Of a commit, a branch, a target and the error in a list.
const LONGEST_LABEL: usize = 256;
const LONGEST_TEXT: usize = 4096;
const LARGEST_SUMMARY: usize = 64 << 10;
const MOST_STEPS: i32 = 10_000;
/// Of the JSON of all steps.
const LARGEST_STEPS: usize = 8 << 20;
const MOST_ROUTES: usize = 100;

/// A report with what the collector knows about it.
#[derive(Clone, Debug)]
pub struct Told {
    /// The key of the project whose daemon has told it.
    pub key: String,
    /// What that has told.
    pub report: Report,
    /// Where the build came from.
    pub origin: Origin,
}

/// A build as it is stored.
pub(super) struct Entry {
    /// Without its project's repository and name.
    pub(super) row: BuildRow,
    /// The JSON of `row`.
    pub(super) listed: String,
    pub(super) reference: String,
    pub(super) is_final: bool,
    /// JSON.
    pub(super) summary: String,
    /// For [`unpack`].
    pub(super) steps: Vec<u8>,
    /// Sorted.
    pub(super) routes: Vec<String>,
    pub(super) sums: Sums,
}

impl Entry {
    pub(super) fn new(Told { key, report, mut origin }: Told, now: i64) -> Result<Self> {
        let Report { mut summary, mut steps } = report;
        if key.is_empty() || summary.reference.len() > LONGEST_REFERENCE {
            let why = format!("a build of {key:?} needs a key, and a reference of at most {LONGEST_REFERENCE} bytes");
            return Err(Error::invalid(why));
        }
        origin.waited_ms = origin.waited_ms.filter(is_duration);
        bound_summary(&mut summary, origin.waited_ms, now);
        let told = steps.len();
        let packed = pack(&mut steps)?;
        summary.steps_left_out = summary.steps_left_out.saturating_add(count(told - steps.len()));
        let row = row(key, &summary, &steps, &origin);
        origin.routes.sort_unstable();
        origin.routes.dedup();
        origin.routes.truncate(MOST_ROUTES);
        Ok(Self {
            listed: serde_json::to_string(&row)?,
            sums: Sums::of(&row, summary.insight.as_ref()),
            is_final: row.status != Status::Running,
            row,
            reference: summary.reference.clone(),
            summary: summary_json(summary)?,
            steps: packed,
            routes: origin.routes,
        })
    }

    /// About what it takes in memory.
    pub(super) fn bytes(&self) -> usize {
        2 * self.listed.len() + self.summary.len() + self.steps.len()
    }
}

fn is_duration(millis: &i64) -> bool {
    (0..=LONGEST_MS).contains(millis)
}

fn count(length: usize) -> u32 {
    u32::try_from(length).unwrap_or(u32::MAX)
}

pub(super) fn cut(text: &mut String, bytes: usize) {
    text.truncate(text.floor_char_boundary(bytes));
}

fn label(text: &str) -> String {
    text[..text.floor_char_boundary(LONGEST_LABEL)].to_owned()
}

fn duration(summary: &Summary) -> Option<i64> {
    summary.ended.map(|ended| ended.as_millisecond() - summary.started.as_millisecond()).filter(is_duration)
}

/// A build that ends after now is moved back, since it would stay first in every list and never age.
fn bound_summary(summary: &mut Summary, waited_ms: Option<i64>, now: i64) {
    let has_ended = summary.status != Status::Running;
    let took = duration(summary).filter(|_| has_ended);
    let started = summary.started.as_millisecond().min(now - took.unwrap_or(0)).max(0);
    (summary.started, summary.ended) = (sql::time(started), took.map(|took| sql::time(started + took)));
    for text in [&mut summary.commit, &mut summary.branch, &mut summary.target].into_iter().flatten() {
        cut(text, LONGEST_LABEL);
    }
    if let Some(Deploy { app, by, .. }) = &mut summary.deploy {
        by.iter_mut().chain([app]).for_each(|text| cut(text, LONGEST_LABEL));
    }
    summary.insight = summary.insight.take().filter(|insight| has_ended && is_plausible(insight));
    if let (Some(insight), Some(waited_ms)) = (&mut summary.insight, waited_ms) {
        insight.charge_wait(waited_ms);
    }
}

fn is_plausible(it: &Insight) -> bool {
    let counts = [it.cached, it.executed, it.shared, it.failed, it.canceled, it.skipped, it.steps()];
    let work = [it.executed_ms, it.avoided_ms];
    counts.iter().all(|count| (0..=MOST_STEPS).contains(count))
        && [it.hit_percent, it.coverage_percent].iter().flatten().all(|percent| (0..=100).contains(percent))
        && [it.overhead_ms, it.waited_ms, it.saved_ms.saturating_abs()].iter().all(is_duration)
        && work.iter().all(|millis| (0..=LONGEST_MS * i64::from(MOST_STEPS)).contains(millis))
}

/// One that is too large loses its lists.
fn summary_json(mut summary: Summary) -> Result<String> {
    let json = serde_json::to_string(&summary)?;
    if json.len() <= LARGEST_SUMMARY {
        return Ok(json);
    }
    (summary.platforms, summary.images, summary.arguments, summary.warnings) = Default::default();
    if let Some(insight) = &mut summary.insight {
        insight.misses.clear();
    }
    if let Some(error) = &mut summary.error {
        cut(&mut error.message, LONGEST_TEXT);
        (error.file, error.lines) = Default::default();
    }
    Ok(serde_json::to_string(&summary)?)
}

fn bound_step(step: &mut Step) {
    let optional = [&mut step.stage, &mut step.miss, &mut step.missed_input].into_iter().flatten();
    optional.chain([&mut step.key, &mut step.name]).for_each(|text| cut(text, LONGEST_TEXT));
    for time in [&mut step.started_ms, &mut step.ended_ms].into_iter().flatten() {
        *time = (*time).clamp(0, LONGEST_MS);
    }
    step.took_ms = Some(step.took_ms).filter(is_duration).unwrap_or(0);
    step.usual_ms = step.usual_ms.filter(is_duration);
    step.cpu_ms = step.cpu_ms.filter(|millis| (0..=1000 * LONGEST_MS).contains(millis));
    step.memory_bytes = step.memory_bytes.filter(|bytes| (0..1 << 50).contains(bytes));
}

/// Lines of JSON, compressed. The steps that do not fit are taken away.
fn pack(steps: &mut Vec<Step>) -> Result<Vec<u8>> {
    let (mut json, mut kept) = (Vec::new(), 0);
    for step in steps.iter_mut().take(MOST_STEPS.unsigned_abs() as usize) {
        if json.len() >= LARGEST_STEPS {
            break;
        }
        bound_step(step);
        serde_json::to_writer(&mut json, step)?;
        json.push(b'\n');
        kept += 1;
    }
    steps.truncate(kept);
    Ok(if json.is_empty() { json } else { zstd::bulk::compress(&json, zstd::DEFAULT_COMPRESSION_LEVEL)? })
}

pub(super) fn unpack(packed: &[u8]) -> Result<Vec<Step>> {
    if packed.is_empty() {
        return Ok(Vec::new());
    }
    let json = zstd::bulk::decompress(packed, 2 * LARGEST_STEPS)?;
    serde_json::Deserializer::from_slice(&json).into_iter().map(|step| Ok(step?)).collect()
}

fn row(key: String, summary: &Summary, steps: &[Step], origin: &Origin) -> BuildRow {
    let counted = || steps.iter().filter(|step| step.kind == Kind::Step);
    let is_done = |step: &&Step| matches!(step.state, State::Cached | State::Executed | State::Shared);
    let at_work = steps.iter().filter(|step| summary.status == Status::Running && step.state == State::Running);
    let insight = summary.insight.as_ref();
    BuildRow {
        id: id::of_build(&key, &summary.reference),
        key,
        repo: String::new(),
        name: String::new(),
        status: summary.status,
        started: summary.started,
        duration_ms: duration(summary),
        commit: summary.commit.clone(),
        branch: summary.branch.clone(),
        deploy: summary.deploy.clone(),
        target: summary.target.clone(),
        by: origin.by.clone(),
        waited_ms: origin.waited_ms,
        hit_percent: insight.and_then(|it| it.hit_percent).map(i64::from),
        saved_ms: insight.map(|it| it.saved_ms),
        coverage_percent: insight.and_then(|it| it.coverage_percent).map(i64::from),
        steps: count(counted().count()),
        steps_done: count(counted().filter(is_done).count()),
        step: at_work.min_by_key(|step| step.started_ms).map(|step| label(&step.name)),
        error: summary.error.as_ref().map(|error| label(&error.message)),
        makes: makes(summary, steps).map(label),
    }
}

/// BuildKit does not learn the names of a bake's targets.
fn makes<'a>(summary: &'a Summary, steps: &'a [Step]) -> Option<&'a str> {
    let image = summary.images.iter().find_map(|image| image.name.as_deref());
    let file = steps.iter().find_map(|step| step.name.strip_prefix("[internal] load build definition from "));
    // Beside a status, the name of a step reads as the one at which the build has ended.
    let reached = || steps.iter().filter(|step| step.kind == Kind::Step && step.state != State::Skipped);
    let failed = reached().find(|step| step.state == State::Failed);
    let last = failed.or_else(|| reached().next_back()).map(|step| step.name.as_str());
    image.or(file.filter(|file| *file != "Dockerfile")).or(last)
}
