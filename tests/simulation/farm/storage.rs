//! The cluster's storage: claims with their protection, a driver that binds and grows volumes, and a
//! snapshot controller that cuts some time after the request.

use std::collections::BTreeSet;
use std::sync::Arc;

use bko_simulation::{Cluster as _, Kind, ModelRefusal, NOT_FOUND, Preconditions, now, pause, percent, reach, text};
use serde_json::{Value, json};

use crate::farm::check::discards::uid;
use crate::farm::cluster::owner;
use crate::farm::context::{CLUSTER, World};

pub(crate) const REQUEST: &str = "/spec/resources/requests/storage";
pub(crate) const CAPACITY: &str = "/status/capacity/storage";

/// How the volumes of a world grow.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Growth {
    #[default]
    Online,
    /// The file system grows at the next mount.
    Offline,
    /// The class allows no expansion.
    Refused,
}

/// What the driver does, and what it alone knows.
#[derive(Debug, Default)]
pub(crate) struct Driver {
    pub(crate) growth: Growth,
    /// Milliseconds that a plot adds before each cut.
    pub(crate) cut_delay: u64,
    /// Snapshots that were cut while no pod had their volume, and have become ready.
    pub(crate) sound: BTreeSet<String>,
}

pub(crate) fn claim_of(key: &str) -> String {
    format!("cache-buildkitd-{key}-0")
}

pub(crate) fn key_of(claim: &str) -> &str {
    claim.trim_start_matches("cache-buildkitd-").trim_end_matches("-0")
}

/// The size at a pointer, in GiB; zero when there is none.
pub(crate) fn gi(object: &Value, path: &str) -> i64 {
    text(object, path).trim_end_matches("Gi").parse().unwrap_or(0)
}

pub(crate) fn is_deleted(object: &Value) -> bool {
    object.is_null() || !object["metadata"]["deletionTimestamp"].is_null()
}

/// The API server's admission of a patch to a claim.
pub(crate) fn admit(world: &World) -> Result<(), ModelRefusal> {
    if world.state().driver.growth != Growth::Refused {
        return Ok(());
    }
    reach("growth refused by the class");
    Err(ModelRefusal { code: 403, reason: "Forbidden" })
}

/// Makes a claim as the StatefulSet controller does.
pub(crate) fn claim(world: &World, key: &str, spec: &Value, owners: &[Value]) {
    let labels =
        json!({"app.kubernetes.io/component": "buildkitd", "buildkit-operator.socialgouv.github.io/project-key": key});
    let metadata = json!({"name": claim_of(key), "labels": labels, "ownerReferences": owners,
        "finalizers": ["kubernetes.io/pvc-protection"]});
    world.create(Kind::Claim, json!({"metadata": metadata, "spec": spec}));
}

/// Prepares the volume for a new pod. False while the pod cannot have it.
pub(crate) fn mount(world: &World, key: &str, set: &Value) -> bool {
    if !world.temper.volumes {
        return true;
    }
    let Some(live) = world.get(Kind::Claim, &claim_of(key)) else {
        let goes = set["spec"]["persistentVolumeClaimRetentionPolicy"]["whenDeleted"] == "Delete";
        let owner = goes.then(|| crate::farm::cluster::reference(set));
        claim(world, key, &set["spec"]["volumeClaimTemplates"][0]["spec"], owner.as_slice());
        return false;
    };
    if live["status"]["conditions"].is_array() {
        reach("file system grown at a start");
        deliver(world, &live);
    }
    live["status"]["phase"] == "Bound" && !is_deleted(&live)
}

/// One step for the claim of a daemon; false when there is none.
pub(crate) fn step(world: &World, key: &str) -> bool {
    let id = (Kind::Claim, claim_of(key));
    let Some(live) = world.get(id.0, &id.1) else { return false };
    let set = world.get(Kind::StatefulSet, &format!("buildkitd-{key}")).unwrap_or_default();
    if is_deleted(&live) {
        if is_mounted(world, key) {
            return false;
        }
        let _ = world.change(CLUSTER, "release", &id, |model| {
            model.merge(id.0, &id.1, &json!({"metadata": {"finalizers": null}}))?;
            model.delete(id.0, &id.1, &Preconditions::default())
        });
    } else if !["", text(&set, "/metadata/uid")].contains(&owner(&live)) {
        world.delete(CLUSTER, id.0, &id.1);
    } else if live["status"].is_null() {
        return bind(world, &live);
    } else if gi(&live, CAPACITY) >= gi(&live, REQUEST) || live["status"]["conditions"].is_array() {
        return false;
    } else if world.state().driver.growth == Growth::Offline {
        let (mut status, now) = (live["status"].clone(), now());
        status["conditions"] =
            json!([{"type": "FileSystemResizePending", "status": "True", "lastTransitionTime": now}]);
        set_status(world, id.0, &live, "grow the disk of", &status);
    } else {
        deliver(world, &live);
    }
    true
}

fn is_mounted(world: &World, key: &str) -> bool {
    world.get(Kind::Pod, &format!("buildkitd-{key}-0")).is_some()
}

/// A claim whose snapshot is missing or too large stays pending.
fn bind(world: &World, claim: &Value) -> bool {
    if let Some(source) = claim["spec"]["dataSource"]["name"].as_str() {
        let mut state = world.state();
        let snapshot = state.object(Kind::Snapshot, source);
        if snapshot.is_null() || gi(snapshot, "/status/restoreSize") > gi(claim, REQUEST) {
            return false;
        }
        let origin = uid(snapshot).to_owned();
        state.ledger.copy(&origin, uid(claim));
        crate::farm::check::volumes::restored(&mut state, text(claim, "/metadata/name"), source);
    }
    deliver(world, claim);
    true
}

fn deliver(world: &World, claim: &Value) {
    let status = json!({"phase": "Bound", "capacity": {"storage": text(claim, REQUEST)}});
    set_status(world, Kind::Claim, claim, "deliver", &status);
}

fn set_status(world: &World, kind: Kind, object: &Value, what: &str, status: &Value) -> bool {
    let id = (kind, text(object, "/metadata/name").to_owned());
    let written = world.change(CLUSTER, what, &id, |model| {
        let version = text(&model.get(kind, &id.1).ok_or(NOT_FOUND)?.value, "/metadata/resourceVersion");
        let next =
            json!({"metadata": {"uid": object["metadata"]["uid"], "resourceVersion": version}, "status": status});
        model.replace_status(kind, &id.1, &next)
    });
    written.is_ok()
}

/// Takes a snapshot that was requested. In a storm some are late, and some never become ready.
pub(crate) async fn snapshot(world: Arc<World>, name: String) {
    let Some(request) = world.get(Kind::Snapshot, &name) else { return };
    let stormy = world.state().stormy;
    let delay = world.state().driver.cut_delay;
    let most = if stormy && percent(40) { 40_000 } else { 2_000 };
    pause(delay + 50..delay + most).await;
    let source = text(&request, "/spec/source/persistentVolumeClaimName");
    let Some(claim) = world.get(Kind::Claim, source).filter(|_| !(stormy && percent(15))) else {
        reach("snapshot that failed");
        let status = json!({"readyToUse": false, "error": {"message": "the driver gave up"}});
        set_status(&world, Kind::Snapshot, &request, "fail", &status);
        return;
    };
    world.state().ledger.copy(uid(&claim), uid(&request));
    let (torn, now) = (is_mounted(&world, key_of(source)), now());
    if torn {
        reach("daemon back before its snapshot was cut");
    }
    let mut status = json!({"readyToUse": false, "creationTime": now, "restoreSize": text(&claim, CAPACITY)});
    set_status(&world, Kind::Snapshot, &request, if torn { "tear" } else { "cut" }, &status);
    pause(500..most).await;
    status["readyToUse"] = true.into();
    if set_status(&world, Kind::Snapshot, &request, "finish", &status) && !torn {
        world.state().driver.sound.insert(name);
    }
}
