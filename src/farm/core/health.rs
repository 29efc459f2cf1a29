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
        write!(f, "exited with code {}{why}", self.code)?;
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
mod tests;
