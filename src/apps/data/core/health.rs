//! Explains why an add-on's server is not ready, and what the user can do about it.
//!
//! In: the add-on's pods, its claims and the project's warning Events. Out: a state for the add-on's status. IO: none.

use bko_apps_core::scheduler;
use bko_workload::fields::{MetadataExt as _, container_statuses, pod_condition};
use bko_workload::{capacity, single_server};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ContainerStatus, PersistentVolumeClaim, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use crate::pass::{Pass, Phase, State};
use crate::quota::SIZE_HINT;

/// How long a pod may wait for a node or a disk before that counts as a failure.
const SCHEDULING_TIMEOUT_SECONDS: i64 = 120;

/// The state of a server that is not ready yet, and has no known problem.
pub(crate) fn starting() -> State {
    State::new(Phase::Pending, "Starting", "the server is starting")
}

/// The first problem of the add-on's pods, if there is one.
///
/// `owner` is the object that creates the pods. If that is a StatefulSet, `set` excludes the pods of its old templates.
pub(crate) fn diagnose(pass: &Pass<'_>, owner: &ObjectMeta, set: Option<&StatefulSet>) -> Result<Option<State>, State> {
    if pass.project.pods.is_empty() {
        return Ok(latest_warning(pass, owner).map(pod_refused));
    }
    let claims: Vec<PersistentVolumeClaim> = pass.list()?;
    let pods = pass.project.pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none());
    let mut current = pods.filter(|pod| set.is_none_or(|set| single_server::is_current_pod(set, pod)));
    Ok(current.find_map(|pod| pod_problem(pass, pod, &claims)))
}

/// The message of the latest warning Event about an object.
fn latest_warning<'a>(pass: &Pass<'a>, object: &ObjectMeta) -> Option<&'a str> {
    let uid = object.uid.as_ref()?;
    let warnings = pass.project.warnings.iter().filter(|event| event.involved_object.uid.as_ref() == Some(uid));
    warnings.max_by_key(|event| event.last_timestamp.as_ref().map(|time| time.0))?.message.as_deref()
}

/// The state of a server whose pod the API server has refused with this message.
fn pod_refused(message: &str) -> State {
    match message.split_once("exceeded quota: ") {
        Some((_, amounts)) => {
            State::failed("QuotaExceeded", format!("the server's pod exceeds quota {amounts}: {SIZE_HINT}"))
        }
        None => State::new(Phase::Pending, "PodRefused", message),
    }
}

/// Why a pod does not run: a container fails, or the pod waits for a disk, a node or something else.
fn pod_problem(pass: &Pass<'_>, pod: &Pod, claims: &[PersistentVolumeClaim]) -> Option<State> {
    let failure = container_statuses(pod).find_map(|container| container_problem(pass, pod.metadata.name(), container));
    let is_running = container_statuses(pod).flat_map(|status| &status.state).any(|state| state.running.is_some());
    if failure.is_some() || is_running || pod.status.is_none() {
        return failure;
    }
    let age = pod.metadata.creation_timestamp.as_ref().map_or(0, |time| pass.now.duration_since(time.0).as_secs());
    let phase = if age < SCHEDULING_TIMEOUT_SECONDS { Phase::Pending } else { Phase::Failed };
    if let Some(message) = claim_problem(pass, claims) {
        return Some(State::new(phase, "ClaimUnbound", message));
    }
    if let Some(condition) = pod_condition(pod, "PodScheduled").filter(|condition| condition.status == "False") {
        let why = scheduler::explain(Some(pod), condition.message.as_deref().unwrap_or_default());
        let message = format!("the server {why}; choose a smaller size, or add a node");
        return Some(State::new(phase, "Unschedulable", message));
    }
    let message = latest_warning(pass, &pod.metadata)?;
    Some(State::new(Phase::Pending, "Starting", format!("the server's pod is pending: {message}")))
}

/// Why one of the add-on's claims gets no disk. `claims` are all claims of the project.
fn claim_problem(pass: &Pass<'_>, claims: &[PersistentVolumeClaim]) -> Option<String> {
    let mut own = claims.iter().filter(|claim| claim.metadata.label(pass.kind.label()) == Some(pass.name));
    let claim = own.find(|claim| !capacity::is_bound(claim))?;
    let name = claim.metadata.name();
    let Some(class) = claim.spec.as_ref().and_then(|spec| spec.storage_class_name.as_ref()) else {
        return Some(format!(
            "the volume claim {name:?} has no storage class: set a default storage class for the cluster"
        ));
    };
    // Most classes create the disk once the pod has a node, so without a warning the claim is not the cause.
    let why = latest_warning(pass, &claim.metadata)?;
    Some(format!("no disk was provisioned for the volume claim {name:?}; check the storage class {class:?}: {why}"))
}

/// Why a container fails: its image cannot be pulled, it ran out of memory, or it crashed.
fn container_problem(pass: &Pass<'_>, pod: &str, container: &ContainerStatus) -> Option<State> {
    let state = container.state.as_ref()?;
    let reason = state.waiting.as_ref().and_then(|waiting| waiting.reason.as_deref()).unwrap_or_default();
    if ["ErrImagePull", "ImagePullBackOff", "InvalidImageName", "ErrImageNeverPull"].contains(&reason) {
        let why = state.waiting.as_ref().and_then(|waiting| waiting.message.as_deref()).unwrap_or_default();
        let hint =
            "make sure that the nodes can reach the image's registry, or set a mirror in the values apps.addons.images";
        return Some(State::failed("ImagePullFailed", format!("cannot pull {}; {hint}: {why}", container.image)));
    }
    let last = container.last_state.as_ref().and_then(|last| last.terminated.as_ref());
    let exit = state.terminated.as_ref().or(last.filter(|_| reason == "CrashLoopBackOff"))?;
    if exit.reason.as_deref() == Some("OOMKilled") {
        return Some(State::failed("OutOfMemory", "the server ran out of memory: choose a larger size"));
    }
    let log = exit.message.as_deref().unwrap_or_default();
    let hint = if log.contains("No space left on device") {
        "increase its storage".into()
    } else if ["Can't handle RDB format", "Bad file format reading"].iter().any(|words| log.contains(words)) {
        let update = format!("`bko-install app redis update {} --version N`", pass.name);
        format!(
            "if a different engine or version wrote the data file, do not repair it: run {update}, or recreate the \
             add-on with that engine"
        )
    } else {
        format!("see `kubectl logs -n {} {pod} --previous`", pass.namespace)
    };
    let message = format!("the server exited with code {}; {hint}: {}", exit.exit_code, last_errors(log));
    (exit.exit_code != 0).then(|| State::failed("Crashing", message))
}

/// The last two error lines of a server's log. Other lines are left out, because they may quote a client's statements.
fn last_errors(log: &str) -> String {
    let is_error = |line: &&str| {
        ["error: ", "hint: "].iter().any(|start| line.starts_with(start))
            || [" FATAL: ", " PANIC: ", " # ", ": error: ", ": not found"].iter().any(|mark| line.contains(mark))
    };
    let lines = Vec::from_iter(log.lines().filter(is_error));
    lines[lines.len().saturating_sub(2)..].join("; ")
}
