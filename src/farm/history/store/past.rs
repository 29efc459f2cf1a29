//! The past of one project: its days, its builds, and the steps that cost it most.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use bko_farm_core::insight;
use bko_farm_history_core::answer::{BuildRow, ProjectHistory, StepRow};
use bko_farm_history_core::bounds::Bounds;
use bko_farm_history_core::question::Builds;
use bko_farm_history_core::report::{Kind, State, Status, Step};
use rusqlite::Connection;

use super::error::Result;
use super::live::Live;
use super::sql::{self, DAY};
use super::{entry, list, projects, routes, sums};

const BUILDS: u32 = 50;
/// Older builds are left out of the ranking once it has so many steps.
const MOST_STEPS: usize = 20_000;
const RANKED: usize = 10;

pub(super) fn history(db: &Connection, live: &Live, key: &str, bounds: &Bounds, now: i64) -> Result<ProjectHistory> {
    // Lists and sums read such a key as the whole farm.
    if key.trim().is_empty() {
        return Ok(ProjectHistory::default());
    }
    let asked = Builds { project: Some(key.to_owned()), limit: Some(BUILDS), ..Builds::default() };
    let builds = list::builds(db, live, &asked)?.rows;
    let (days, month) = sums::periods(db, key, DAY, 30, now)?;
    let mut ran = across(&steps(db, &builds)?);
    ran.retain(|step| step.misses > 0);
    ran.sort_by_key(|step| Reverse(step.median_ms));
    let slowest = ran.iter().take(RANKED).cloned().collect();
    ran.sort_by_key(|step| Reverse((step.misses, step.total_ms)));
    ran.truncate(RANKED);
    let total = sums::between(db, key, sums::oldest(bounds, now), now)?;
    let (project, waiting) = (projects::get(db, key)?, routes::waiting(db, key)?);
    Ok(ProjectHistory { project, month, total, days, builds, waiting, slowest, most_missed: ran })
}

/// Of the builds that have ended, in their order.
fn steps(db: &Connection, builds: &[BuildRow]) -> Result<Vec<Step>> {
    let mut steps = Vec::new();
    for build in builds.iter().filter(|build| build.status != Status::Running) {
        let packed = "SELECT data FROM builds JOIN steps USING (seq) WHERE id = ?";
        let mut own = entry::unpack(&sql::value::<Vec<u8>>(db, packed, [&build.id])?.unwrap_or_default())?;
        key_by_name(&mut own);
        steps.extend(own);
        if steps.len() >= MOST_STEPS {
            break;
        }
    }
    Ok(steps)
}

/// A stored key changes with every earlier step. To a reader, a step is its stage and its command, and which of the
/// steps with these it is in its build.
fn key_by_name(steps: &mut [Step]) {
    let mut seen: BTreeMap<String, usize> = BTreeMap::new();
    for step in steps.iter_mut().filter(|step| step.kind == Kind::Step) {
        let name = insight::key(&step.name, []);
        let count = seen.entry(name.clone()).or_default();
        *count += 1;
        step.key = format!("{name} {count}");
    }
}

/// One row for each key, out of steps with the newest first.
fn across(steps: &[Step]) -> Vec<StepRow> {
    let mut by_key: BTreeMap<&str, Vec<&Step>> = BTreeMap::new();
    // Shared work counts in the build that has done it.
    let counts = |step: &&Step| matches!(step.state, State::Cached | State::Executed | State::Failed);
    for step in steps.iter().filter(|step| step.kind == Kind::Step).filter(counts) {
        by_key.entry(&step.key).or_default().push(step);
    }
    by_key.values().map(|runs| row(runs)).collect()
}

fn row(runs: &[&Step]) -> StepRow {
    let missed = Vec::from_iter(runs.iter().filter(|step| step.state != State::Cached));
    let mut took = Vec::from_iter(missed.iter().map(|step| step.took_ms));
    took.sort_unstable();
    let mut reasons: BTreeMap<&String, usize> = BTreeMap::new();
    for reason in missed.iter().filter_map(|step| step.miss.as_ref()) {
        *reasons.entry(reason).or_default() += 1;
    }
    // Of equally frequent reasons, the newest.
    let main = missed.iter().filter_map(|step| Some((reasons.get(step.miss.as_ref()?)?, step)));
    let main = main.min_by_key(|(count, _)| Reverse(*count)).map(|(_, step)| step);
    StepRow {
        name: runs.first().map(|step| step.name.clone()).unwrap_or_default(),
        builds: u32::try_from(runs.len()).unwrap_or(u32::MAX),
        misses: u32::try_from(missed.len()).unwrap_or(u32::MAX),
        median_ms: took.get(took.len() / 2).copied().unwrap_or(0),
        total_ms: took.iter().sum(),
        reason: main.and_then(|step| step.miss.clone()),
        input: main.and_then(|step| step.missed_input.clone()),
    }
}
