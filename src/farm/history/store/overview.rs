//! The whole farm: what runs, what waits, and what needs a person.

use bko_farm_core::provisioner::project::Phase;
use bko_farm_history_core::answer::{Attention, Overview, PhaseCount};
use bko_farm_history_core::mirror::Project;
use bko_farm_history_core::question::{Builds, PAGE};
use bko_farm_history_core::report::Status;
use rusqlite::Connection;

use super::builds::{self, ROW};
use super::error::Result;
use super::live::Live;
use super::projects::{self, FAILING};
use super::sql::{self, HOUR};
use super::{list, sums};

/// A daemon is stuck when its start takes longer, its time in the queue aside.
const STUCK_MINUTES: i64 = 10;

pub(super) fn overview(db: &Connection, live: &Live, now: i64) -> Result<Overview> {
    let running = list::builds(db, live, &Builds { status: Some(Status::Running), ..Builds::default() })?.rows;
    let recent = format!(
        "SELECT {ROW} FROM builds CROSS JOIN details USING (seq) WHERE status != 'running'
        ORDER BY started DESC LIMIT 10"
    );
    let notable = "SELECT project, is_failing FROM projects NOT INDEXED WHERE is_notable OR is_failing ORDER BY words";
    let notable: Vec<(Project, bool)> = sql::all(db, notable, [], |row| Ok((sql::json(row, 0)?, row.get(1)?)))?;
    let mut queued = Vec::from_iter(notable.iter().map(|(project, _)| project).filter(|it| projects::waits(it)));
    queued.sort_by_key(|project| project.position);
    let mut attention = Vec::from_iter(notable.iter().filter_map(|(it, is_failing)| need(it, *is_failing, now)));
    attention.sort_by_key(|(gravity, _)| *gravity);
    let (hours, day) = sums::periods(db, sums::FARM, HOUR, 24, now)?;
    Ok(Overview {
        running,
        running_total: sql::value(db, "SELECT count(*) FROM builds WHERE status = 'running'", [])?.unwrap_or(0),
        queued_total: u32::try_from(queued.len()).unwrap_or(u32::MAX),
        queued: queued.into_iter().take(PAGE as usize).cloned().collect(),
        phases: Phase::ALL.into_iter().map(|phase| count(db, phase)).collect::<Result<_>>()?,
        day,
        hours,
        recent: sql::all(db, &recent, [], builds::row)?,
        attention: attention.into_iter().take(PAGE as usize).map(|(_, attention)| attention).collect(),
    })
}

fn count(db: &Connection, phase: Phase) -> Result<PhaseCount> {
    let count = sql::value(db, "SELECT count(*) FROM projects WHERE phase = ?", [projects::rank(phase)])?;
    Ok(PhaseCount { phase: phase.as_str().to_owned(), count: count.unwrap_or(0) })
}

/// The gravest reason for a person to look at a project, with its rank. A fork's failures are its author's matter.
fn need(project: &Project, is_failing: bool, now: i64) -> Option<(u8, Attention)> {
    let said = project.message.as_ref().or(project.reason.as_ref());
    let because = |what: String| said.map(|why| format!("{what}: {why}")).unwrap_or(what);
    let is_late = project.since.is_some_and(|since| now - since.as_millisecond() > STUCK_MINUTES * 60_000);
    let is_starting = matches!(project.phase, Phase::Pending | Phase::Scaling) && project.position.is_none();
    let (gravity, reason, message) = if project.phase == Phase::Failed {
        (0, "Failed", because("the project's daemon cannot start".into()))
    } else if is_starting && is_late {
        (1, "Stuck", because(format!("the project's daemon has not been ready for more than {STUCK_MINUTES} minutes")))
    } else if projects::is_full(project) {
        (2, "CacheFull", "the project's cache volume is nearly full".into())
    } else if is_failing && !project.fork {
        (3, "Failing", format!("the last {FAILING} builds failed"))
    } else {
        return None;
    };
    Some((gravity, Attention { project: project.clone(), reason: reason.into(), message }))
}
