//! The Jobs of a schedule, as its runs.

use bko_base::object::Live;
use bko_base::{json, printable};
use bko_workload::{job, owner, parts, pod};
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{OwnerReference, Time};
use kube_core::ResourceExt as _;
use serde_json::Value;

use crate::api::{InstanceExit, NotStarted, RunResult, ScheduleStatus, ScheduledRun, label};
use crate::reconcile::context::{Pass, Step, label};
use crate::reconcile::rollout::hints;
use crate::reconcile::{Write, masking};

/// As `kubectl create job --from` marks a Job.
const MANUAL: (&str, &str) = ("cronjob.kubernetes.io/instantiate", "manual");
/// On a Job that the controller ends: its [`RunResult`].
const ENDED_AS: &str = "shpyrd.io/ended-as";
/// The reason of a Job, and of a pod.
const LATE: &str = "DeadlineExceeded";

fn all<'a>(pass: &Pass<'a>, process: &str) -> Vec<&'a Job> {
    Vec::from_iter(pass.observed.jobs.iter().filter(|job| label(&job.metadata, label::PROCESS) == Some(process)))
}

pub(super) fn under_way<'a>(pass: &Pass<'a>, process: &str) -> impl Iterator<Item = &'a Job> + use<'a> {
    all(pass, process).into_iter().filter(|job| job::end(job).is_none())
}

pub(super) fn find<'a>(pass: &Pass<'a>, name: &str) -> Option<&'a Job> {
    pass.observed.jobs.iter().find(|job| job.metadata.name.as_deref() == Some(name))
}

pub(super) fn is_manual(job: &Job) -> bool {
    job.annotations().get(MANUAL.0).is_some_and(|value| value == MANUAL.1)
}

/// A Job of a CronJob's template. The CronJob owns it, and so deletes it as it does its own.
pub(super) fn manual(name: &str, wanted: &Value, live: Live<'_>) -> Option<Job> {
    let template = json::from_value::<CronJob>(wanted).ok()?.spec.job_template;
    let owner = owner::reference("batch/v1", "CronJob", live.name()?, live.uid()?);
    let mut metadata = parts::metadata(live.namespace()?, name, &[]);
    metadata.labels = template.metadata.and_then(|metadata| metadata.labels);
    metadata.annotations = Some(parts::string_map(&[MANUAL]));
    metadata.owner_references = Some(vec![OwnerReference { controller: Some(true), ..owner }]);
    Some(Job { metadata, spec: template.spec, status: None })
}

/// Lets a run's deadline pass. A Job that is deleted instead would let the next run begin while its pod still stops.
pub(super) fn end(pass: &mut Pass<'_>, name: &str, result: RunResult) {
    let Some(mut job) = find(pass, name).cloned() else { return };
    job.annotations_mut().insert(ENDED_AS.into(), format!("{result:?}"));
    job.spec.iter_mut().for_each(|spec| spec.active_deadline_seconds = Some(1));
    pass.write(Write::update(&job));
}

/// Notes the run that is under way, and the last one. Pods are read only for a run that has newly ended.
pub(super) fn observe(pass: &Pass<'_>, process: &str, status: &mut ScheduleStatus) -> Step {
    status.running = under_way(pass, process).min_by_key(|job| job.creation_timestamp()).map(begun);
    let mut ended = Vec::from_iter(all(pass, process).into_iter().filter_map(|job| Some((job, job::end(job)?))));
    ended.sort_by_key(|(job, end)| (end.at, job.creation_timestamp()));
    let succeeded = ended.iter().filter(|(_, end)| end.failure.is_none()).filter_map(|(_, end)| end.at.map(Time));
    status.last_succeeded_at = succeeded.chain(status.last_succeeded_at.take()).max();
    let Some((job, end)) = ended.pop() else { return Ok(()) };
    let ended_at = end.at.map(Time);
    if status.last.as_ref().is_some_and(|last| last.name == job.name_any() || last.ended_at > ended_at) {
        return Ok(());
    }
    let pods = if end.failure.is_some() { job::pods(job, pass.pods()?) } else { Vec::new() };
    let run = ScheduledRun { ended_at, ..begun(job) };
    let release = pass.release(run.release);
    let quote = |text: &str| release.and_then(|release| masking::clean(pass, release, text)).unwrap_or_default();
    let run = concluded(run, &end, &pods, process, &quote);
    if run.result == Some(RunResult::Succeeded) && run.started_at >= status.last_skipped_at {
        status.skipped = 0;
    }
    status.last = Some(run);
    Ok(())
}

fn begun(job: &Job) -> ScheduledRun {
    ScheduledRun {
        name: job.name_any(),
        release: label(&job.metadata, label::RELEASE).and_then(|number| number.parse().ok()),
        manual: is_manual(job),
        started_at: job.creation_timestamp(),
        result: job.annotations().get(ENDED_AS).and_then(|word| json::from_value(&word.as_str().into()).ok()),
        ..ScheduledRun::default()
    }
}

/// `end` is how its Job ended, and `quote` makes the runtime's words fit for a status.
fn concluded(
    run: ScheduledRun,
    end: &job::End,
    pods: &[&Pod],
    container: &str,
    quote: &dyn Fn(&str) -> String,
) -> ScheduledRun {
    let exit = job::last_exit(pods, container);
    let of_pod = pods.iter().find_map(|pod| pod.status.as_ref()?.reason.as_deref());
    let mut not_started = None;
    let (result, message) = match (end.failure.as_deref(), run.result, exit) {
        (None, ..) => (RunResult::Succeeded, "succeeded".to_owned()),
        (_, Some(RunResult::Stopped), _) => (RunResult::Stopped, "was stopped".into()),
        (_, Some(RunResult::Replaced), _) => (RunResult::Replaced, "was replaced by a release".into()),
        _ if of_pod == Some(LATE) => (RunResult::TimedOut, "timed out".into()),
        // The Job's deadline is the later one, so no node has had its pod for all that time.
        _ if end.has_timed_out => {
            not_started = Some(NotStarted::Unscheduled);
            (RunResult::TimedOut, "timed out, and may have lacked a node or a quota".into())
        }
        (.., Some(exit)) if exit.reason.as_deref() == Some("OOMKilled") => {
            (RunResult::Failed, "ran out of memory".into())
        }
        (.., Some(exit)) if exit.reason.as_deref() == Some("StartError") => {
            let said = quote(pod::start_error(exit).unwrap_or_default());
            let why = hints::of_start_error(&said, container).map_or(said, |(why, _)| why);
            let colon = if why.is_empty() { "" } else { ": " };
            not_started = Some(NotStarted::StartError);
            (RunResult::Failed, format!("could not start its command{colon}{}", printable::line(&why, 300)))
        }
        (.., Some(exit)) if of_pod.is_none() => {
            (RunResult::Failed, format!("failed with exit code {}", exit.exit_code))
        }
        _ => {
            let over_limit = pods.iter().find_map(|pod| InstanceExit::for_temporary_files(pod));
            let lost = || format!("lost its pod ({})", printable::line(of_pod.unwrap_or("Deleted"), 60));
            (RunResult::Failed, over_limit.map_or_else(lost, |exit| exit.message))
        }
    };
    let exit_code = if end.failure.is_none() { Some(0) } else { exit.map(|exit| exit.exit_code) };
    ScheduledRun { result: Some(result), exit_code, not_started, message: Some(message), ..run }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_end_of_a_scheduled_run_is_told_by_its_cause() {
        let told = |ended_as, failure: Option<&str>, reason: Option<&str>, exit: Value| {
            let container = json!({
                "name": "report", "image": "", "imageID": "", "ready": false, "restartCount": 0,
                "state": {"terminated": exit},
            });
            let pod = json!({"metadata": {}, "status": {"reason": reason, "containerStatuses": [container]}});
            let run = ScheduledRun { result: ended_as, ..ScheduledRun::default() };
            let quote = |text: &str| text.replace("hunter2", "***");
            let end = job::End { at: None, failure: failure.map(str::to_owned), has_timed_out: failure == Some(LATE) };
            let run = concluded(run, &end, &[&json::from_value(&pod).unwrap()], "report", &quote);
            let not_started = run.not_started.map(|why| format!(" ({why:?})")).unwrap_or_default();
            format!("{:?}{not_started}: {}", run.result.unwrap(), run.message.unwrap())
        };
        let (failed, stopped, code) = (Some("BackoffLimitExceeded"), Some(RunResult::Stopped), json!({"exitCode": 3}));
        assert_eq!(told(None, failed, None, code.clone()), "Failed: failed with exit code 3");
        assert_eq!(told(None, failed, Some("Evicted"), code.clone()), "Failed: lost its pod (Evicted)");
        assert_eq!(
            told(None, failed, None, json!({"exitCode": 137, "reason": "OOMKilled"})),
            "Failed: ran out of memory"
        );
        assert_eq!(told(None, failed, Some(LATE), json!({"exitCode": 0})), "TimedOut: timed out");
        assert!(
            told(None, Some(LATE), None, Value::Null)
                .starts_with("TimedOut (Unscheduled): timed out, and may have lacked")
        );
        assert_eq!(told(stopped, Some(LATE), None, code), "Stopped: was stopped");
        for (said, why) in [
            (
                "runc create failed: exec: \"nodee\": executable file not found in $PATH",
                ": the image does not contain \"nodee\"",
            ),
            ("runc create failed: exec: \"./job\": permission denied", ": \"./job\" is not executable"),
            ("cannot enter hunter2", ": cannot enter ***"),
            ("", ""),
        ] {
            let exit = json!({"exitCode": 128, "reason": "StartError", "message": said});
            assert_eq!(
                told(None, failed, None, exit),
                format!("Failed (StartError): could not start its command{why}")
            );
        }
        assert_eq!(told(stopped, None, None, Value::Null), "Succeeded: succeeded");
    }
}
