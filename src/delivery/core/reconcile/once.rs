//! One run per revision, whatever dies in between.
//!
//! A Job is created suspended: it is *held*. Its UID is then recorded in the status, by a write that fails
//! if the status has changed. Only the Job with the recorded UID is released. A second Job of the same
//! revision, made after a crash or by a former leader, therefore never starts.

use bko_base::write::Write;
use bko_workload::job;
use k8s_openapi::api::batch::v1::{Job, JobSpec};

use super::build::{Desired, annotate, hash, json};
use super::history;
use super::observed::{Observed, annotated, name, uid};
use super::obstacle::{self, POD_NOT_STARTING};
use super::plan::{Kind, Plan};
use super::verdict::{PROGRESSING, Verdict};
use crate::api::{ConcurrencyPolicy, Phase, Run, RunStatus, annotation, reason};

/// On a Job that is not released yet: its generation. A Job that a person has suspended lacks it, and stays so.
pub const HELD: &str = "datakit.infoblox.dev/held";
/// The reason while another run is in the way.
pub(crate) const WAITING_FOR_RUN: &str = "WaitingForRun";

/// Whether a Job waits for its release.
pub fn is_held(job: &Job) -> bool {
    annotated(&job.metadata, HELD).is_some()
}

/// The latest request for a run. Removing the annotation asks for nothing.
pub fn request<'a>(desired: &Desired<'a>) -> Option<&'a str> {
    let object = &desired.observed.object;
    let asked = annotated(&object.metadata, annotation::RUN).filter(|request| !request.is_empty());
    asked.or_else(|| object.status.as_ref()?.run_request.as_deref())
}

/// The name of the revision's Job. Stores are no part of it: a new password starts no run.
pub fn revision(desired: &Desired<'_>) -> String {
    let object = &desired.observed.object;
    let hash = hash(json(&(uid(&object.metadata), desired.digest(), &object.spec, request(desired))));
    let stem: String = desired.name().chars().take(41).collect();
    format!("{}-{hash}", stem.trim_end_matches(['-', '.']))
}

/// The next step of a batch package without a schedule.
pub fn converge(desired: &Desired<'_>, plan: &mut Plan) -> Result<Verdict, Verdict> {
    let run = match start(desired, desired.job()?, plan) {
        Ok(run) => run,
        Err(waiting) => return Ok(waiting),
    };
    let live = &desired.observed.live;
    plan.proven = run.status == RunStatus::Succeeded
        || live.unfinished().any(|job| uid(&job.metadata) == run.uid && live.works(job));
    Ok(judge(desired, &run))
}

/// Takes the revision one step towards its run. Returns the run once it is recorded, or what it waits for.
pub fn start(desired: &Desired<'_>, spec: JobSpec, plan: &mut Plan) -> Result<Run, Verdict> {
    let (id, jobs) = (revision(desired), &desired.observed.live.jobs);
    let found = jobs.iter().find(|job| name(&job.metadata) == id && desired.is_here(&job.metadata));
    let recorded = plan.status.history.iter().find(|run| run.id == id).cloned();
    plan.status.revision = Some(id.clone());
    let run = match (recorded, found) {
        (Some(run), _) => run,
        (None, Some(job)) => {
            if is_held(job) {
                make_way(desired, plan)?;
            }
            history::record(desired.observed, job, plan)
        }
        (None, None) => {
            // A run is replaced only by a Job that the API server has accepted.
            if desired.observed.object.spec.concurrency_policy != Some(ConcurrencyPolicy::Replace) {
                make_way(desired, plan)?;
            }
            plan.writes.push(Write::create(&held(desired, &id, spec)));
            return Err(starting(&id));
        }
    };
    plan.status.run_request = request(desired).map(str::to_owned);
    match found.filter(|job| is_held(job)) {
        Some(job) if uid(&job.metadata) == run.uid => plan.writes.push(Write::update(&released(job))),
        Some(second) => plan.delete(Kind::Job, &second.metadata),
        None => {}
    }
    Ok(run)
}

/// Deletes the Jobs that are held for an earlier spec.
pub(crate) fn drop_superseded(observed: &Observed, plan: &mut Plan) {
    for job in observed.live.unfinished() {
        if annotated(&job.metadata, HELD).is_some_and(|held| held != generation(observed)) {
            plan.delete(Kind::Job, &job.metadata);
        }
    }
}

fn generation(observed: &Observed) -> String {
    observed.object.metadata.generation.unwrap_or_default().to_string()
}

fn held(desired: &Desired<'_>, id: &str, spec: JobSpec) -> Job {
    let mut metadata = desired.metadata(id);
    annotate(&mut metadata, HELD, &generation(desired.observed));
    if let Some(request) = request(desired) {
        annotate(&mut metadata, annotation::RUN, request);
    }
    Job { metadata, spec: Some(JobSpec { suspend: Some(true), ..spec }), status: None }
}

fn released(job: &Job) -> Job {
    let mut job = job.clone();
    job.metadata.annotations.get_or_insert_default().remove(HELD);
    job.spec.get_or_insert_default().suspend = Some(false);
    job
}

fn starting(id: &str) -> Verdict {
    Verdict::waiting(PROGRESSING, format!("waiting for Job {id:?} to start"))
}

/// Applies `concurrencyPolicy`. Fails while another run is in the way.
fn make_way(desired: &Desired<'_>, plan: &mut Plan) -> Result<(), Verdict> {
    let policy = desired.observed.object.spec.concurrency_policy.unwrap_or_default();
    let id = revision(desired);
    // A held Job counts too: the cache may not show its release yet. If it is held indeed, it is pruned.
    let is_other = |job: &&Job| name(&job.metadata) != id || !desired.is_here(&job.metadata);
    let mut way = Ok(());
    for other in desired.observed.live.unfinished().filter(is_other).filter(|_| policy != ConcurrencyPolicy::Allow) {
        if policy == ConcurrencyPolicy::Replace || is_stuck(desired, other, plan) {
            plan.delete(Kind::Job, &other.metadata);
        }
        let message = format!("waiting for Job {:?} to finish (concurrencyPolicy {policy:?})", name(&other.metadata));
        way = Err(Verdict::waiting(WAITING_FOR_RUN, message));
    }
    way
}

/// Whether a Job cannot start. It would never end, and keep out the very revision that mends it.
pub(crate) fn is_stuck(desired: &Desired<'_>, job: &Job, plan: &mut Plan) -> bool {
    obstacle::plan_next_look(desired.observed, plan);
    obstacle::of_job(desired.observed, job).is_some()
}

/// What a run means for its PackageDeployment.
pub fn judge(desired: &Desired<'_>, run: &Run) -> Verdict {
    let (reason, told) = history::tell(run);
    match run.status {
        RunStatus::Running => running(desired, run),
        RunStatus::Succeeded => Verdict::ready(reason, told).during(Phase::Completed),
        RunStatus::Failed | RunStatus::Aborted => {
            Verdict::stalled(reason, format!("{told}; `bko-install pkg run {}` starts another run", desired.name()))
        }
    }
}

fn running(desired: &Desired<'_>, run: &Run) -> Verdict {
    let (live, id) = (&desired.observed.live, &run.id);
    let Some(job) = live.jobs.iter().find(|job| uid(&job.metadata) == run.uid && job::has_started(job)) else {
        return starting(id);
    };
    if let Some(why) = obstacle::of_job(desired.observed, job) {
        return Verdict::waiting(POD_NOT_STARTING, format!("waiting for the pod of Job {id:?}: {why}"));
    }
    let message = match history::attempts(run) {
        Some(attempts) => format!("Job {id:?} is retrying: {attempts}"),
        None if obstacle::podless_since(desired.observed, job).is_some() => {
            format!("Job {id:?} has no pod yet: see its Events for the reason")
        }
        None => format!("Job {id:?} has started"),
    };
    Verdict::ready(reason::JOB_RUNNING, message).during(Phase::Running)
}
