//! A run to its end, once or on a schedule, and its outcome.

use std::collections::BTreeSet;

use bko_base::readiness::{Trouble, Why};
use jiff::Timestamp;
use k8s_openapi::api::batch::v1::{
    CronJobSpec, Job, JobSpec, JobTemplateSpec, PodFailurePolicy, PodFailurePolicyOnExitCodesRequirement,
    PodFailurePolicyOnPodConditionsPattern, PodFailurePolicyRule,
};
use k8s_openapi::api::core::v1::{ContainerStateTerminated, Pod, PodSpec, PodTemplateSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use crate::pod;

/// When a Job gives up.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Limits {
    /// For all attempts together.
    pub deadline_seconds: Option<i64>,
    /// Attempts after the first. A disruption is no attempt.
    pub retries: i32,
    /// Exit codes after which nothing is tried again. Never 0.
    pub final_exit_codes: BTreeSet<i32>,
}

/// When a CronJob starts Jobs, and how many it keeps.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Schedule {
    /// Five fields, or a descriptor such as `@daily`.
    pub cron: String,
    /// An IANA name.
    pub time_zone: String,
    /// Whether no Job is started.
    pub suspend: bool,
    /// `Forbid`, `Replace` or `Allow`.
    pub concurrency: &'static str,
    /// How late a Job may still start.
    pub starting_deadline_seconds: i64,
    /// How many Jobs that succeeded are kept.
    pub keep_succeeded: i32,
    /// How many Jobs that failed are kept.
    pub keep_failed: i32,
}

/// A Job that never has two pods at once. `metadata` is the pods'.
pub fn spec(metadata: ObjectMeta, pod: PodSpec, limits: &Limits) -> JobSpec {
    let disruption =
        PodFailurePolicyOnPodConditionsPattern { type_: "DisruptionTarget".into(), status: Some("True".into()) };
    // The first rule that matches wins, and an evicted pod has an exit code too.
    let mut rules = vec![PodFailurePolicyRule {
        action: "Ignore".into(),
        on_exit_codes: None,
        on_pod_conditions: Some(vec![disruption]),
    }];
    if !limits.final_exit_codes.is_empty() {
        let codes = PodFailurePolicyOnExitCodesRequirement {
            container_name: pod.containers.first().map(|container| container.name.clone()),
            operator: "In".into(),
            values: limits.final_exit_codes.iter().copied().collect(),
        };
        rules.push(PodFailurePolicyRule {
            action: "FailJob".into(),
            on_exit_codes: Some(codes),
            on_pod_conditions: None,
        });
    }
    let pod = PodSpec { restart_policy: Some("Never".into()), ..pod };
    JobSpec {
        active_deadline_seconds: limits.deadline_seconds,
        backoff_limit: Some(limits.retries),
        pod_failure_policy: Some(PodFailurePolicy { rules }),
        pod_replacement_policy: Some("Failed".into()),
        template: PodTemplateSpec { metadata: Some(metadata), spec: Some(pod) },
        ..JobSpec::default()
    }
}

/// A CronJob that starts this Job. `metadata` is the Jobs'.
pub fn scheduled(metadata: ObjectMeta, job: JobSpec, schedule: &Schedule) -> CronJobSpec {
    CronJobSpec {
        schedule: schedule.cron.clone(),
        time_zone: Some(schedule.time_zone.clone()),
        suspend: Some(schedule.suspend),
        concurrency_policy: Some(schedule.concurrency.into()),
        starting_deadline_seconds: Some(schedule.starting_deadline_seconds),
        successful_jobs_history_limit: Some(schedule.keep_succeeded),
        failed_jobs_history_limit: Some(schedule.keep_failed),
        job_template: JobTemplateSpec { metadata: Some(metadata), spec: Some(job) },
    }
}

/// How a Job ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct End {
    /// When.
    pub at: Option<Timestamp>,
    /// Why it failed. `None` if it succeeded.
    pub failure: Option<String>,
    /// Whether it failed because it reached its `activeDeadlineSeconds`.
    pub has_timed_out: bool,
}

/// How a Job ended, if it has.
pub fn end(job: &Job) -> Option<End> {
    let mut conditions = job.status.as_ref()?.conditions.iter().flatten();
    let last = conditions.find(|c| c.status == "True" && matches!(c.type_.as_str(), "Complete" | "Failed"))?;
    let words: Vec<&str> = [&last.reason, &last.message].into_iter().filter_map(Option::as_deref).collect();
    let failure = (last.type_ == "Failed").then(|| words.join(": "));
    let has_timed_out = failure.is_some() && last.reason.as_deref() == Some("DeadlineExceeded");
    Some(End { at: last.last_transition_time.as_ref().map(|time| time.0), failure, has_timed_out })
}

/// Whether the Job controller has taken the Job up. kstatus calls such a Job current.
pub fn has_started(job: &Job) -> bool {
    job.status.as_ref().is_some_and(|status| status.start_time.is_some())
}

/// The pods of a Job, among others.
pub fn pods<'a>(job: &Job, all: impl IntoIterator<Item = &'a Pod>) -> Vec<&'a Pod> {
    let owned = |pod: &&Pod| {
        pod.metadata.owner_references.iter().flatten().any(|owner| Some(&owner.uid) == job.metadata.uid.as_ref())
    };
    all.into_iter().filter(owned).collect()
}

/// How the named container of a Job's last attempt ended.
pub fn last_exit<'a>(pods: &[&'a Pod], container: &str) -> Option<&'a ContainerStateTerminated> {
    let statuses = pods.iter().filter_map(|pod| pod.status.as_ref()?.container_statuses.as_ref()).flatten();
    let exits = statuses
        .filter(|status| status.name == container)
        .filter_map(|status| status.state.as_ref()?.terminated.as_ref());
    exits.max_by_key(|exit| (exit.finished_at.as_ref().map(|time| time.0), exit.exit_code == 0))
}

/// The `n` of the termination message `{"records": n}`. Nothing else of it is read: it may hold secrets.
pub fn records(exit: &ContainerStateTerminated) -> Option<i64> {
    let message: serde_json::Value = serde_json::from_str(exit.message.as_deref()?).ok()?;
    message.get("records")?.as_i64().filter(|records| *records >= 0)
}

/// What keeps a Job's pod from starting.
pub fn obstacle(pods: &[&Pod]) -> Option<Trouble> {
    let pending = pods.iter().copied().filter(|pod| pod::phase(pod) == "Pending");
    pod::trouble(pending).filter(|trouble| trouble.why != Why::Unready)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::parsed;

    #[test]
    fn a_job_whose_pod_is_still_ending_has_not_ended() {
        let ended = |type_: &str, status: &str| {
            end(&parsed(json!({"status": {"conditions": [{"type": type_, "status": status, "reason": "Why"}]}})))
        };
        assert_eq!(ended("FailureTarget", "True"), None);
        assert_eq!(ended("Failed", "False"), None);
        assert_eq!(ended("Failed", "True").unwrap().failure.unwrap(), "Why");
        assert_eq!(ended("Complete", "True").unwrap().failure, None);
    }

    #[test]
    fn a_timeout_is_recognised_by_the_reason_and_not_by_the_message() {
        let has_timed_out = |reason: &str, message: &str| {
            let condition = json!({"type": "Failed", "status": "True", "reason": reason, "message": message});
            end(&parsed(json!({"status": {"conditions": [condition]}}))).unwrap().has_timed_out
        };
        assert!(has_timed_out("DeadlineExceeded", "Job was active longer than specified deadline"));
        assert!(!has_timed_out("BackoffLimitExceeded", "DeadlineExceeded"));
    }

    #[test]
    fn records_are_a_count_or_nothing() {
        let read = |message: &str| records(&parsed(json!({"exitCode": 0, "message": message})));
        assert_eq!(read("{\"records\": 12, \"more\": true}\n"), Some(12));
        for odd in ["", "12", "{\"records\": -1}", "{\"records\": \"12\"}", "{\"records\": 1e99}", "{\"records\": 1"] {
            assert_eq!(read(odd), None, "{odd}");
        }
    }
}
