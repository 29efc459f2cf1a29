//! The history's answers, as far as the projects alone can give them. Pure.

use std::cmp::Reverse;

use bko_api::{Outcome, Problem, Reason};
use bko_farm_core::provisioner::project::{ActiveBuild, Detail, FinishedBuild, Phase, Summary};
use bko_farm_core::status::READY;
use bko_farm_history_core::answer::{
    Attention, BuildRow, Figures, LastBuild, Overview, PhaseCount, ProjectList, ProjectRow,
};
use bko_farm_history_core::id;
use bko_farm_history_core::mirror::Project;
use bko_farm_history_core::question::{PAGE, Projects};
use bko_farm_history_core::report::Status;
use jiff::Timestamp;

use crate::words;

/// Of each list of an overview.
const MOST: usize = PAGE as usize;
const RECENT: usize = 10;

/// With the message of its condition `Ready`, and its place in the queue.
pub(crate) fn project(detail: &Detail, queue: &[String]) -> Project {
    let ready = detail.conditions.iter().find(|condition| condition.type_ == READY);
    Project { message: ready.map(|ready| ready.message.clone()), ..placed(&detail.summary, queue) }
}

fn placed(summary: &Summary, queue: &[String]) -> Project {
    let position = (1..).zip(queue).find(|(_, key)| **key == summary.key).map(|(place, _)| place);
    Project { position, ..summary.into() }
}

/// It has no figures.
pub(crate) fn overview(all: &[Summary], queue: &[String]) -> Overview {
    let of = |phase| all.iter().filter(move |project| project.phase == phase);
    let mut running = Vec::from_iter(of(Phase::Warm).flat_map(running));
    let mut recent = Vec::from_iter(all.iter().filter_map(|it| Some(finished(it, it.last_build.as_ref()?))));
    let mut queued = Vec::from_iter(of(Phase::Scaling).chain(of(Phase::Pending)).map(|it| placed(it, queue)));
    let (running_total, queued_total) = (count(running.len()), count(queued.len()));
    for (rows, most) in [(&mut running, MOST), (&mut recent, RECENT)] {
        rows.sort_by_key(|row| Reverse(row.started));
        rows.truncate(most);
    }
    queued.sort_by_key(|project| project.position);
    queued.truncate(MOST);
    let attention = of(Phase::Failed).take(MOST).map(Project::from).map(|project| Attention {
        reason: "Failed".into(),
        message: words::standing(&project, None),
        project,
    });
    let phases = Phase::ALL.map(|phase| PhaseCount { phase: phase.as_str().into(), count: count(of(phase).count()) });
    let (phases, attention) = (phases.into(), attention.collect());
    Overview { running, running_total, queued, queued_total, phases, recent, attention, ..Overview::default() }
}

/// An order that needs figures gives that of the repositories, and says so.
pub(crate) fn projects(all: &[Summary], asked: &Projects) -> Outcome<ProjectList> {
    let words = asked.q.to_lowercase();
    let mut found = Vec::from_iter(all.iter().filter(|it| {
        let text = format!("{} {} {} {} {}", it.repo, it.name, it.target, it.arch, it.key).to_lowercase();
        asked.phase.is_none_or(|phase| phase == it.phase) && words.split_whitespace().all(|word| text.contains(word))
    }));
    let sort = sort(&mut found, asked.sort.as_deref().unwrap_or("repo"))?.to_owned();
    let (total, pages) = (count(found.len()), count(found.len().div_ceil(MOST).max(1)));
    let page = asked.page.clamp(1, pages);
    let rows = found.into_iter().skip((page as usize - 1) * MOST).take(MOST).map(|summary| {
        let last = summary.last_build.as_ref().map(|build| finished(summary, build));
        let last_build = last.map(|BuildRow { id, status, started, .. }| LastBuild { id, status, started });
        ProjectRow { project: summary.into(), week: Figures::default(), last_build }
    });
    Ok(ProjectList { rows: rows.collect(), total, page, pages, sort })
}

fn sort<'a>(found: &mut [&Summary], order: &'a str) -> Outcome<&'a str> {
    found.sort_by_cached_key(|it| (it.repo.to_lowercase(), it.name.to_lowercase()));
    match order.strip_prefix('-').unwrap_or(order) {
        "repo" => {}
        "name" => found.sort_by_cached_key(|it| it.name.to_lowercase()),
        "arch" => found.sort_by_key(|it| it.arch.as_str()),
        "phase" => found.sort_by_key(|it| it.phase.as_str()),
        "cache" => found.sort_by_key(|it| it.cache.map(|room| room.bytes_used)),
        "last" => found.sort_by_key(|it| it.last_build.as_ref().map(|build| build.completed)),
        "builds" | "failed" | "hit" | "saved" => return Ok("repo"),
        _ => {
            let error = "sort: expected repo, name, arch, phase, builds, failed, hit, saved, cache or last";
            return Err(Problem::new(Reason::Invalid, error).hint("put - before the name to sort in descending order"));
        }
    }
    if order.starts_with('-') {
        found.reverse();
    }
    Ok(order)
}

/// Where BuildKit is not heard, all builds in flight make one row.
fn running(project: &Summary) -> Vec<BuildRow> {
    let Some(builds) = &project.active_builds else {
        return Vec::from_iter(project.in_flight.since.map(|since| row(project, "", since)));
    };
    let active = |build: &ActiveBuild| {
        let (started, steps) = (build.started.or(project.in_flight.since)?, build.steps.unwrap_or_default());
        let row = row(project, &build.reference, started);
        Some(BuildRow { steps: steps.total, steps_done: steps.completed, step: build.step.clone(), ..row })
    };
    builds.iter().filter_map(active).collect()
}

pub(crate) fn finished(project: &Summary, build: &FinishedBuild) -> BuildRow {
    let insight = build.insight.as_deref();
    BuildRow {
        status: match build.error.as_deref() {
            None => Status::Succeeded,
            Some("Cancelled") => Status::Canceled,
            Some(_) => Status::Failed,
        },
        duration_ms: build.duration_ms.and_then(|millis| millis.try_into().ok()),
        by: build.by.clone(),
        waited_ms: insight.map(|insight| insight.waited_ms),
        hit_percent: insight.and_then(|insight| insight.hit_percent).map(Into::into),
        saved_ms: insight.map(|insight| insight.saved_ms),
        coverage_percent: insight.and_then(|insight| insight.coverage_percent).map(Into::into),
        error: build.error.clone(),
        ..row(project, &build.reference, build.started.unwrap_or(build.completed))
    }
}

fn row(project: &Summary, reference: &str, started: Timestamp) -> BuildRow {
    BuildRow {
        id: id::of_build(&project.key, reference),
        key: project.key.clone(),
        repo: project.repo.clone(),
        name: project.name.clone(),
        status: Status::Running,
        started,
        duration_ms: None,
        commit: None,
        branch: None,
        deploy: None,
        target: None,
        by: None,
        waited_ms: None,
        hit_percent: None,
        saved_ms: None,
        coverage_percent: None,
        steps: 0,
        steps_done: 0,
        step: None,
        error: None,
        makes: None,
    }
}

fn count(length: usize) -> u32 {
    length.try_into().unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::fixture::{at, summary};

    #[test]
    fn the_projects_alone_say_what_runs_waits_and_needs_a_person() {
        let active = json!([{"ref": "x", "started": at(5), "steps": {"total": 5, "cached": 1, "completed": 2}}]);
        let all = [
            summary("heard", json!({"phase": "Warm", "activeBuilds": active})),
            summary("unheard", json!({"phase": "Warm", "inFlight": {"count": 1, "since": at(9)}})),
            summary("second", json!({"phase": "Scaling", "inFlight": {"count": 1, "since": at(9)}})),
            summary("first", json!({"phase": "Scaling"})),
            summary("broken", json!({"phase": "Failed", "reason": "ImageNotFound"})),
            summary("idle", json!({"lastBuild": {"ref": "y", "completed": at(1), "error": "exit code: 1"}})),
        ];
        let shown = overview(&all, &["first".into(), "second".into()]);
        let running = Vec::from_iter(shown.running.iter().map(|row| (row.key.as_str(), row.steps_done)));
        assert_eq!(running, [("unheard", 0), ("heard", 2)]);
        let queued = Vec::from_iter(shown.queued.iter().map(|project| (project.key.as_str(), project.position)));
        assert_eq!(queued, [("first", Some(1)), ("second", Some(2))]);
        assert_eq!(Vec::from_iter(shown.phases.iter().map(|phase| phase.count)), [0, 1, 2, 2, 1]);
        assert_eq!((shown.attention[0].project.key.as_str(), shown.recent[0].status), ("broken", Status::Failed));
    }

    #[test]
    fn projects_are_searched_then_sorted_then_paged() {
        let of = |number: usize| summary(&format!("p{number}"), json!({"name": format!("Api-{number:03}")}));
        let all = Vec::from_iter((0..150).map(of).chain([summary("web", json!({"phase": "Warm"}))]));
        let list = |q: &str, phase, sort: &str, page| {
            let list = projects(&all, &Projects { q: q.into(), phase, sort: Some(sort.into()), page })?;
            Ok::<_, Problem>((list.rows[0].project.key.clone(), list.total, list.page, list.sort))
        };
        assert_eq!(list("SHOP api", None, "-name", 9), Ok(("p49".into(), 150, 2, "-name".into())));
        assert_eq!(list("", Some(Phase::Warm), "-hit", 0), Ok(("web".into(), 1, 1, "repo".into())));
        assert_eq!(list("", None, "colour", 1).unwrap_err().reason, Reason::Invalid);
    }
}
