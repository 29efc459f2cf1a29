use serde_json::{Value, json};

use super::*;

const VOLUME_WAIT: Duration = Duration::from_secs(41);
const NODE_WAIT: Duration = Duration::from_secs(8);

fn now() -> Timestamp {
    "2026-01-01T00:10:00Z".parse().unwrap()
}

fn pod(status: Value) -> CachedPod {
    bko_base::json::from_value(&json!({
        "metadata": {"name": "x", "creationTimestamp": "2026-01-01T00:00:00Z"}, "spec": {"containers": []}, "status": status,
    }))
    .unwrap()
}

fn waiting(reason: &str, message: &str, last: Value) -> CachedPod {
    pod(json!({"phase": "Pending", "containerStatuses": [{
        "name": "buildkitd", "image": "", "imageID": "", "ready": false, "restartCount": 1,
        "state": {"waiting": {"reason": reason, "message": message}}, "lastState": last,
    }]}))
}

fn ran(from: &str, to: &str) -> Value {
    json!({"terminated": {"exitCode": 1, "reason": "Error", "startedAt": from, "finishedAt": to}})
}

fn unscheduled(message: &str) -> CachedPod {
    pod(json!({"phase": "Pending", "conditions": [
        {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message}]}))
}

fn hints(slot: &str, message: &str, at: &str) -> EventHints {
    also(EventHints::default(), slot, message, at)
}

fn also(mut hints: EventHints, slot: &str, message: &str, at: &str) -> EventHints {
    let (kind, name, reason) = match slot {
        "create" => ("StatefulSet", "buildkitd-p1", "FailedCreate"),
        "attach" => ("Pod", "buildkitd-p1-0", "FailedAttachVolume"),
        "mount" => ("Pod", "buildkitd-p1-0", "FailedMount"),
        "claim" => ("PersistentVolumeClaim", "cache-buildkitd-p1-0", "ProvisioningFailed"),
        "attached" => ("Pod", "buildkitd-p1-0", "SuccessfulAttachVolume"),
        "declined" => ("Pod", "buildkitd-p1-0", "NotTriggerScaleUp"),
        _ => ("Pod", "buildkitd-p1-0", "TriggeredScaleUp"),
    };
    let event = json!({"metadata": {"name": "e"}, "reason": reason, "message": message, "lastTimestamp": at,
        "involvedObject": {"kind": kind, "name": name}});
    let (key, sign) = EventHint::read(&bko_base::json::from_value(&event).unwrap()).unwrap();
    assert_eq!(key, "p1");
    hints.note(sign);
    hints
}

/// With a claim that waits for its volume.
fn find(pod: Option<&CachedPod>, hints: &EventHints) -> Option<DaemonFault> {
    with_claim(pod, hints, "Pending")
}

fn with_claim(pod: Option<&CachedPod>, hints: &EventHints, phase: &str) -> Option<DaemonFault> {
    let claim =
        json!({"metadata": {"uid": "c", "creationTimestamp": "2026-01-01T00:00:00Z"}, "status": {"phase": phase}});
    let claim = bko_base::json::from_value(&claim).unwrap();
    let set = Metadata { uid: Some("s".into()), ..Metadata::default() };
    let seen = Evidence {
        pod,
        set: &set,
        claim: Some(&claim),
        hints,
        waits_since: None,
        unschedulable: NODE_WAIT,
        volume_wait: VOLUME_WAIT,
    };
    super::find(seen, now())
}

#[test]
fn every_fault_has_its_reason_and_patience() {
    let none = EventHints::default();
    let quick = ran("2026-01-01T00:00:00Z", "2026-01-01T00:00:02Z");
    let long = ran("2026-01-01T00:00:00Z", "2026-01-01T00:05:00Z");
    let full = "0/3 nodes are available: 3 Insufficient cpu. preemption: 0/3 nodes are available: \
                3 No preemption victims found for incoming pod.";
    let nodes = "0/3 nodes are available: 3 node(s) didn't match Pod's node affinity/selector. preemption: \
                 0/3 nodes are available: 3 Preemption is not helpful for scheduling.";
    let immediate = "pod has unbound immediate PersistentVolumeClaims";
    let quota = hints("create", "create Pod failed: exceeded quota: pods", "2026-01-01T00:09:00Z");
    let denied = hints("create", "admission webhook denied the request", "2026-01-01T00:09:00Z");
    let old = hints("create", "exceeded quota", "2025-12-31T23:00:00Z");
    let claim = hints("claim", "storageclass \"x\" not found", "2026-01-01T00:09:00Z");
    let autoscaler = hints("up", "pod triggered scale-up", "2026-01-01T00:09:00Z");
    let declined = hints("declined", "pod didn't trigger scale-up", "2026-01-01T00:09:00Z");
    let slow = hints("claim", "failed to provision volume: DeadlineExceeded", "2026-01-01T00:09:00Z");
    let secs = |n| Some(Some(Duration::from_secs(n)));
    for (name, pod, hints, reason, tolerate_for) in [
        ("no pod, no word", None, &none, "", None),
        ("quota", None, &quota, "QuotaExceeded", secs(5)),
        ("admission", None, &denied, "PodNotCreated", secs(5)),
        ("word of an earlier failure", None, &old, "", None),
        ("being made", Some(waiting("ContainerCreating", "", json!({}))), &none, "", None),
        (
            "registry down",
            Some(waiting("ErrImagePull", "dial tcp: i/o timeout", json!({}))),
            &none,
            "ImagePullFailed",
            Some(None),
        ),
        (
            "image missing",
            Some(waiting("ErrImagePull", "manifest: not found", json!({}))),
            &none,
            "ImageNotFound",
            secs(5),
        ),
        (
            "still missing",
            Some(waiting("ImagePullBackOff", "ErrImagePull: x: not found", json!({}))),
            &none,
            "ImageNotFound",
            secs(5),
        ),
        ("no image name", Some(waiting("InvalidImageName", "", json!({}))), &none, "ImageNotFound", secs(0)),
        (
            "secret missing",
            Some(waiting("CreateContainerConfigError", "secret \"s\" not found", json!({}))),
            &none,
            "ConfigurationMissing",
            secs(5),
        ),
        (
            "the node is busy",
            Some(waiting("CreateContainerError", "context deadline exceeded", json!({}))),
            &none,
            "ContainerNotStarted",
            Some(None),
        ),
        ("ends with its hook", Some(waiting("PostStartHookError", "", quick.clone())), &none, "CrashLooping", secs(0)),
        ("ends at once", Some(waiting("CrashLoopBackOff", "", quick)), &none, "CrashLooping", secs(0)),
        ("was killed in its work", Some(waiting("CrashLoopBackOff", "", long)), &none, "CrashLooping", Some(None)),
        ("evicted", Some(pod(json!({"phase": "Failed", "message": "low on disk"}))), &none, "PodFailed", secs(8)),
        ("nodes are full", Some(unscheduled(full)), &none, "Unschedulable", Some(None)),
        ("no node", Some(unscheduled(nodes)), &none, "Unschedulable", secs(32)),
        ("no node, says the autoscaler", Some(unscheduled(nodes)), &declined, "Unschedulable", secs(8)),
        ("a node is being made", Some(unscheduled(nodes)), &autoscaler, "Unschedulable", Some(None)),
        ("no node, and an old word of a claim", Some(unscheduled(nodes)), &claim, "Unschedulable", secs(32)),
        ("volume being made", Some(unscheduled(immediate)), &none, "VolumeNotBound", secs(123)),
        ("the driver tries again", Some(unscheduled(immediate)), &slow, "VolumeNotBound", secs(123)),
        ("no such class", Some(unscheduled(immediate)), &claim, "VolumeNotBound", secs(5)),
        ("no such class, not looked at yet", Some(pod(json!({"phase": "Pending"}))), &claim, "VolumeNotBound", secs(5)),
        ("claim waits for its first consumer", Some(pod(json!({"phase": "Pending"}))), &none, "", None),
    ] {
        let fault = find(pod.as_ref(), hints);
        assert_eq!(fault.as_ref().map_or("", |f| f.reason), reason, "{name}");
        assert_eq!(fault.map(|f| f.tolerate_for), tolerate_for, "{name}");
    }
}

#[test]
fn what_is_newer_than_a_word_contradicts_it() {
    let claim = hints("claim", "storageclass \"x\" not found", "2026-01-01T00:09:00Z");
    let pending = pod(json!({"phase": "Pending"}));
    let immediate = unscheduled("pod has unbound immediate PersistentVolumeClaims");
    for (what, pod) in [("the Event", &pending), ("the Event and the scheduler", &immediate)] {
        assert_eq!(with_claim(Some(pod), &claim, "Pending").map(|f| f.reason), Some("VolumeNotBound"), "{what}");
        assert_eq!(with_claim(Some(pod), &claim, "Bound"), None, "{what}: the claim has its volume by now");
    }
    let ended = |minutes: u32, restarts: i32| {
        let last = ran("2026-01-01T00:00:00Z", &format!("2026-01-01T00:{minutes:02}:00Z"));
        pod(json!({"phase": "Running", "containerStatuses": [{
            "name": "buildkitd", "image": "", "imageID": "", "ready": false, "restartCount": restarts,
            "state": {"waiting": {"reason": "CrashLoopBackOff"}}, "lastState": last}]}))
    };
    for (what, pod, tolerate_for) in [
        ("again and again", ended(5, 5), Some(Duration::ZERO)),
        ("now and then, each time after a long run", ended(30, 5), None),
    ] {
        assert_eq!(find(Some(&pod), &EventHints::default()).unwrap().tolerate_for, tolerate_for, "{what}");
    }
}

#[test]
fn a_build_that_came_after_a_word_waits_for_it_to_be_said_again() {
    let heard = |at: Option<&str>| DaemonFault {
        reason: "VolumeNotBound",
        message: "storageclass \"x\" not found".into(),
        tolerate_for: Some(SHORT),
        heard: at.map(|at| at.parse().unwrap()),
    };
    let came = "2026-01-01T00:05:00.5Z".parse().unwrap();
    let secs = Duration::from_secs;
    for (what, at, waited, left) in [
        ("said before", Some("2026-01-01T00:04:00Z"), secs(0), Some(secs(30))),
        ("said before, and not again for long enough", Some("2026-01-01T00:04:00Z"), secs(30), None),
        ("not yet long enough", Some("2026-01-01T00:04:00Z"), secs(29), Some(secs(1))),
        ("said since", Some("2026-01-01T00:05:03Z"), secs(4), None),
        ("said in the same second", Some("2026-01-01T00:05:00Z"), secs(0), None),
        ("seen, not heard", None, secs(0), None),
    ] {
        assert_eq!(heard(at).may_be_mended(came, waited), left, "{what}");
    }
}

/// B28: a volume that a lost node still holds.
#[test]
fn a_pod_that_does_not_get_its_volumes_says_so() {
    let on_node = |conditions: Value| -> CachedPod {
        bko_base::json::from_value(&json!({
            "metadata": {"name": "x", "creationTimestamp": "2026-01-01T00:00:00Z"},
            "spec": {"containers": [], "nodeName": "n2"},
            "status": {"phase": "Pending", "conditions": conditions, "containerStatuses": [{
                "name": "buildkitd", "image": "", "imageID": "", "ready": false, "restartCount": 0,
                "state": {"waiting": {"reason": "ContainerCreating"}}}]},
        }))
        .unwrap()
    };
    let held = "Multi-Attach error for volume \"pvc-1\" Volume is already exclusively attached to one node";
    let (multi, full) = (hints("attach", held, "2026-01-01T00:09:00Z"), "maximum volume count exceeded");
    let (other, secret) = (hints("attach", full, "2026-01-01T00:09:00Z"), "secret \"certs\" not found");
    let before = hints("attach", held, "2025-12-31T23:59:00Z");
    let mount = hints("mount", secret, "2026-01-01T00:09:00Z");
    let since = |at| also(multi.clone(), "attached", "AttachVolume.Attach succeeded", at);
    let sandbox = json!([{"type": "PodReadyToStartContainers", "status": "True"}]);
    for (name, conditions, hints, reason, tolerate_for) in [
        ("held by another node", json!([]), &multi, "WaitingForDetach", Some(3 * VOLUME_WAIT)),
        ("attached since", json!([]), &since("2026-01-01T00:09:00Z"), "", None),
        ("attached before", json!([]), &since("2026-01-01T00:08:00Z"), "WaitingForDetach", Some(3 * VOLUME_WAIT)),
        ("no more volumes on this node", json!([]), &other, "VolumeNotAttached", Some(3 * VOLUME_WAIT)),
        ("a Secret is missing", json!([]), &mount, "VolumeNotMounted", Some(VOLUME_WAIT)),
        ("said of an earlier pod", json!([]), &before, "", None),
        ("got them since, the image is pulled", sandbox, &multi, "", None),
    ] {
        let fault = find(Some(&on_node(conditions)), hints);
        assert_eq!(fault.as_ref().map_or("", |f| f.reason), reason, "{name}");
        assert_eq!(fault.and_then(|f| f.tolerate_for), tolerate_for, "{name}");
    }
}

#[test]
fn a_pod_that_cannot_end_names_its_node() {
    let ending = |reason: &str| -> CachedPod {
        bko_base::json::from_value(&json!({
            "metadata": {"name": "x", "deletionTimestamp": "2026-01-01T00:00:00Z"},
            "spec": {"containers": [], "nodeName": "n1"},
            "status": {"phase": "Running", "conditions": [
                {"type": "DisruptionTarget", "status": "True", "reason": reason}]},
        }))
        .unwrap()
    };
    let lost = find(Some(&ending("DeletionByTaintManager")), &EventHints::default()).unwrap();
    assert!(lost.reason == "NodeLost" && lost.message.contains("kubectl taint node n1"), "{lost}");
    assert_eq!(find(Some(&ending("EvictionByEvictionAPI")), &EventHints::default()), None);
}

/// B20: a setting of the node that a rootless daemon needs.
#[test]
fn a_daemon_that_cannot_start_says_why_and_what_to_set() {
    let words = "time=\"x\" level=info\n[rootlesskit:parent] error: failed to start the child: \
                 fork/exec /proc/self/exe: operation not permitted\n";
    let ended = json!({"terminated": {"exitCode": 1, "reason": "Error", "message": words,
        "startedAt": "2026-01-01T00:00:00Z", "finishedAt": "2026-01-01T00:00:01Z"}});
    let fault = find(Some(&waiting("CrashLoopBackOff", "", ended)), &EventHints::default()).unwrap();
    assert_eq!((fault.reason, fault.tolerate_for), ("CrashLooping", Some(Duration::ZERO)));
    assert!(fault.message.starts_with("container buildkitd: exited with code 1: [rootlesskit:parent]"));
    assert!(fault.message.contains("kernel.apparmor_restrict_unprivileged_userns=0"), "{fault}");
}

#[test]
fn a_fault_is_troubling_until_its_patience_ends() {
    let fault = |tolerate_for| DaemonFault { reason: "R", message: "m".into(), tolerate_for, heard: None };
    let (five, three) = (Duration::from_secs(5), Duration::from_secs(3));
    assert_eq!(fault(None).judge(Duration::MAX), DaemonState::Troubled(fault(None), None));
    let troubled = DaemonState::Troubled(fault(Some(five)), Some(Duration::from_secs(2)));
    assert_eq!(fault(Some(five)).judge(three), troubled);
    assert_eq!(fault(Some(five)).judge(five), DaemonState::Failed(fault(Some(five))));
}

#[test]
fn a_past_end_is_told_and_is_no_fault() {
    let killed = json!({"terminated": {"exitCode": 137, "reason": "OOMKilled", "containerID": "containerd://a",
        "startedAt": "2026-01-01T00:00:00Z", "finishedAt": "2026-01-01T00:05:00Z"}});
    let runs = pod(json!({"phase": "Running", "containerStatuses": [{
        "name": "buildkitd", "image": "", "imageID": "", "ready": true, "restartCount": 1,
        "state": {"running": {}}, "lastState": killed}]}));
    assert_eq!(find(Some(&runs), &EventHints::default()), None);
    let ends = ends(&runs);
    assert_eq!((ends.len(), ends[0].out_of_memory, ends[0].id.as_str()), (1, true, "containerd://a"));
    assert_eq!(ends[0].to_string(), "exited with code 137 (out of memory)");
}
