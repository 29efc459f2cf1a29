//! Whether a Cluster serves. Its own condition `Ready` is false while one standby is missing, and stays true for a
//! moment after a change.

use std::time::Duration;

use bko_apps_core::api::Resources;
use k8s_openapi::api::core::v1::Pod;
use serde::Deserialize as _;
use serde_json::Value;

use crate::health;
use crate::pass::{Pass, Phase, State};
use crate::size::Wanted;

/// Between two passes while a standby is missing.
const WHILE_INCOMPLETE: Duration = Duration::from_secs(10);

pub(super) fn of(pass: &mut Pass<'_>, cluster: &Value, wanted: &Wanted, version: &str, instances: usize) -> State {
    if !pass.project.pods.iter().any(|pod| is_primary(pod) && is_current(pod, wanted)) {
        return trouble(pass, cluster);
    }
    let ready = cluster["status"]["readyInstances"].as_u64().unwrap_or(0).max(1);
    let mut servers = format!("CloudNativePG runs {ready} of {instances} servers of PostgreSQL {version}");
    if ready < instances as u64 {
        pass.again(WHILE_INCOMPLETE);
        servers = format!("{servers} ({})", trouble(pass, cluster).message);
    }
    let message = format!("{servers}; we archive no WAL, so it can return to a dump, and not to any point in time");
    State::new(Phase::Ready, "Ready", message)
}

/// Whether the Service `NAME-rw` leads to it.
fn is_primary(pod: &Pod) -> bool {
    let role = pod.metadata.labels.as_ref().and_then(|labels| labels.get("cnpg.io/instanceRole"));
    let mut conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    role.is_some_and(|role| role == "primary")
        && pod.metadata.deletion_timestamp.is_none()
        && conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True")
}

/// Whether it has the image and the size. The operator notes what it has asked for, before any webhook changes that.
fn is_current(pod: &Pod, wanted: &Wanted) -> bool {
    let noted = pod.metadata.annotations.as_ref().and_then(|notes| notes.get("cnpg.io/podSpec"));
    let Some(spec) = noted.and_then(|text| serde_json::from_str::<Value>(text).ok()) else { return true };
    let container = &spec["containers"][0];
    let (has, want) = (Resources::deserialize(&container["resources"]).unwrap_or_default(), wanted.resources());
    let amounts = ["requests.cpu", "requests.memory", "limits.cpu", "limits.memory"];
    container["image"] == wanted.image && amounts.iter().all(|name| has.amount(name) == want.amount(name))
}

fn trouble(pass: &Pass<'_>, cluster: &Value) -> State {
    let status = &cluster["status"];
    let phase = status["phase"].as_str().unwrap_or_default();
    if phase == "Not enough disk space" {
        let cure = "raise its storage, and the server starts within five minutes of the disk's growth";
        return State::failed("DiskFull", format!("the disk of a server is full: {cure}"));
    }
    let found = health::why(pass, cluster);
    if found != health::starting() {
        return found;
    }
    let words = Vec::from_iter(["phase", "phaseReason"].iter().filter_map(|field| status[field].as_str())).join(": ");
    let words = if words.is_empty() { "nothing yet; does its operator run?" } else { &words };
    let message = format!("CloudNativePG says {words}");
    if phase.starts_with("Cluster is unrecoverable") {
        State::failed("Unrecoverable", message)
    } else {
        State::new(Phase::Pending, "Starting", message)
    }
}
