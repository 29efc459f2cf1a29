//! Starts a pod during the step before its own, so that it does not have to start when its turn comes.
//!
//! In: a step that is still waiting. Out: the next step's Jobs, whose pods wait at a gate. IO: none.
//!
//! The scratch servers open the gate, since the controller can neither reach nor change a pod. Nothing depends on a
//! head start: the next step begins as always, and creates the Jobs that it does not find.

use bko_apps_core::api::RehearsalStep;
use bko_workload::fields::node_name;

use super::planner::{Planner, StepResult};
use super::{checks, copies, migration, servers};
use crate::jobs;
use crate::jobs::state::ObservedJob;
use crate::rehearsal_agent::Stage;

/// Until this second of the step `Restore`, the release command's Job may be created early.
const LAST_START_SECOND: i64 = 20;
/// After this second of the step `Restore`, that Job is deleted if its pod has no node. It may need the room of a
/// restore, and would use up its timeouts while it waits.
const LAST_SECOND_WITHOUT_NODE: i64 = 30;

/// Plans the head start for what follows `waiting`. That step must be unfinished, since a Job that is planned here is
/// not found in the same pass.
pub(super) fn plan(planner: &mut Planner<'_>, waiting: RehearsalStep) {
    // Findings never fail a rehearsal, so the checks are certain to follow. Their pods disturb no lock time any more.
    let has_migrated = planner.status.report.migration.as_ref().is_some_and(|run| run.exit_code == Some(0));
    match waiting {
        _ if planner.is_update() || !servers::have_gates(planner) => {}
        RehearsalStep::Restore => plan_command(planner),
        RehearsalStep::Migrate if has_migrated => attempt(planner, checks::start_early),
        _ => {}
    }
}

/// Starts the release command's pod, once it cannot take the place of a server or a restore on a node.
fn plan_command(planner: &mut Planner<'_>) {
    let age = planner.age(planner.status.step_since.as_ref());
    if let Some(job) = planner.job(migration::JOB) {
        let is_placed = has_node(ObservedJob::new(job, &planner.observed.pods, planner.now));
        if age > LAST_SECOND_WITHOUT_NODE && !is_placed && job.metadata.deletion_timestamp.is_none() {
            planner.plan.writes.push(jobs::pod::delete(job));
        }
        return;
    }
    let are_restores_placed = planner
        .databases()
        .into_iter()
        .all(|name| copies::is_restored(planner, name) || copies::restore_job(planner, name).is_some_and(has_node));
    if age <= LAST_START_SECOND && are_restores_placed {
        attempt(planner, |planner| migration::start(planner, Some(Stage::Surveyed)));
    }
}

fn has_node(observed: ObservedJob<'_>) -> bool {
    observed.pod.and_then(node_name).is_some()
}

/// Plans the writes of `start` unless it fails, as it does until all servers are ready. The regular start reports an
/// error that lasts.
fn attempt<'a, T>(planner: &mut Planner<'a>, start: impl FnOnce(&mut Planner<'a>) -> StepResult<T>) {
    let count = planner.plan.writes.len();
    if start(planner).is_err() {
        planner.plan.writes.truncate(count);
    }
}
