//! A batch package on a schedule: one CronJob, and one more Job for each request.

use bko_base::write::Write;
use bko_workload::job::{self, Schedule};
use k8s_openapi::api::batch::v1::{CronJob, CronJobSpec, Job, JobSpec};

use super::build::{Desired, annotate, covers, hash, is_current, json, overlaid};
use super::observed::{Observed, annotated, is_scheduled};
use super::obstacle::POD_NOT_STARTING;
use super::plan::{Kind, Plan};
use super::verdict::{PROGRESSING, Verdict};
use super::{once, settings, shape};
use crate::api::{Phase, RunStatus};

/// On the Jobs of a CronJob: a hash of the package and of how it is run, without the stores.
const TEMPLATE: &str = "datakit.infoblox.dev/template";

/// The next step.
pub fn converge(desired: &Desired<'_>, schedule: &Schedule, plan: &mut Plan) -> Result<Verdict, Verdict> {
    let (run, live) = (desired.job()?, &desired.observed.live);
    let template = template(desired);
    let mut marks = desired.marks();
    annotate(&mut marks, TEMPLATE, &template);
    if !keep(desired, job::scheduled(marks, run.clone(), schedule), plan) {
        return Ok(Verdict::waiting(PROGRESSING, format!("waiting for CronJob {:?} to be written", desired.name())));
    }
    plan.proven = true;
    let is_outdated = |job: &&Job| is_scheduled(job) && annotated(&job.metadata, TEMPLATE) != Some(&template);
    for outdated in live.unfinished().filter(is_outdated) {
        if once::is_stuck(desired, outdated, plan) {
            plan.delete(Kind::Job, &outdated.metadata);
        }
    }
    Ok(serve_request(desired, run, plan).unwrap_or_else(|| judge(desired, schedule, plan)))
}

/// The value of [`TEMPLATE`]. A field that is not set adds nothing, so an upgrade outdates no Job.
fn template(desired: &Desired<'_>) -> String {
    let process = &desired.settings.process;
    let mut parts =
        vec![json(&desired.digest()), json(&process.resources), json(&process.account), json(&process.pull_secrets)];
    parts.extend(shape::fields(&desired.observed.object.spec).iter().map(json));
    hash(parts.into())
}

/// Writes the CronJob if it differs. Returns whether it was of this revision already.
fn keep(desired: &Desired<'_>, spec: CronJobSpec, plan: &mut Plan) -> bool {
    let wanted = json(&spec);
    let metadata = desired.revised(&wanted);
    let Some(live) = desired.observed.live.cron_jobs.iter().find(|live| desired.is_here(&live.metadata)) else {
        plan.writes.push(Write::create(&CronJob { metadata, spec, status: None }));
        return false;
    };
    let current = is_current(&live.metadata, &metadata);
    if !current || !covers(&json(&live.spec), &wanted) {
        let catches_up = would_catch_up(&live.spec, &spec);
        let next = CronJob { metadata: overlaid(&live.metadata, metadata), spec, status: None };
        plan.writes.push(if catches_up {
            Write::Reschedule(json(&next), desired.observed.now)
        } else {
            Write::update(&next)
        });
    }
    current
}

/// Kubernetes applies a new schedule to the past too, and starts at once what then looks missed.
fn would_catch_up(old: &CronJobSpec, new: &CronJobSpec) -> bool {
    let retimed = old.schedule != new.schedule || old.time_zone != new.time_zone;
    let widened = old.starting_deadline_seconds < new.starting_deadline_seconds;
    new.suspend != Some(true) && (retimed || widened || old.suspend == Some(true))
}

/// Starts one run for a new value of the run annotation. Returns what that waits for.
fn serve_request(desired: &Desired<'_>, run: JobSpec, plan: &mut Plan) -> Option<Verdict> {
    let is_new = once::request(desired) != plan.status.run_request.as_deref();
    let id = once::revision(desired);
    if is_new || plan.status.history.iter().any(|run| run.id == id && run.status == RunStatus::Running) {
        return once::start(desired, run, plan).err();
    }
    plan.status.revision = None;
    None
}

fn judge(desired: &Desired<'_>, schedule: &Schedule, plan: &Plan) -> Verdict {
    let (name, Schedule { cron, time_zone, .. }) = (desired.name(), schedule);
    let idle = if schedule.suspend {
        Verdict::ready("Suspended", format!("CronJob {name:?} is suspended"))
    } else {
        Verdict::ready("Scheduled", format!("CronJob {name:?} runs at {cron:?} ({time_zone})"))
    };
    let Some(last) = plan.status.history.first() else { return idle };
    // A failure under an earlier spec says nothing about this one.
    let since = plan.status.resolved.as_ref().and_then(|resolved| resolved.at.as_ref()).map(|at| at.0.as_second());
    let is_current = last.digest == desired.digest();
    let is_recent = last.start_time.as_ref().map(|time| time.0.as_second()) >= since;
    match (last.status, once::judge(desired, last)) {
        (RunStatus::Running, run) if is_current && run.reason == POD_NOT_STARTING => run,
        (RunStatus::Running, run) if is_current && run.reason != PROGRESSING && !schedule.suspend => run,
        (RunStatus::Running, _) => idle.during(Phase::Running),
        (RunStatus::Failed, run) if is_current && is_recent => run,
        _ => idle,
    }
}

/// Lets `suspend` through while nothing else can be applied. It is wanted most when something is broken.
pub(crate) fn suspend_if_asked(observed: &Observed, plan: &mut Plan) {
    if settings::is_suspended(&observed.object.spec) {
        observed.live.cron_jobs.iter().for_each(|live| suspend(live, plan));
    }
}

/// Lets `suspend` through alone, after the API server has refused what came with it.
pub(crate) fn suspend_first(observed: &Observed, plan: &mut Plan) {
    let refused = std::mem::take(&mut plan.writes);
    suspend_if_asked(observed, plan);
    if plan.writes.is_empty() {
        plan.writes = refused;
    }
}

/// Makes a CronJob start no more Jobs.
pub fn suspend(live: &CronJob, plan: &mut Plan) {
    if live.spec.suspend != Some(true) {
        let mut next = live.clone();
        next.spec.suspend = Some(true);
        plan.writes.push(Write::update(&next));
    }
}
