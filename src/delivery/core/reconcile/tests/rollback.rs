//! What becomes of a version that the spec has left.

use super::*;
use crate::api::Run;

fn want(seen: &mut Observed, version: &str) {
    let object = Arc::make_mut(&mut seen.object);
    (object.spec.package.version, object.metadata.generation) = (version.into(), Some(2));
}

fn retrying() -> Observed {
    let mut seen = started();
    report(&mut seen, json!({"failed": 1}));
    seen
}

fn outage() -> Pull {
    let message = String::new();
    Pull::Failed(Failed { condition: condition::RESOLVED, reason: "PullFailed", message, retry: Retry::Soon, count: 1 })
}

#[test]
fn a_lower_version_ends_the_retries_whether_or_not_it_can_run() {
    for pull in [started().pull, Pull::Pending, Pull::Repeating, outage()] {
        let mut seen = Observed { pull, ..retrying() };
        want(&mut seen, "1.0.0-rc.1");
        seen.live.jobs = vec![written_job(&pass(&mut seen), "first")];
        assert_eq!(seen.live.jobs[0].spec.as_ref().unwrap().backoff_limit, Some(0));
        assert!(decide(&seen).writes.is_empty());
    }
}

#[test]
fn a_rollback_that_may_be_refused_ends_them_once_it_fits() {
    for (pull, expected) in [(outage(), &[][..]), (started().pull, &["update Job"])] {
        let mut seen = Observed { pull, ..retrying() };
        want(&mut seen, "0.9.0");
        Arc::make_mut(&mut seen.object).spec.schema_policy = parsed(json!("refuse"));
        assert_eq!(writes(&decide(&seen)), expected);
    }
}

#[test]
fn a_higher_version_ends_them_only_if_it_has_run_before() {
    for version in ["1.0.0+a0", "1.10.0", "nightly"] {
        let mut seen = retrying();
        want(&mut seen, version);
        assert!(decide(&seen).writes.is_empty(), "{version}");
        let earlier = Run { version: version.into(), status: RunStatus::Succeeded, ..Run::default() };
        Arc::make_mut(&mut seen.object).status.as_mut().unwrap().history.push(earlier);
        assert_eq!(writes(&decide(&seen)), ["update Job"], "{version}");
    }
}

#[test]
fn a_job_that_has_done_nothing_goes_and_one_that_works_stays() {
    for (phase, policy, expected) in [
        ("Pending", "Forbid", &["delete Job"][..]),
        ("Running", "Forbid", &["update Job"]),
        ("Running", "Allow", &["update Job", "create Job"]),
    ] {
        let mut seen = started();
        seen.live.pods = vec![pod(json!({"phase": phase}))];
        want(&mut seen, "0.9.0");
        Arc::make_mut(&mut seen.object).spec.concurrency_policy = parsed(json!(policy));
        assert_eq!(writes(&decide(&seen)), expected);
    }
}

#[test]
fn a_schedule_pauses_while_its_rollback_cannot_be_applied() {
    for (version, expected) in [("0.9.0", &["update CronJob"][..]), ("1.1.0", &[])] {
        let mut seen = observed(json!({"schedule": {"cron": "0 2 * * *"}}), package(json!({})));
        store_workload(&mut seen);
        want(&mut seen, version);
        assert_eq!(writes(&decide(&Observed { pull: outage(), ..seen })), expected);
    }
}
