use serde_json::{Value, json};

use super::*;

fn at(second: u32) -> String {
    format!("2026-01-01T00:00:{second:02}Z")
}

fn exit(id: &str, code: i32, reason: &str) -> Value {
    json!({"terminated": {"containerID": id, "exitCode": code, "reason": reason, "startedAt": at(10), "finishedAt": at(40)}})
}

/// A pod of `web` whose present container has this id and state.
fn web(restarts: i32, id: &str, state: Value, last: Value) -> Value {
    let status = json!({
        "name": "web", "image": "", "imageID": "", "ready": false, "restartCount": restarts, "containerID": id,
        "state": state, "lastState": last,
    });
    json!({
        "metadata": {"labels": {label::APP: "shop", label::PROCESS: "web"}},
        "spec": {
            "terminationGracePeriodSeconds": 20,
            "containers": [{"name": "web", "resources": {"limits": {"memory": "128Mi"}}}],
        },
        "status": {"phase": "Running", "containerStatuses": [status]},
    })
}

fn run(phase: &str, state: Value) -> Value {
    let mut pod = web(0, "a", state, json!({}));
    (pod["spec"]["restartPolicy"], pod["status"]["phase"]) = (json!("Never"), json!(phase));
    pod
}

fn notes_of(pod: &Value, events: &Value) -> Vec<Note> {
    let events: Vec<Event> = bko_base::json::from_value(events).unwrap();
    notes(&bko_base::json::from_value(pod).unwrap(), &events)
}

fn texts(pod: &Value) -> Vec<String> {
    notes_of(pod, &json!([])).iter().map(|note| note.text.strip_prefix(PLATFORM).unwrap().to_owned()).collect()
}

#[test]
fn a_crash_keeps_its_step_while_the_kubelet_restarts_the_container() {
    let crash = exit("b", 3, "Error");
    let earlier = exit("a", 137, "OOMKilled");
    let seen = [
        web(1, "b", crash.clone(), earlier),
        web(1, "b", json!({"waiting": {}}), crash.clone()),
        web(2, "c", json!({"running": {}}), crash),
    ];
    let both = ["Instance crashed: ran out of memory (limit 128Mi)", "Instance crashed: exited with code 3"];
    assert_eq!(texts(&seen[0]), both);
    let first = notes_of(&seen[0], &json!([]));
    assert!(first[0].step < first[1].step);
    assert_eq!(first[1].time.to_string(), "2026-01-01T00:00:40.999Z");
    for later in &seen[1..] {
        assert_eq!(notes_of(later, &json!([])), first[1..]);
    }
}

#[test]
fn a_health_check_is_the_cause_only_of_the_exit_that_it_asked_for() {
    let pod = web(1, "b", json!({"running": {}}), exit("a", 143, "Error"));
    let text = |second: u32| {
        let event = |reason: &str, message: &str| json!({"metadata": {}, "involvedObject": {}, "reason": reason, "message": message, "lastTimestamp": at(second)});
        let events = json!([
            event("Unhealthy", "Liveness probe failed: statuscode: 500"),
            event("Unhealthy", "Readiness probe failed: connection refused"),
            event("Killing", "Container web failed liveness probe, will be restarted"),
        ]);
        notes_of(&pod, &events).remove(0).text
    };
    assert!(text(39).ends_with("failed its health check and was restarted: Liveness probe failed: statuscode: 500"));
    assert!(text(5).ends_with("Instance crashed: exited with code 143 (SIGTERM)"));
}

#[test]
fn the_stop_of_a_deploy_is_no_crash_but_a_kill_and_an_eviction_are_logged() {
    let stopped = |code: i32| {
        let mut pod = web(0, "a", exit("a", code, "Error"), json!({}));
        pod["metadata"]["deletionTimestamp"] = json!(at(40));
        pod["metadata"]["deletionGracePeriodSeconds"] = json!(20);
        texts(&pod)
    };
    assert!(stopped(0).is_empty() && stopped(143).is_empty());
    assert_eq!(stopped(137), ["Instance did not stop within 20 s and was killed (SIGKILL)"]);

    let mut finally_deleted = web(0, "a", exit("a", 0, "Completed"), json!({}));
    finally_deleted["metadata"]["deletionTimestamp"] = json!(at(45));
    finally_deleted["metadata"]["deletionGracePeriodSeconds"] = json!(0);
    assert_eq!(texts(&finally_deleted), [""; 0]);

    let mut pod = web(0, "a", exit("a", 137, "Error"), json!({}));
    (pod["status"]["reason"], pod["status"]["message"]) = (json!("Evicted"), json!("The node was low\non memory."));
    assert_eq!(texts(&pod), ["Instance was evicted: The node was low on memory."]);
}

#[test]
fn a_cron_run_has_its_start_and_its_result_even_if_it_was_never_seen_running() {
    let started = "Cron run started";
    assert_eq!(texts(&run("Running", json!({"running": {"startedAt": at(10)}}))), [started]);
    assert_eq!(texts(&run("Running", exit("a", 143, "Error"))), [started]);
    assert_eq!(texts(&run("Succeeded", exit("a", 0, "Completed"))), [started, "Cron run succeeded after 30 s"]);
    let mut failed = run("Failed", exit("a", 7, "Error"));
    assert_eq!(texts(&failed), [started, "Cron run failed after 30 s: exited with code 7"]);
    (failed["status"]["reason"], failed["spec"]["activeDeadlineSeconds"]) = (json!("DeadlineExceeded"), json!(30));
    assert_eq!(texts(&failed), [started, "Cron run failed: it reached its timeout of 30 s"]);
}

#[test]
fn only_a_cron_run_without_a_container_never_started() {
    let note = |pod: Value| never_started(&bko_base::json::from_value(&pod).unwrap(), Timestamp::UNIX_EPOCH);
    let waiting = json!({"waiting": {"reason": "ImagePullBackOff", "message": "no such image"}});
    let text = note(run("Pending", waiting.clone())).unwrap().text;
    assert!(text.contains("Cron run was removed before it started: ") && text.contains("no such image"), "{text}");
    assert_eq!([note(run("Failed", exit("a", 7, "Error"))), note(web(0, "", waiting, json!({})))], [None, None]);
}
