//! Why a server is not ready, and the cure.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use serde_json::Value;

use crate::pass::{Pass, Phase, State};

/// For so long a pod may wait for a node or a disk before that counts as a failure.
const PATIENCE_SECONDS: i64 = 120;

pub(crate) fn starting() -> State {
    State::new(Phase::Pending, "Starting", "its server starts")
}

/// `owner` is what makes its pods.
pub(crate) fn why(pass: &Pass<'_>, owner: &Value) -> State {
    let mut pods = pass.project.pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none());
    let refused = || {
        let message = warning(pass, owner["metadata"]["uid"].as_str()).filter(|_| pass.project.pods.is_empty())?;
        Some(match message.split_once("exceeded quota: ") {
            Some((_, amounts)) => {
                let cure = "choose a smaller size, or have the quota raised";
                State::failed("QuotaExceeded", format!("its pod exceeds quota {amounts}: {cure}"))
            }
            None => State::new(Phase::Pending, "PodRefused", message),
        })
    };
    // A pod of an earlier template is about to be replaced.
    let is_current = |pod: &&Pod| {
        let revision = pod.metadata.labels.as_ref().and_then(|labels| labels.get("controller-revision-hash"));
        let is_seen = owner["status"]["observedGeneration"] == owner["metadata"]["generation"];
        revision.is_none_or(|revision| is_seen && owner["status"]["updateRevision"] == *revision)
    };
    pods.by_ref().filter(is_current).find_map(|pod| of_pod(pass, pod)).or_else(refused).unwrap_or_else(starting)
}

/// The latest about an object.
fn warning<'a>(pass: &Pass<'a>, uid: Option<&str>) -> Option<&'a str> {
    let about =
        pass.project.warnings.iter().filter(|event| uid.is_some() && event.involved_object.uid.as_deref() == uid);
    about.max_by_key(|event| event.last_timestamp.as_ref().map(|time| time.0))?.message.as_deref()
}

fn of_pod(pass: &Pass<'_>, pod: &Pod) -> Option<State> {
    let (status, name) = (pod.status.as_ref()?, pod.metadata.name.as_deref().unwrap_or_default());
    let mut containers = status.init_container_statuses.iter().chain(&status.container_statuses).flatten();
    if let Some(state) = containers.clone().find_map(|container| of_container(pass, name, container)) {
        return Some(state);
    }
    if containers.any(|container| container.state.as_ref().is_some_and(|state| state.running.is_some())) {
        return None;
    }
    let since = pod.metadata.creation_timestamp.as_ref().map_or(pass.now, |time| time.0);
    let waiting = |reason, message: String| State::new(phase(since, pass.now), reason, message);
    if let Some(message) = unbound(pass) {
        return Some(waiting("ClaimUnbound", message));
    }
    let mut conditions = status.conditions.iter().flatten();
    if let Some(condition) = conditions.find(|it| it.type_ == "PodScheduled" && it.status == "False") {
        let why = condition.message.as_deref().unwrap_or_default();
        return Some(waiting(
            "Unschedulable",
            format!("no node takes its pod; choose a smaller size, or add a node: {why}"),
        ));
    }
    let message = warning(pass, pod.metadata.uid.as_deref())?;
    Some(State::new(Phase::Pending, "Starting", format!("its pod waits: {message}")))
}

fn phase(since: Timestamp, now: Timestamp) -> Phase {
    if now.duration_since(since).as_secs() < PATIENCE_SECONDS { Phase::Pending } else { Phase::Failed }
}

fn unbound(pass: &Pass<'_>) -> Option<String> {
    let claim = pass.project.objects.iter().find(|it| {
        let is_own = it["metadata"]["labels"][pass.kind.label()] == pass.name;
        it["kind"] == "PersistentVolumeClaim" && is_own && it["status"]["phase"] != "Bound"
    })?;
    let (name, class) = (&claim["metadata"]["name"], &claim["spec"]["storageClassName"]);
    if class.is_null() {
        return Some(format!("its claim {name} has no storage class: make one the cluster's default"));
    }
    // Most classes make the disk once the pod has a node, so without a warning the claim is not the cause.
    let why = warning(pass, claim["metadata"]["uid"].as_str())?;
    Some(format!("its claim {name} gets no disk; see to the storage class {class}: {why}"))
}

fn of_container(pass: &Pass<'_>, pod: &str, container: &ContainerStatus) -> Option<State> {
    let state = container.state.as_ref()?;
    let reason = state.waiting.as_ref().and_then(|waiting| waiting.reason.as_deref()).unwrap_or_default();
    if ["ErrImagePull", "ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull"].contains(&reason) {
        let why = state.waiting.as_ref().and_then(|waiting| waiting.message.as_deref()).unwrap_or_default();
        let cure = "let the nodes reach its registry, or name a mirror in the values apps.addons.images";
        return Some(State::failed("ImagePullFailed", format!("cannot pull {}; {cure}: {why}", container.image)));
    }
    let last = container.last_state.as_ref().and_then(|last| last.terminated.as_ref());
    let ended = state.terminated.as_ref().or(last.filter(|_| reason == "CrashLoopBackOff"))?;
    if ended.reason.as_deref() == Some("OOMKilled") {
        return Some(State::failed("OutOfMemory", "its server ran out of memory: choose a larger size"));
    }
    let log = ended.message.as_deref().unwrap_or_default();
    let cure = if log.contains("No space left on device") {
        "raise its storage".into()
    } else if ["Can't handle RDB format", "Bad file format reading"].iter().any(|words| log.contains(words)) {
        let update = format!("`bko-install app redis update {} --version N`", pass.name);
        format!("if another server wrote its file, repair nothing: run {update}, or make it anew with that engine")
    } else {
        format!("see `kubectl logs -n {} {pod} --previous`", pass.namespace)
    };
    let message = format!("its server ends with code {}; {cure}: {}", ended.exit_code, cause(log));
    (ended.exit_code != 0).then(|| State::failed("Crashing", message))
}

/// The lines of a log that say why a server ended. The others may quote a client's statements.
fn cause(log: &str) -> String {
    let tells = |line: &&str| {
        ["error: ", "hint: "].iter().any(|start| line.starts_with(start))
            || [" FATAL: ", " PANIC: ", " # ", ": error: ", ": not found"].iter().any(|mark| line.contains(mark))
    };
    let lines = Vec::from_iter(log.lines().filter(tells));
    lines[lines.len().saturating_sub(2)..].join("; ")
}
