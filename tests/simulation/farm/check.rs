//! What must hold after every step.

pub(crate) mod discards;
pub(crate) mod volumes;

use std::time::Duration;

use bko_simulation::{Change, Id, Kind, ms, reach, text, violate};
use serde_json::Value;

use crate::farm::builds::SLACK_MS;
use crate::farm::cluster::is_shut;
use crate::farm::context::{CLUSTER, State, held};

/// Annotation under which the gate's epoch stands on a StatefulSet.
const GATE_EPOCH: &str = "/metadata/annotations/buildkit-operator.socialgouv.github.io~1gate-epoch";

/// Annotation that says since when a changed template waits for builds.
const ROLL_HELD_SINCE: &str = "/metadata/annotations/buildkit-operator.socialgouv.github.io~1roll-held-since";

const RETIRING: &str = "buildkit-operator.socialgouv.github.io/retiring";

const SLACK: Duration = Duration::from_millis(SLACK_MS);

/// An object was written.
pub(crate) fn written(state: &mut State, who: &str, id: &Id, old: Option<&Value>, new: Option<&Value>) {
    discards::written(state, who, id, old.unwrap_or(&Value::Null));
    match id.0 {
        Kind::StatefulSet if who != CLUSTER && state.model.get(id.0, &id.1).is_some() => {
            set_written(state, id, old, new)
        }
        Kind::Service if who != CLUSTER => service_written(state, id, old, new),
        Kind::Project => project_written(state, who, id, old, new),
        _ => {}
    }
    match (id.0, old, new) {
        _ if who == CLUSTER => {}
        (Kind::Claim, Some(old), Some(new)) => volumes::claim_written(state, &id.1, old, new),
        (Kind::Snapshot, _, Some(new)) => volumes::snapshot_written(state, &id.1, new),
        (Kind::Project, Some(old), Some(new)) => {
            volumes::project_written(state, &id.1, old, new);
            standing_written(&id.1, old, new);
        }
        _ => {}
    }
}

/// Whether a key is neither a fork's nor a clone's.
pub(crate) fn is_canonical(key: &str) -> bool {
    key.starts_with('p')
}

fn standing_written(key: &str, old: &Value, new: &Value) {
    if old["status"]["queue"].is_null() && !new["status"]["queue"].is_null() {
        reach("daemon in the queue");
    }
    let retires = |clone: &Value| !clone["metadata"]["annotations"][RETIRING].is_null();
    match (retires(old), retires(new)) {
        (true, false) => violate(format_args!("clone {key} came back from retiring")),
        (false, true) if new["status"]["inflight"].is_array() => reach("clone retired under a build"),
        _ => {}
    }
}

fn set_written(state: &mut State, id: &Id, old: Option<&Value>, new: Option<&Value>) {
    let (Some(new), Some(old)) = (new, old) else { return };
    let key = id.1.trim_start_matches("buildkitd-").to_owned();
    let replicas = |set: &Value| set["spec"]["replicas"].as_i64().unwrap_or(1);
    let epoch = text(new, GATE_EPOCH).parse::<i64>().unwrap_or(0);
    let gate = state.status(&key)["gate"].clone();
    let current = gate["epoch"].as_i64().unwrap_or(0);
    if epoch < current && !only_notes_hold(old, new) {
        violate(format_args!("a write of {} took effect that was decided under epoch {epoch}, now {current}", id.1));
    }
    if replicas(new) < replicas(old) {
        if gate["closed"] != true {
            violate(format_args!("{} was taken to zero while its gate was open", id.1));
        }
        let held_for = held(text(old, ROLL_HELD_SINCE));
        taken_down(state, &key, !text(old, ROLL_HELD_SINCE).is_empty(), held_for);
        return;
    }
    match (replicas(old) > 0, replicas(new) > 0) {
        (true, true) if gate["closed"] == true => reach("gate opened again, the daemon as it was"),
        (false, true) => reach("daemon brought back"),
        (false, false) if old["spec"]["template"] != new["spec"]["template"] => {
            reach("template taken at zero");
        }
        _ => {}
    }
    if text(old, ROLL_HELD_SINCE).is_empty() && !text(new, ROLL_HELD_SINCE).is_empty() {
        reach("roll held");
    }
    if old["spec"]["template"] != new["spec"]["template"] && replicas(old) > 0 {
        violate(format_args!("the template of {} was changed while it ran", id.1));
    }
}

/// Whether a write changes nothing but the note of a held roll. Such a write may arrive after the gate has closed,
/// since closing it does not touch the StatefulSet. [`taken_down`] checks what the note then allows.
fn only_notes_hold(old: &Value, new: &Value) -> bool {
    let others = |set: &Value| {
        let mut annotations = set["metadata"]["annotations"].as_object().cloned().unwrap_or_default();
        annotations.retain(|name, _| !name.ends_with("/roll-held-since"));
        annotations
    };
    text(old, ROLL_HELD_SINCE) != text(new, ROLL_HELD_SINCE) && old["spec"] == new["spec"] && others(old) == others(new)
}

fn service_written(state: &mut State, id: &Id, old: Option<&Value>, new: Option<&Value>) {
    let (Some(new), Some(old)) = (new, old) else { return };
    let gate = state.status(id.1.trim_start_matches("buildkitd-"))["gate"].clone();
    let (epoch, current) = (text(new, GATE_EPOCH).parse().unwrap_or(0), gate["epoch"].as_i64().unwrap_or(0));
    if epoch < current && text(new, GATE_EPOCH) != text(old, GATE_EPOCH) {
        violate(format_args!(
            "a write of Service {} took effect that was decided under epoch {epoch}, now {current}",
            id.1
        ));
    }
    match (is_shut(old), is_shut(new)) {
        (false, true) if gate["closed"] != true => {
            violate(format_args!("Service {} was shut while its gate was open", id.1));
        }
        (false, true) => reach("Service shut"),
        (true, false) => reach("Service opened again"),
        _ => {}
    }
}

/// Only a roll that has been held for as long as a build may take cuts builds,
/// and none that is younger than an hour.
fn taken_down(state: &mut State, key: &str, was_held: bool, held_for: Duration) {
    let overdue = was_held && held_for + SLACK >= state.max_build;
    let now = ms();
    let cut: Vec<_> = state.builds.live(now).filter(|build| build.key == key).cloned().collect();
    for build in &cut {
        if overdue && build.is_old(now) {
            reach("forced roll that cut a build");
            state.builds.over(build.number);
        } else {
            violate(format_args!("buildkitd-{key} was taken to zero under build {}", build.number));
        }
    }
    let entries = state.status(key)["inflight"].as_array().is_some_and(|entries| !entries.is_empty());
    reach(match (was_held, entries) {
        (true, true) => "forced roll",
        (true, false) => "roll between builds",
        (false, _) => "daemon at zero",
    });
}

fn project_written(state: &mut State, who: &str, id: &Id, old: Option<&Value>, new: Option<&Value>) {
    gate_written(state, who, id, old, new);
    let empty = Vec::new();
    let entries = |project: Option<&Value>| -> Vec<Value> {
        project.and_then(|p| p["status"]["inflight"].as_array()).unwrap_or(&empty).clone()
    };
    let there = state.model.get(id.0, &id.1).is_some();
    let (old, new) = (entries(old), entries(new.filter(|_| there)));
    if new.iter().enumerate().any(|(i, entry)| new[..i].iter().any(|other| other["id"] == entry["id"])) {
        violate(format_args!("project {} has one entry twice", id.1));
    }
    let lost: Vec<_> = old.iter().filter(|entry| !new.iter().any(|kept| kept["id"] == entry["id"])).collect();
    for entry in lost {
        let digest = entry["id"].as_str().unwrap_or_default();
        if state.builds.is_abandoned(digest) && held(text(entry, "/since")) >= state.max_build {
            reach("entry expired");
        }
        if let Some(build) = state.builds.of_entry(digest, ms()) {
            violate(format_args!("project {} lost the entry of build {build}, which runs", id.1));
        }
    }
}

fn gate_written(state: &mut State, who: &str, id: &Id, old: Option<&Value>, new: Option<&Value>) {
    let there = state.model.get(id.0, &id.1).is_some();
    let closed = |project: Option<&Value>| project.is_some_and(|p| p["status"]["gate"]["closed"] == true);
    if !closed(old) && closed(new) {
        reach("gate closed");
    }
    match old {
        Some(_) if !there && who != CLUSTER => match &id.1 {
            _ if old.is_some_and(is_removed) => {}
            key if is_canonical(key) => violate(format_args!("project {key} was deleted by a server")),
            key if key.starts_with("fork") => reach("fork reaped"),
            _ => reach("clone reaped"),
        },
        None if !id.1.starts_with("fork") => {}
        None if state.model.log.iter().any(|event| event.id == *id && event.change == Change::Deleted) => {
            reach("fork came again")
        }
        _ => {}
    }
}

/// Whether a discard that deletes this project has passed its point of no return.
fn is_removed(project: &Value) -> bool {
    project["status"]["discard"]["scope"] == "Project" && project["status"]["discard"]["committed"] == true
}

/// A pod is taken away by its controller.
pub(crate) fn pod_taken(state: &mut State, pod: &Value) {
    let uid = text(pod, "/metadata/uid");
    let cut = state.builds.live(ms()).find(|build| build.pod == uid).map(|build| build.number);
    if let Some(build) = cut {
        violate(format_args!("pod {} was taken away under build {build}", text(pod, "/metadata/name")));
    }
}

/// A build goes to a daemon of its own project, and to a fork exactly if it is untrusted.
pub(crate) fn placed(state: &mut State, who: &str, key: &str, request: &Value) {
    let project = state.object(Kind::Project, key);
    let own = text(request, "/repo").strip_prefix("https://") == Some(text(project, "/spec/repo"))
        && text(request, "/name") == text(project, "/spec/name");
    if !own || request["untrusted"] != key.starts_with("fork") {
        violate(format_args!("{who} asked for {request} and was sent to {key}"));
    }
    if key.starts_with('c') {
        reach("build on a clone");
    }
}

/// A route was answered with an endpoint. Returns the pod's uid.
pub(crate) fn answered(state: &mut State, who: &str, key: &str, digest: &str) -> Option<String> {
    let entries = state.status(key)["inflight"].as_array().cloned().unwrap_or_default();
    if !entries.iter().any(|entry| entry["id"] == digest) {
        violate(format_args!("{who} answered a route of {key} whose entry is not persisted"));
    }
    if state.model.get(Kind::Service, &format!("buildkitd-{key}")).is_none_or(|service| is_shut(&service.value)) {
        violate(format_args!("{who} answered a route of {key} whose Service leads nowhere"));
    }
    let pod = state.serving(key);
    if pod.is_none() && !state.disturbed(key) {
        violate(format_args!("{who} answered a route of {key} whose daemon does not serve"));
    }
    pod
}

/// A release was answered.
pub(crate) fn released(state: &mut State, who: &str, key: &str, digest: &str) {
    let entries = state.status(key)["inflight"].as_array().cloned().unwrap_or_default();
    if entries.iter().any(|entry| entry["id"] == digest) {
        violate(format_args!("{who} was told of its release, but its entry is still there"));
    }
}

/// Nothing has happened for minutes, and no project is hot or asks for clones.
pub(crate) fn at_rest(state: &mut State) {
    let wrong = state.model.list(Kind::Project).find_map(|(key, stored)| {
        let checks = [discards::at_rest, daemon_at_rest, volumes::size_at_rest, volumes::snapshots_at_rest];
        checks.iter().find_map(|check| check(state, key, &stored.value)).map(|what| format!("project {key} {what}"))
    });
    if let Some(wrong) = wrong {
        violate(wrong);
    }
}

fn daemon_at_rest(state: &State, key: &str, project: &Value) -> Option<String> {
    let what = if project["status"]["inflight"].as_array().is_some_and(|entries| !entries.is_empty()) {
        "holds entries for ever"
    } else if state.object(Kind::StatefulSet, &format!("buildkitd-{key}"))["spec"]["replicas"] != 0 {
        "is not at zero, though nothing wants it"
    } else if !project["status"]["queue"].is_null() {
        "keeps its place in the queue for ever"
    } else if !is_canonical(key) {
        "is never reaped"
    } else {
        return None;
    };
    Some(what.to_owned())
}
