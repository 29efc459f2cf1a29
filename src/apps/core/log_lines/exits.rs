//! Lines about the containers of a pod: crashes, evictions, and the start and result of a cron run.

use bko_base::printable;
use bko_workload::fields::pod_condition;
use bko_workload::pod;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{Container, ContainerStateTerminated, ContainerStatus, Event, Pod};

use super::{PLATFORM, end_of_second};
use crate::api::exit::{OUT_OF_MEMORY, memory_limit, reason, signal};
use crate::api::{InstanceExit, label};

/// The most characters that are quoted from a message of Kubernetes.
const LONGEST_QUOTE: usize = 300;
/// The step of the line that a cron run has started.
const STARTED: u64 = 1;
/// The step of a line after which a pod has no other.
const LAST: u64 = u32::MAX as u64;

/// A line about a pod.
#[derive(Clone, Debug, PartialEq)]
pub struct Note {
    /// Grows from each line of a pod to the next. A reader that remembers it repeats no line.
    pub step: u64,
    /// When it happened.
    pub time: Timestamp,
    /// The whole line.
    pub text: String,
    /// Whether a long-running instance has crashed. Only the pod's Events show that a health check was the cause.
    pub is_crash: bool,
}

impl Note {
    fn new(step: u64, time: Timestamp, text: &str) -> Self {
        Self { step, time, text: format!("{PLATFORM}{text}"), is_crash: false }
    }
}

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    /// Kubernetes restarts its container.
    Instance,
    CronRun,
    /// A release command or a one-off command.
    Command,
}

impl Kind {
    fn of(pod: &Pod) -> Self {
        let policy = pod.spec.as_ref().and_then(|spec| spec.restart_policy.as_deref());
        let process = pod.metadata.labels.as_ref().and_then(|labels| labels.get(label::PROCESS));
        match (policy, process.map(String::as_str)) {
            (None | Some("Always"), _) => Self::Instance,
            (_, None | Some("release" | "run")) => Self::Command,
            _ => Self::CronRun,
        }
    }

    fn subject(self) -> &'static str {
        match self {
            Self::Instance => "Instance",
            Self::CronRun => "Cron run",
            Self::Command => "Command",
        }
    }
}

/// The lines that a pod's status gives, in the order of their steps. `events` are the pod's own, and may be empty.
pub fn notes(pod: &Pod, events: &[Event]) -> Vec<Note> {
    let kind = Kind::of(pod);
    let mut notes = match kind {
        Kind::Instance => crashes(pod, events),
        Kind::CronRun => Vec::from_iter(started_at(pod).map(|time| Note::new(STARTED, time, "Cron run started"))),
        Kind::Command => Vec::new(),
    };
    let last = match kind {
        Kind::Instance => killed_at_stop(pod),
        Kind::CronRun | Kind::Command => result(pod, kind),
    };
    notes.extend(eviction(pod, kind).or(last));
    notes
}

/// The line about a cron run whose pod was deleted before its container started, as after a failed image pull.
pub fn never_started(pod: &Pod, now: Timestamp) -> Option<Note> {
    if Kind::of(pod) != Kind::CronRun || started_at(pod).is_some() {
        return None;
    }
    let waiting = status(pod).and_then(|status| status.state.as_ref()?.waiting.as_ref()?.message.as_deref());
    let detail = waiting.or(pod_condition(pod, "PodScheduled").and_then(|condition| condition.message.as_deref()));
    let detail = detail.map(|detail| format!(": {}", quote(detail))).unwrap_or_default();
    Some(Note::new(LAST, now, &format!("Cron run was removed before it started{detail}")))
}

fn container(pod: &Pod) -> Option<&Container> {
    pod.spec.as_ref()?.containers.first()
}

fn status(pod: &Pod) -> Option<&ContainerStatus> {
    let name = &container(pod)?.name;
    pod.status.as_ref()?.container_statuses.iter().flatten().find(|status| status.name == *name)
}

/// The exit of the present container.
fn present_exit(pod: &Pod) -> Option<&ContainerStateTerminated> {
    status(pod)?.state.as_ref()?.terminated.as_ref()
}

fn finished_at(exit: &ContainerStateTerminated) -> Option<Timestamp> {
    exit.finished_at.as_ref().map(|time| time.0)
}

fn started_at(pod: &Pod) -> Option<Timestamp> {
    let running = status(pod)?.state.as_ref()?.running.as_ref();
    let time = running.map_or(present_exit(pod).and_then(|exit| exit.started_at.as_ref()), |it| it.started_at.as_ref());
    // A container whose command could not be started has the start time zero.
    time.map(|time| time.0).filter(|time| time.as_second() > 0)
}

fn quote(message: &str) -> String {
    printable::line(message, LONGEST_QUOTE)
}

/// The seconds from the request to delete the pod until this exit, if the request came first.
fn seconds_after_stop(pod: &Pod, exit: &ContainerStateTerminated) -> Option<i64> {
    let deadline = pod.metadata.deletion_timestamp.as_ref()?.0.as_second();
    let requested = deadline - pod.metadata.deletion_grace_period_seconds.unwrap_or(0);
    Some(finished_at(exit)?.as_second() - requested).filter(|seconds| *seconds >= 0)
}

fn is_out_of_memory(exit: &ContainerStateTerminated) -> bool {
    reason(exit) == OUT_OF_MEMORY
}

/// The last two exits of a long-running instance, without one that a deploy or an eviction has asked for.
fn crashes(pod: &Pod, events: &[Event]) -> Vec<Note> {
    let Some(status) = status(pod) else { return Vec::new() };
    let previous = status.last_state.as_ref().and_then(|state| state.terminated.as_ref());
    // The kubelet's final deletion moves the deletion timestamp past the exit, so the times cannot show a requested stop.
    let is_deleted = pod.metadata.deletion_timestamp.is_some();
    let present = present_exit(pod).filter(|exit| !is_deleted || is_out_of_memory(exit));
    let present = present.filter(|_| eviction(pod, Kind::Instance).is_none());
    let note = |exit: &ContainerStateTerminated| {
        if seconds_after_stop(pod, exit).is_some() && !is_out_of_memory(exit) {
            return None;
        }
        // While a container waits for its restart, the status still counts for the one that has exited.
        let restarts = status.restart_count - i32::from(exit.container_id != status.container_id);
        let text = match failed_check(exit, events).filter(|_| !is_out_of_memory(exit)) {
            Some(detail) => format!("Instance failed its health check and was restarted{detail}"),
            None => format!("Instance crashed: {}", cause(pod, exit)),
        };
        let step = STARTED + 1 + u64::try_from(restarts).unwrap_or(0);
        Some(Note { is_crash: true, ..Note::new(step, end_of_second(finished_at(exit)?), &text) })
    };
    let mut notes = Vec::from_iter(previous.into_iter().chain(present).filter_map(note));
    notes.dedup_by_key(|note| note.step);
    notes
}

/// If the kubelet stopped this container for its health check, the check's last result after a colon.
fn failed_check(exit: &ContainerStateTerminated, events: &[Event]) -> Option<String> {
    let run = exit.started_at.as_ref()?.0..=finished_at(exit)?;
    let during_run = events.iter().filter(|event| event.last_timestamp.as_ref().is_some_and(|it| run.contains(&it.0)));
    let messages = |wanted: &'static str| {
        let events = during_run.clone().filter(move |event| event.reason.as_deref() == Some(wanted));
        events.filter_map(|event| Some((event.last_timestamp.as_ref()?.0, event.message.as_deref()?)))
    };
    messages("Killing").find(|(_, message)| message.contains("failed") && message.contains(" probe"))?;
    // The readiness check goes on failing while the container stops, and would hide the first cause.
    let results = messages("Unhealthy").filter(|(_, message)| !message.starts_with("Readiness"));
    Some(results.max().map(|(_, message)| format!(": {}", quote(message))).unwrap_or_default())
}

/// Why a container has exited, as the end of a sentence.
fn cause(pod: &Pod, exit: &ContainerStateTerminated) -> String {
    if is_out_of_memory(exit) {
        let limit = memory_limit(pod).map(|limit| format!(" (limit {limit})")).unwrap_or_default();
        return format!("ran out of memory{limit}");
    }
    if let Some(message) = pod::start_error(exit) {
        return format!("the command could not be started: {}", quote(message));
    }
    if exit.reason.as_deref() == Some("Unknown") {
        return "the node restarted or lost the container".into();
    }
    let signal = signal(exit.exit_code).map(|name| format!(" ({name})")).unwrap_or_default();
    format!("exited with code {}{signal}", exit.exit_code)
}

/// An instance that was asked to stop, and was still running at the end of its grace period.
fn killed_at_stop(pod: &Pod) -> Option<Note> {
    let exit = present_exit(pod)
        .filter(|exit| signal(exit.exit_code).as_deref() == Some("SIGKILL") && !is_out_of_memory(exit))?;
    let grace = pod.spec.as_ref()?.termination_grace_period_seconds?;
    seconds_after_stop(pod, exit).filter(|seconds| *seconds >= grace - 1)?;
    let text = format!("Instance did not stop within {grace} s and was killed (SIGKILL)");
    Some(Note::new(LAST, end_of_second(finished_at(exit)?), &text))
}

/// How a pod that runs once has ended. The kubelet reports a timeout only with the pod's final phase.
fn result(pod: &Pod, kind: Kind) -> Option<Note> {
    let exit = present_exit(pod).filter(|_| matches!(pod::phase(pod), "Succeeded" | "Failed"))?;
    let (subject, end) = (kind.subject(), finished_at(exit)?);
    let seconds = started_at(pod).map_or(0, |start| end.as_second() - start.as_second());
    let has_timed_out = pod.status.as_ref()?.reason.as_deref() == Some("DeadlineExceeded");
    let text = match pod.spec.as_ref()?.active_deadline_seconds.filter(|_| has_timed_out) {
        Some(timeout) => format!("{subject} failed: it reached its timeout of {timeout} s"),
        // The pod of a one-off command is deleted in the second in which the command exits.
        None if seconds_after_stop(pod, exit).is_some()
            && (kind == Kind::CronRun || signal(exit.exit_code).is_some()) =>
        {
            format!("{subject} was stopped after {seconds} s")
        }
        None if exit.exit_code == 0 => format!("{subject} succeeded after {seconds} s"),
        None => format!("{subject} failed after {seconds} s: {}", cause(pod, exit)),
    };
    Some(Note::new(LAST, end_of_second(end), &text))
}

/// A pod that its node, a drain of that node or the scheduler has removed.
fn eviction(pod: &Pod, kind: Kind) -> Option<Note> {
    if let Some(exit) = InstanceExit::for_temporary_files(pod) {
        return Some(Note::new(LAST, end_of_second(exit.at.0), &format!("{} {}", kind.subject(), exit.message)));
    }
    let status = pod.status.as_ref()?;
    let disruption = pod_condition(pod, "DisruptionTarget").filter(|condition| condition.status == "True");
    if disruption.is_none() && status.reason.as_deref() != Some("Evicted") {
        return None;
    }
    let message = status.message.as_deref().or(disruption.and_then(|condition| condition.message.as_deref()));
    let time = disruption.and_then(|condition| condition.last_transition_time.as_ref()).map(|time| time.0);
    let time = time.or(present_exit(pod).and_then(finished_at)).or(status.start_time.as_ref().map(|time| time.0))?;
    let detail = message.map(|message| format!(": {}", quote(message))).unwrap_or_default();
    Some(Note::new(LAST, end_of_second(time), &format!("{} was evicted{detail}", kind.subject())))
}

#[cfg(test)]
mod tests;
