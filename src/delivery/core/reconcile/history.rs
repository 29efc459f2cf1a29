//! The runs that a status remembers. An entry outlives its Job, and does not change once it has ended.

use bko_base::printable;
use bko_workload::{job, pod};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::ContainerStateTerminated;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::build::{Desired, VERSION, hash, json};
use super::observed::{Observed, annotated, is_scheduled, name, uid};
use super::plan::Plan;
use super::settings::CONTAINER;
use crate::api::{HISTORY, PackageDeploymentStatus, Run, RunStatus, annotation, reason};

/// Closes the runs that have ended, and adds those that the CronJob has started.
pub fn follow(observed: &Observed, plan: &mut Plan) {
    let live = &observed.live;
    // A Job that cannot be seen is not gone.
    let is_visible = plan.status.namespace.as_ref().is_some_and(|namespace| live.namespaces.contains(namespace));
    for run in plan.status.history.iter_mut().filter(|run| run.status == RunStatus::Running) {
        match live.jobs.iter().find(|job| uid(&job.metadata) == run.uid) {
            Some(job) => close(observed, job, run),
            None if is_visible => {
                run.status = RunStatus::Aborted;
                run.completion_time = Some(Time(observed.now));
            }
            None => {}
        }
        plan.irreversible |= run.status != RunStatus::Running;
    }
    // A full history has dropped runs whose Jobs may still exist. They must not come back as new.
    let known_until = plan.status.last_schedule_time.clone().filter(|_| plan.status.history.len() >= HISTORY);
    let is_known = |job: &Job| plan.status.history.iter().any(|run| run.uid == uid(&job.metadata));
    let is_new = |job: &&Job| is_scheduled(job) && !is_known(job) && job.metadata.creation_timestamp > known_until;
    let mut new: Vec<&Job> = live.jobs.iter().map(|job| &**job).filter(is_new).collect();
    new.sort_by_key(|job| (&job.metadata.creation_timestamp, &job.metadata.name));
    for job in new {
        let started = record(observed, job, plan).start_time;
        plan.status.last_schedule_time = started.max(plan.status.last_schedule_time.take());
    }
}

/// Adds a Job as the newest run.
pub fn record(observed: &Observed, job: &Job, plan: &mut Plan) -> Run {
    let read = |key| annotated(&job.metadata, key).map(|text| text.chars().take(128).collect::<String>());
    let mut run = Run {
        id: name(&job.metadata).to_owned(),
        uid: uid(&job.metadata).to_owned(),
        digest: read(annotation::DIGEST).unwrap_or_default(),
        version: read(VERSION).unwrap_or_default(),
        request: read(annotation::RUN),
        start_time: job.metadata.creation_timestamp.clone(),
        ..Run::default()
    };
    close(observed, job, &mut run);
    plan.irreversible |= run.status != RunStatus::Running;
    plan.status.history.insert(0, run.clone());
    run
}

fn close(observed: &Observed, job: &Job, run: &mut Run) {
    let exit = job::last_exit(&observed.live.pods_of(job), CONTAINER);
    run.failed_attempts = job.status.as_ref().and_then(|status| status.failed).filter(|failed| *failed > 0);
    let Some(end) = job::end(job) else {
        let failure = exit.filter(|exit| exit.exit_code != 0 && run.failed_attempts.is_some());
        run.last_exit = failure.map(describe).or(run.last_exit.take());
        return;
    };
    run.last_exit = None;
    run.status = if end.failure.is_some() { RunStatus::Failed } else { RunStatus::Succeeded };
    run.completion_time = Some(Time(end.at.unwrap_or(observed.now)));
    run.exit_code = exit.map(|exit| exit.exit_code);
    run.records_processed = exit.and_then(job::records);
    let cause = exit.map(|exit| describe(exit) + "; ").unwrap_or_default();
    run.message = end.failure.map(|failure| cause + &printable::line(&failure, 250));
}

fn describe(exit: &ContainerStateTerminated) -> String {
    let code = exit.exit_code;
    let text = match (exit.reason.as_deref().filter(|reason| *reason != "Error"), pod::start_error(exit)) {
        (Some(reason), Some(words)) => format!("exit code {code} ({reason}: {})", words.trim()),
        (Some(reason), None) => format!("exit code {code} ({reason})"),
        (None, _) => format!("exit code {code}"),
    };
    printable::line(&text, 500)
}

/// The failed attempts of a run that goes on.
pub fn attempts(run: &Run) -> Option<String> {
    let failed = run.failed_attempts.filter(|_| run.status == RunStatus::Running)?;
    let count = if failed == 1 { "1 attempt has failed".to_owned() } else { format!("{failed} attempts have failed") };
    Some(run.last_exit.as_ref().map_or_else(|| count.clone(), |exit| format!("{count}, the last with {exit}")))
}

/// Notes that a streaming or semantic package has become ready. Promotion takes that as evidence.
pub(crate) fn record_revision(desired: &Desired<'_>, status: &mut PackageDeploymentStatus) {
    let id = format!("{}-{}", desired.name(), hash(json(&[desired.settings.mode.as_str(), desired.digest()])));
    if status.history.first().is_none_or(|last| last.id != id) {
        let now = Some(Time(desired.observed.now));
        let run = Run {
            id,
            digest: desired.digest().to_owned(),
            version: desired.version().to_owned(),
            start_time: now.clone(),
            completion_time: now,
            status: RunStatus::Succeeded,
            ..Run::default()
        };
        status.history.insert(0, run);
    }
}

/// Drops the oldest entries, ended ones first. The current revision stays, or it would run again.
pub fn trim(status: &mut PackageDeploymentStatus) {
    while status.history.len() > HISTORY {
        let older = status.history.iter().enumerate().skip(1);
        let least =
            older.max_by_key(|(_, run)| (status.revision.as_ref() != Some(&run.id), run.status != RunStatus::Running));
        let place = least.map_or(HISTORY, |(place, _)| place);
        status.history.remove(place);
    }
    status.last_run = status.history.first().cloned().or(status.last_run.take());
}

/// The reason and the sentence that tell how a run stands.
pub fn tell(run: &Run) -> (&'static str, String) {
    let (reason, how) = match (run.status, run.records_processed) {
        (RunStatus::Running, _) => (reason::JOB_RUNNING, "was started".to_owned()),
        (RunStatus::Succeeded, None) => ("JobCompleted", "has succeeded".to_owned()),
        (RunStatus::Succeeded, Some(records)) => ("JobCompleted", format!("has succeeded (records: {records})")),
        (RunStatus::Failed, _) => ("JobFailed", format!("has failed: {}", run.message.as_deref().unwrap_or_default())),
        (RunStatus::Aborted, _) => ("JobAborted", "was deleted before its result was recorded".to_owned()),
    };
    (reason, format!("Job {:?} of version {} {how}", run.id, run.version))
}
