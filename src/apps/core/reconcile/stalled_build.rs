//! Marks a build whose pod does not start, so that the queue gives its slot to another project.

use bko_base::condition;
use bko_base::readiness::Why;
use bko_workload::job;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::context::{Pass, Step};
use crate::api::Build;
use crate::queue::{STALLED, UNSCHEDULABLE};

/// How long a build keeps its slot while something prevents its pod from starting, in seconds.
const START_TIMEOUT: i64 = 120;

/// The condition `Stalled` of an unfinished build, if it is to have one.
pub(super) fn find(pass: &Pass<'_>, build: &Build) -> Step<Option<Condition>> {
    let status = build.status.as_ref().filter(|status| pass.age(status.started_at.as_ref()) > START_TIMEOUT);
    let open_job = pass.job_of(&build.metadata).filter(|job| job::end(job).is_none());
    let Some((status, open_job)) = status.zip(open_job) else { return Ok(None) };
    let pods = job::pods(open_job, pass.pods()?);
    let (reason, message) = match job::obstacle(&pods) {
        Some(trouble) if trouble.why == Why::Unschedulable => (UNSCHEDULABLE, "the build pod cannot be scheduled"),
        Some(_) => (STALLED, "the build pod cannot start"),
        None if pods.is_empty() => {
            (STALLED, "the build's Job has no pod: check the Job's Events and the project's quota")
        }
        None => return Ok(None),
    };
    let since = condition::find(&status.conditions, STALLED).map_or(pass.now, |old| old.last_transition_time.0);
    Ok(Some(condition::new(STALLED, true, reason, message, None, since)))
}

#[cfg(test)]
mod tests {
    use bko_base::json::from_value;
    use jiff::Timestamp;
    use serde_json::json;

    use super::*;
    use crate::reconcile::{Observed, Settings};

    #[test]
    fn a_build_without_a_pod_stalls_after_two_minutes() {
        let build = Build {
            metadata: from_value(&json!({"uid": "b1"})).unwrap(),
            status: from_value(&json!({"phase": "Fetching", "startedAt": "1970-01-01T00:00:00Z"})).unwrap(),
            ..Build::default()
        };
        let owner = json!({"apiVersion": "", "kind": "", "name": "b1", "uid": "b1"});
        let (mut observed, settings) = (Observed::default(), Settings::default());
        observed.jobs.push(from_value(&json!({"metadata": {"ownerReferences": [owner]}})).unwrap());
        observed.answers.pods = Some(Vec::new());
        let is_stalled = |second| {
            let pass = Pass::new(&observed, &settings, Timestamp::from_second(second).unwrap());
            matches!(find(&pass, &build), Ok(Some(_)))
        };
        assert_eq!([120, 121].map(is_stalled), [false, true]);
    }
}
