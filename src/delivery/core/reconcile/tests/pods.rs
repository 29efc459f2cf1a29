//! Pods that do not start, fail, or are slow to end.

use std::time::Duration;

use super::*;

fn waiting(reason: &str) -> Value {
    json!({"phase": "Pending", "containerStatuses": [{"name": "pipeline", "ready": false, "state": {"waiting": {"reason": reason}}}]})
}

fn ended(reason: &str, message: &str) -> Value {
    let exit = json!({"exitCode": 128, "reason": reason, "message": message});
    json!({"phase": "Failed", "containerStatuses": [{"name": "pipeline", "state": {"terminated": exit}}]})
}

fn unschedulable() -> Value {
    let refused = json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "1 Insufficient memory"});
    json!({"phase": "Pending", "conditions": [refused]})
}

#[test]
fn a_pod_without_a_node_is_not_ready_with_or_without_a_schedule() {
    for spec in [json!({}), json!({"schedule": {"cron": "0 2 * * *", "suspend": true}})] {
        let mut seen = observed(spec.clone(), package(json!({})));
        if spec != json!({}) {
            Arc::make_mut(&mut seen.object).metadata.annotations = parsed(json!({"datakit.infoblox.dev/run": "now"}));
            store_workload(&mut seen);
        }
        for _ in ["create", "release"] {
            seen.live.jobs = vec![written_job(&pass(&mut seen), "first")];
        }
        report(&mut seen, json!({"active": 1}));
        seen.live.pods = vec![pod(unschedulable())];
        let plan = decide(&seen);
        assert!(matches!(ready(&plan), ("PodNotStarting", why) if why.contains("1 Insufficient memory")), "{spec}");
        assert!(!condition::is_true(&plan.status.conditions, condition::READY));
    }
}

#[test]
fn a_long_wait_is_an_obstacle_and_makes_way() {
    let mut placed_late = waiting("ContainerCreating");
    placed_late["conditions"] =
        json!([{"type": "PodScheduled", "status": "True", "lastTransitionTime": "2026-03-01T00:05:00Z"}]);
    for (status, seconds, words) in [
        (Some(waiting("ContainerCreating")), 45, "ContainerCreating"),
        (Some(placed_late), 345, "ContainerCreating"),
        (None, 60, "no pod was created"),
    ] {
        let mut seen = started();
        report(&mut seen, json!({}));
        seen.live.pods = status.map(pod).into_iter().collect();
        seen.now += Duration::from_secs(seconds - 1);
        let plan = decide(&seen);
        assert_eq!((ready(&plan).0, plan.again), ("JobRunning", Some(Duration::from_secs(1))));
        seen.now += Duration::from_secs(1);
        assert!(matches!(ready(&decide(&seen)), ("PodNotStarting", why) if why.contains(words)), "{words}");
        Arc::make_mut(&mut seen.object).spec.backoff_limit = Some(1);
        assert_eq!(writes(&decide(&seen)), ["delete Job"]);
    }
}

#[test]
fn a_former_schedule_waits_for_its_run_unless_that_cannot_start() {
    for (status, wanted) in [(json!({"phase": "Running"}), &[][..]), (waiting("ImagePullBackOff"), &["delete Job"])] {
        let mut seen = started();
        report(&mut seen, json!({"conditions": [{"type": "Complete", "status": "True"}]}));
        let spec = json!({"schedule": "0 2 * * *", "suspend": true, "jobTemplate": {}});
        seen.live.cron_jobs = vec![parsed(json!({"metadata": {"name": "totals", "namespace": "c0"}, "spec": spec}))];
        let metadata = json!({"name": "j", "namespace": "c0", "uid": "j", "ownerReferences": [{"kind": "CronJob"}]});
        seen.live.jobs.push(parsed(json!({"metadata": metadata, "status": {"active": 1}})));
        seen.live.pods = vec![parsed(json!({"metadata": {"ownerReferences": [{"uid": "j"}]}, "status": status}))];
        assert_eq!(writes(&decide(&seen)), wanted);
        seen.live.jobs.pop();
        assert_eq!(writes(&decide(&seen)), ["delete CronJob"]);
    }
}

#[test]
fn failed_attempts_are_told_with_the_runtimes_words_and_never_the_programs() {
    for (reason, told) in [("StartError", "exit code 128 (StartError: no such file)"), ("Error", "exit code 128")] {
        let mut seen = started();
        report(&mut seen, json!({"failed": 2}));
        seen.live.pods = vec![pod(ended(reason, "no such file"))];
        let plan = pass(&mut seen);
        assert!(ready(&plan).1.contains(&format!("is retrying: 2 attempts have failed, the last with {told};")));
        report(
            &mut seen,
            json!({"failed": 4, "conditions": [{"type": "Failed", "status": "True", "reason": "Limit"}]}),
        );
        let run = decide(&seen).status.last_run.unwrap();
        assert_eq!((run.failed_attempts, run.last_exit, run.message), (Some(4), None, Some(format!("{told}; Limit"))));
    }
}

#[test]
fn a_service_tells_the_same() {
    let mut restarting = waiting("CrashLoopBackOff");
    restarting["phase"] = "Running".into();
    restarting["containerStatuses"][0]["lastState"] =
        ended("StartError", "no such file")["containerStatuses"][0]["state"].take();
    for (status, words) in [
        (unschedulable(), "Insufficient memory"),
        (waiting("ContainerCreating"), "within 45 s"),
        (restarting, "no such file"),
    ] {
        let mut seen = observed(json!({"mode": "streaming"}), package(json!({})));
        store_workload(&mut seen);
        let mut pod = Arc::unwrap_or_clone(pod(status));
        let marks = seen.live.deployments[0].metadata.clone();
        (pod.metadata.labels, pod.metadata.annotations) = (marks.labels, marks.annotations);
        seen.live.pods = vec![pod.into()];
        seen.now += Duration::from_secs(45);
        assert!(matches!(ready(&decide(&seen)), ("PodNotStarting", why) if why.contains(words)), "{words}");
    }
}

#[test]
fn the_next_run_waits_for_the_pod_of_a_job_that_has_failed() {
    let mut seen = started();
    report(&mut seen, json!({"conditions": [{"type": "Failed", "status": "True", "reason": "DeadlineExceeded"}]}));
    seen.live.pods = vec![pod(json!({"phase": "Running"}))];
    Arc::make_mut(&mut seen.object).spec.history_limit = parsed(json!({"failed": 0}));
    let plan = pass(&mut seen);
    assert_eq!((ready(&plan).0, plan.writes.len()), ("WaitingForRun", 0));
    seen.live.pods.clear();
    assert_eq!(writes(&decide(&seen)), ["create Job", "delete Job"]);
}
