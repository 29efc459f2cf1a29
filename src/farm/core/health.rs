//! In which state a daemon is, and what keeps it from starting: pure functions
//! of its pod and of what the cluster's Events say ([`crate::event_hints`]).
//!
//! A fault may be tolerated for a time from when it was first seen, in which it may clear by
//! itself. After that the daemon counts as failed, and routes fail at once. A fault without such
//! a limit usually clears, and is only reported.

use std::fmt;
use std::time::Duration;

use bko_base::readiness::is_slow_node;
use jiff::Timestamp;

use crate::cached::{CachedClaim, CachedPod, ContainerStatus, Metadata, Waiting};
use crate::event_hints::{EventHint, EventHints, is_bound};
use crate::lifecycle::age;
use crate::{rootless_advice, silent_node, unplaced};

/// Whether a daemon can take a build.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DaemonState {
    /// It can.
    Ready,
    /// Not yet, for this reason.
    Starting(String),
    /// Not yet: it has a fault that may clear by itself. Holds the time left for that, if it is
    /// limited.
    Troubled(DaemonFault, Option<Duration>),
    /// Not before somebody mends this.
    Failed(DaemonFault),
}

/// What keeps a daemon from starting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DaemonFault {
    /// In CamelCase, as conditions and Events carry it.
    pub reason: &'static str,
    /// The cluster's own message.
    pub message: String,
    /// How long the fault may take to clear, counted from when it is first seen.
    pub tolerate_for: Option<Duration>,
    /// The time of the last Event, if only Events report the fault.
    pub heard: Option<Timestamp>,
}

impl fmt::Display for DaemonFault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.reason, self.message)
    }
}

impl DaemonFault {
    /// How much longer to withhold the fault from a build that arrived at `came`. The fault may be
    /// fixed already, which shows only in that its Event stops repeating. `None` means to report it
    /// now.
    pub fn may_be_mended(&self, came: Timestamp, waited: Duration) -> Option<Duration> {
        // Events are dated to the second.
        let said_before = self.heard.is_some_and(|heard| heard + Duration::from_secs(1) <= came);
        SAID_AGAIN.checked_sub(waited).filter(|left| said_before && !left.is_zero())
    }

    /// The state of a daemon that has had this fault for `seen`.
    pub fn judge(self, seen: Duration) -> DaemonState {
        match self.tolerate_for {
            Some(tolerate_for) if seen >= tolerate_for => DaemonState::Failed(self),
            Some(tolerate_for) => DaemonState::Troubled(self, Some(tolerate_for - seen)),
            None => DaemonState::Troubled(self, None),
        }
    }
}

/// Long enough for what a cluster mends within seconds: a Secret that is being
/// made, a webhook that is being rolled.
const SHORT: Duration = Duration::from_secs(5);
/// For a volume that is being made, unless `daemon.volumeWaitSeconds` says otherwise.
pub const PROVISIONING: Duration = Duration::from_secs(30);
/// A storage driver retries by itself, and a cloud takes a minute to move a disk. So what waits for a driver gets
/// this many times the wait for a volume.
const DRIVER_WAITS: u32 = 3;
/// An autoscaler looks every 10 s. Until one has spoken, a pod gets this many times the wait for a node.
const AUTOSCALER_WAITS: u32 = 4;
/// Controllers repeat a lasting failure within this time: they check a claim every 15 s.
const SAID_AGAIN: Duration = Duration::from_secs(30);
/// A pod that failed is made anew by its controller.
const REPLACED: Duration = Duration::from_secs(8);
/// A container that ran for less than this before it ended cannot start.
const CANNOT_START: Duration = Duration::from_secs(10);
/// One that ends again and again after longer runs is not waited for either.
const MANY_RESTARTS: i32 = 5;
/// After a run of this length the kubelet resets its restart back-off, and we ignore earlier restarts too.
const LONG_RUN: Duration = Duration::from_secs(600);

/// What is known of a daemon that is wanted.
#[derive(Clone, Copy, Debug)]
pub struct Evidence<'a> {
    /// Its pod.
    pub pod: Option<&'a CachedPod>,
    /// Its StatefulSet.
    pub set: &'a Metadata,
    /// The claim of its cache.
    pub claim: Option<&'a CachedClaim>,
    /// What Events say.
    pub hints: &'a EventHints,
    /// Since when it waits for a pod; see [`crate::event_hints::waits_since`].
    pub waits_since: Option<Timestamp>,
    /// How long a pod may wait for a node where none can ever take it, as
    /// long as no autoscaler is known to be making one.
    pub unschedulable: Duration,
    /// How long a volume may take to be made, attached or mounted.
    pub volume_wait: Duration,
}

/// What is wrong with a daemon that is wanted; `None` while nothing is.
pub fn find(seen: Evidence<'_>, now: Timestamp) -> Option<DaemonFault> {
    let Some(pod) = seen.pod else {
        return seen.hints.create_failed(seen.set, seen.waits_since, now).map(not_created);
    };
    let is_ending = pod.metadata.deletion_timestamp.is_some();
    if let Some(node) = silent_node::of(pod) {
        let (message, tolerate_for) =
            (silent_node::message(node), if is_ending { SHORT } else { silent_node::RESTART });
        return Some(DaemonFault {
            reason: silent_node::NODE_LOST,
            message,
            tolerate_for: Some(tolerate_for),
            heard: None,
        });
    }
    if is_ending {
        return None;
    }
    let status = &pod.status;
    if status.phase == "Failed" {
        let why = status.message.clone().or_else(|| status.reason.clone()).unwrap_or_else(|| "no reason given".into());
        return Some(DaemonFault { reason: "PodFailed", message: why, tolerate_for: Some(REPLACED), heard: None });
    }
    status
        .all_containers()
        .find_map(container_fault)
        .or_else(|| unscheduled(pod, seen, now))
        .or_else(|| unmounted(pod, seen, now))
}

/// Detects a scheduled pod that does not get its volumes. Only Events report this.
fn unmounted(pod: &CachedPod, seen: Evidence<'_>, now: Timestamp) -> Option<DaemonFault> {
    let status = &pod.status;
    // Once the sandbox exists, all volumes are mounted and the pod waits only for images.
    let waits = status.phase == "Pending" && status.conditions.holding("PodReadyToStartContainers").is_none();
    pod.spec.node_name.as_ref().filter(|_| waits)?;
    let (about, hints, driver_wait) = (&pod.metadata, seen.hints, seen.volume_wait * DRIVER_WAITS);
    let (sign, reason, tolerate_for) = match (hints.attach_failed(about, now), hints.mount_failed(about, now)) {
        (Some(sign), _) if sign.message.contains("Multi-Attach") => (sign, "WaitingForDetach", driver_wait),
        (Some(sign), _) => (sign, "VolumeNotAttached", driver_wait),
        (None, Some(sign)) => (sign, "VolumeNotMounted", seen.volume_wait),
        (None, None) => return None,
    };
    Some(told(reason, sign, tolerate_for))
}

fn told(reason: &'static str, sign: &EventHint, tolerate_for: Duration) -> DaemonFault {
    DaemonFault { reason, message: sign.message.clone(), tolerate_for: Some(tolerate_for), heard: Some(sign.at) }
}

/// Quota, admission, a missing service account: the pod does not even exist.
fn not_created(sign: &EventHint) -> DaemonFault {
    let reason = if sign.message.contains("exceeded quota") { "QuotaExceeded" } else { "PodNotCreated" };
    told(reason, sign, SHORT)
}

fn unscheduled(pod: &CachedPod, seen: Evidence<'_>, now: Timestamp) -> Option<DaemonFault> {
    if pod.spec.node_name.is_some() {
        return None;
    }
    let refused = pod.status.unscheduled();
    let about_volumes = refused.map(|m| m.contains("PersistentVolumeClaim") || m.contains("storageclass"));
    let claim = seen.claim.and_then(|claim| seen.hints.claim_failed(claim, now));
    if let Some(sign) = claim.filter(|_| about_volumes != Some(false)) {
        let tolerate_for = if has_no_driver(sign) { SHORT } else { seen.volume_wait * DRIVER_WAITS };
        return Some(told("VolumeNotBound", sign, tolerate_for));
    }
    let message = refused?.to_owned();
    if about_volumes == Some(true) {
        // The scheduler said so before the claim got its volume, and looks again.
        if seen.claim.is_some_and(is_bound) {
            return None;
        }
        // A volume that is bound at once is being made; one that waits for its
        // first consumer does not keep a pod from being scheduled.
        return Some(DaemonFault {
            reason: "VolumeNotBound",
            message,
            tolerate_for: Some(seen.volume_wait * DRIVER_WAITS),
            heard: None,
        });
    }
    // Resources that other pods use may become free at any time.
    let never = unplaced::is_hopeless(&message) && !seen.hints.scaling_up(&pod.metadata, now);
    let waits = if seen.hints.not_scaling_up(&pod.metadata, now) { 1 } else { AUTOSCALER_WAITS };
    Some(DaemonFault {
        reason: "Unschedulable",
        message,
        tolerate_for: never.then_some(seen.unschedulable * waits),
        heard: None,
    })
}

/// Whether the claim's failure is that nobody would make its volume.
fn has_no_driver(sign: &EventHint) -> bool {
    let says = |words| sign.message.contains(words);
    (sign.message.starts_with("storageclass") && says("not found"))
        || says("no storage class is set")
        || says("no volume plugin matched")
}

fn container_fault(container: &ContainerStatus) -> Option<DaemonFault> {
    let waiting = container.state.waiting.as_deref()?;
    let (reason, tolerate_for) = match waiting.reason.as_deref()? {
        "InvalidImageName" | "ErrImageNeverPull" => ("ImageNotFound", Some(Duration::ZERO)),
        "ErrImagePull" | "ImagePullBackOff" if is_missing(waiting) => ("ImageNotFound", Some(SHORT)),
        // A registry that does not answer usually does later.
        "ErrImagePull" | "ImagePullBackOff" => ("ImagePullFailed", None),
        "CreateContainerConfigError" | "CreateContainerError" | "RunContainerError"
            if waiting.message.as_deref().is_some_and(is_slow_node) =>
        {
            ("ContainerNotStarted", None)
        }
        "CreateContainerConfigError" => ("ConfigurationMissing", Some(SHORT)),
        "CreateContainerError" | "RunContainerError" => ("ContainerNotStarted", Some(SHORT)),
        "CrashLoopBackOff" => ("CrashLooping", cannot_start(container).then_some(Duration::ZERO)),
        // A daemon that ends at once takes its hook with it.
        "PostStartHookError" if container.restart_count > 0 => {
            ("CrashLooping", cannot_start(container).then_some(Duration::ZERO))
        }
        _ => return None,
    };
    let said = waiting.reason.iter().chain(&waiting.message).map(String::as_str).collect::<Vec<_>>().join(": ");
    let message = match last_end(container) {
        Some(end) if reason == "CrashLooping" => format!("container {}: {end}", container.name),
        _ => format!("container {}: {said}", container.name),
    };
    Some(DaemonFault { reason, message, tolerate_for, heard: None })
}

/// Whether the registry answered that the image is not available.
fn is_missing(waiting: &Waiting) -> bool {
    const ANSWERS: [&str; 8] = [
        "not found",
        "manifest unknown",
        "denied",
        "unauthorized",
        "authentication required",
        "authorization failed",
        "no matching manifest",
        "no match for platform",
    ];
    waiting.message.as_ref().is_some_and(|message| {
        let message = message.to_lowercase();
        ANSWERS.iter().any(|answer| message.contains(answer))
    })
}

fn cannot_start(container: &ContainerStatus) -> bool {
    let ran =
        container.last_state.terminated.as_ref().and_then(|ended| Some(age(ended.started_at?, ended.finished_at?)));
    match ran {
        Some(ran) => ran < CANNOT_START || (container.restart_count >= MANY_RESTARTS && ran < LONG_RUN),
        None => container.restart_count >= MANY_RESTARTS,
    }
}

/// How a container of a daemon's pod ended before it was started again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct End {
    /// The container.
    pub container: String,
    /// What identifies this end among others of the same container.
    pub id: String,
    /// When it ended.
    pub at: Timestamp,
    /// Exit code.
    pub code: i32,
    /// Whether the kernel killed it for memory.
    pub out_of_memory: bool,
    /// The last line that it wrote, if it said anything.
    pub said: Option<String>,
}

impl fmt::Display for End {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let why = if self.out_of_memory { " (out of memory)" } else { "" };
        write!(f, "ended with exit code {}{why}", self.code)?;
        let Some(said) = &self.said else { return Ok(()) };
        write!(f, ": {said}")?;
        rootless_advice::advice(said).map_or(Ok(()), |advice| write!(f, "; {advice}"))
    }
}

/// The last end of every container of a pod that has ended once.
pub fn ends(pod: &CachedPod) -> Vec<End> {
    pod.status.all_containers().filter_map(last_end).collect()
}

fn last_end(container: &ContainerStatus) -> Option<End> {
    let ended = container.last_state.terminated.as_ref()?;
    let at = ended.finished_at?;
    Some(End {
        container: container.name.clone(),
        id: ended.container_id.clone().unwrap_or_else(|| at.to_string()),
        at,
        code: ended.exit_code,
        out_of_memory: ended.reason.as_deref() == Some("OOMKilled"),
        said: ended.message.as_deref().filter(|_| ended.exit_code != 137).and_then(last_line),
    })
}

/// The last meaningful line, shortened to fit a condition.
fn last_line(text: &str) -> Option<String> {
    const LONGEST: usize = 300;
    // Some programs print the exit code of a helper on a line of its own.
    let line = text.lines().map(str::trim).rfind(|line| !line.is_empty() && !line.starts_with(':'))?;
    Some(line.chars().filter(|c| !c.is_control()).take(LONGEST).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    const VOLUME_WAIT: Duration = Duration::from_secs(41);
    const NODE_WAIT: Duration = Duration::from_secs(8);

    fn now() -> Timestamp {
        "2026-01-01T00:10:00Z".parse().unwrap()
    }

    fn pod(status: Value) -> CachedPod {
        serde_json::from_value(json!({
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
        let (key, sign) = EventHint::read(&serde_json::from_value(event).unwrap()).unwrap();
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
        let claim = serde_json::from_value(claim).unwrap();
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
            (
                "ends with its hook",
                Some(waiting("PostStartHookError", "", quick.clone())),
                &none,
                "CrashLooping",
                secs(0),
            ),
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
            (
                "no such class, not looked at yet",
                Some(pod(json!({"phase": "Pending"}))),
                &claim,
                "VolumeNotBound",
                secs(5),
            ),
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
            serde_json::from_value(json!({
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
            serde_json::from_value(json!({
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
        assert!(fault.message.starts_with("container buildkitd: ended with exit code 1: [rootlesskit:parent]"));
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
        assert_eq!(ends[0].to_string(), "ended with exit code 137 (out of memory)");
    }
}
