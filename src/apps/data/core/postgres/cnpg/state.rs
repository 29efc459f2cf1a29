//! Decides whether a database that CloudNativePG runs is ready, and explains why not.
//!
//! In: the live Cluster and its pods. Out: the database's state. IO: none.
//!
//! The Cluster's own condition `Ready` is not used: it is false while one standby is missing, and stays true for a
//! moment after a change.

use std::time::Duration;

use bko_base::json;
use bko_workload::fields::{MetadataExt as _, is_pod_ready};
use bko_workload::operators::cloudnative_pg::Cluster;
use k8s_openapi::api::core::v1::{Pod, PodSpec};

use crate::health;
use crate::pass::{Pass, Phase, State};
use crate::size::{self, Wanted};

/// The interval between passes while a standby is missing.
const INCOMPLETE_INTERVAL: Duration = Duration::from_secs(10);

/// The state of a database, which is ready while a primary with the desired image and size accepts connections.
pub(super) fn of(pass: &mut Pass<'_>, cluster: &Cluster, wanted: &Wanted, version: &str, instances: usize) -> State {
    if !pass.project.pods.iter().any(|pod| is_ready_primary(pod) && is_current(pod, wanted)) {
        return problem(pass, cluster);
    }
    let ready = cluster.status.ready_instances.max(1);
    let mut servers = format!("CloudNativePG is running {ready} of {instances} PostgreSQL {version} servers");
    if ready < instances {
        pass.again(INCOMPLETE_INTERVAL);
        servers = format!("{servers} ({})", problem(pass, cluster).message);
    }
    let message = format!("{servers}; point-in-time recovery is off");
    State::new(Phase::Ready, "Ready", message)
}

/// Whether the Service `NAME-rw` leads to this pod.
fn is_ready_primary(pod: &Pod) -> bool {
    let is_primary = pod.metadata.label("cnpg.io/instanceRole") == Some("primary");
    is_primary && pod.metadata.deletion_timestamp.is_none() && is_pod_ready(pod)
}

/// Whether the operator created a pod with the desired image and size. A webhook may have changed the pod itself, so
/// this reads the spec that the operator records in an annotation. Without that record there is nothing to wait for.
fn is_current(pod: &Pod, wanted: &Wanted) -> bool {
    let recorded = pod.metadata.annotation("cnpg.io/podSpec").unwrap_or_default();
    let Ok(spec) = json::from_slice::<PodSpec>(recorded.as_bytes()) else { return true };
    let Some(container) = spec.containers.first() else { return false };
    let (actual, desired) = (size::of_container(container).unwrap_or_default(), wanted.resources());
    let amounts = ["requests.cpu", "requests.memory", "limits.cpu", "limits.memory"];
    let has_size = amounts.iter().all(|name| actual.amount(name) == desired.amount(name));
    has_size && container.image.as_ref() == Some(&wanted.image)
}

/// Why a server of the Cluster is not ready: a full disk, a problem of its pod, or else what the operator reports.
fn problem(pass: &Pass<'_>, cluster: &Cluster) -> State {
    let status = &cluster.status;
    let phase = status.phase.as_deref().unwrap_or_default();
    if phase == "Not enough disk space" {
        let hint = "increase the database's storage; the server starts within five minutes after the disk grows";
        return State::failed("DiskFull", format!("the disk of a server is full: {hint}"));
    }
    if let Ok(Some(state)) | Err(state) = health::diagnose(pass, &cluster.metadata, None) {
        return state;
    }
    let report = Vec::from_iter(status.phase.iter().chain(&status.phase_reason).map(String::as_str)).join(": ");
    let report = if report.is_empty() { "nothing yet; is its operator running?" } else { &report };
    let message = format!("CloudNativePG reports {report}");
    if phase.starts_with("Cluster is unrecoverable") {
        State::failed("Unrecoverable", message)
    } else {
        State::new(Phase::Pending, "Starting", message)
    }
}
