//! What must hold of claims and snapshots.

use std::time::Duration;

use bko_simulation::{Kind, reach, text, violate};
use serde_json::Value;

use super::discards::is_committed;
use super::{SLACK, is_canonical};
use crate::farm::context::{State, held};
use crate::farm::replica::{KEEP_SNAPSHOTS, SWEEP_MIN_AGE};
use crate::farm::storage::{CAPACITY, Growth, REQUEST, claim_of, gi, is_deleted, key_of};

/// No write can depend on two objects. So a project may come back while the deletion of its claim is
/// on its way, which in a storm takes up to this long.
const UNDER_WAY: Duration = Duration::from_secs(120);

const UNCONFIRMED: &str = "buildkit-operator.socialgouv.github.io/unconfirmed";

fn age(object: &Value) -> Duration {
    held(text(object, "/metadata/creationTimestamp"))
}

fn key_of_snapshot(snapshot: &Value) -> &str {
    key_of(text(snapshot, "/spec/source/persistentVolumeClaimName"))
}

fn is_usable(snapshot: &Value) -> bool {
    snapshot["status"]["readyToUse"] == true && snapshot["metadata"]["annotations"][UNCONFIRMED].is_null()
}

/// The snapshots of a project, oldest first.
fn snapshots<'a>(state: &'a State, key: &str) -> Vec<&'a Value> {
    let all = state.model.list(Kind::Snapshot).map(|(_, stored)| &*stored.value);
    let mut own: Vec<_> = all.filter(|snapshot| key_of_snapshot(snapshot) == key).collect();
    own.sort_by_key(|snapshot| text(snapshot, "/metadata/creationTimestamp"));
    own
}

/// A server wrote a claim.
pub(super) fn claim_written(state: &mut State, name: &str, old: &Value, new: &Value) {
    let (key, before, after) = (key_of(name), gi(old, REQUEST), gi(new, REQUEST));
    if after < before {
        violate(format_args!("claim {name} was shrunk from {before} to {after} GiB"));
    } else if after > before {
        reach("claim grown");
    } else if is_deleted(new) && is_canonical(key) && !is_committed(state, key) {
        reach("cache swept");
        if age(state.object(Kind::Project, key)) > UNDER_WAY {
            violate(format_args!("claim {name} was swept, though its project is there"));
        }
        if age(old) + SLACK < SWEEP_MIN_AGE {
            violate(format_args!("claim {name} was swept while it was young"));
        }
    }
}

/// A server wrote or deleted a snapshot.
pub(super) fn snapshot_written(state: &mut State, name: &str, snapshot: &Value) {
    let key = key_of_snapshot(snapshot);
    if !is_canonical(key) {
        violate(format_args!("{key} is a copy, and got a snapshot"));
    }
    if state.model.get(Kind::Snapshot, name).is_some() || is_committed(state, key) {
        return;
    }
    reach(if is_usable(snapshot) { "snapshot pruned" } else { "snapshot discarded" });
    let newer = |other: &Value| is_usable(other) && age(other) <= age(snapshot);
    if is_usable(snapshot) && !snapshots(state, key).into_iter().any(newer) {
        violate(format_args!("{name} was deleted, the last snapshot of its project"));
    }
}

/// A server wrote a project.
pub(super) fn project_written(state: &mut State, key: &str, old: &Value, new: &Value) {
    let size = |project: &Value| project["spec"]["cacheVolumeGi"].as_i64();
    if size(new) < size(old) {
        violate(format_args!("cacheVolumeGi of {key} was lowered"));
    } else if size(new) > size(old) && is_canonical(key) {
        reach("size of a claim adopted");
    }
    let last = &new["status"]["lastSnapshot"];
    if let Some(last) = last.as_str().filter(|_| *last != old["status"]["lastSnapshot"]) {
        reach("snapshot named in a status");
        if !state.driver.sound.contains(last) {
            violate(format_args!("project {key} names {last}, which is not ready or was cut under its daemon"));
        }
    }
    if new["status"]["lastPause"] != old["status"]["lastPause"] {
        reach("daemon paused for its volume");
    }
}

/// A volume is made from a snapshot.
pub(crate) fn restored(state: &mut State, claim: &str, source: &str) {
    reach(match key_of(claim) {
        key if is_canonical(key) => "project made again from its snapshot",
        key if key.starts_with("fork") => "fork made from a snapshot",
        _ => "clone made from a snapshot",
    });
    let own = key_of(claim).ends_with(key_of_snapshot(state.object(Kind::Snapshot, source)));
    if !own || !state.driver.sound.contains(source) {
        violate(format_args!("claim {claim} was made from {source}, no sound snapshot of its project"));
    }
}

/// What is wrong with the size of a project's volume when everything is at rest.
pub(super) fn size_at_rest(state: &State, key: &str, project: &Value) -> Option<String> {
    let claim = &state.model.get(Kind::Claim, &claim_of(key))?.value;
    let (asked, request, capacity) =
        (project["spec"]["cacheVolumeGi"].as_i64()?, gi(claim, REQUEST), gi(claim, CAPACITY));
    let conditions = project["status"]["conditions"].as_array()?;
    let told = conditions.iter().find(|c| c["type"] == "VolumeResizing").map_or("", |c| text(c, "/reason"));
    let right = match state.driver.growth {
        _ if capacity == 0 => return Some("has a claim that is never bound".to_owned()),
        Growth::Offline if capacity < request => told == "FileSystemResizePending",
        Growth::Refused if capacity < asked => told == "ResizeRefused",
        _ => capacity == asked && told.is_empty(),
    };
    (!right).then(|| format!("asks for {asked} GiB, claims {request}, has {capacity}, and says {told:?}"))
}

/// What is wrong with a project's snapshots when everything is at rest.
pub(super) fn snapshots_at_rest(state: &State, key: &str, project: &Value) -> Option<String> {
    let (usable, others): (Vec<_>, Vec<_>) = snapshots(state, key).into_iter().partition(|s| is_usable(s));
    let newest = usable.last().map_or("", |newest| text(newest, "/metadata/name"));
    if text(project, "/status/lastSnapshot") != newest {
        return Some(format!("does not name its newest snapshot {newest:?}"));
    }
    let kept = usable.iter().filter(|s| s["metadata"]["name"] != project["spec"]["restoreFromSnapshot"]).count();
    (kept > KEEP_SNAPSHOTS || others.len() > 1)
        .then(|| format!("keeps {kept} usable snapshots and {} others", others.len()))
}
