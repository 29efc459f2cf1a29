//! Decides when the server of an add-on takes its PriorityClass.
//!
//! In: the desired and the live StatefulSet, and the server's pods. Out: the class in the desired one. IO: none.
//!
//! A new class restarts the server, so a running server keeps its own until it stops for another reason. The strategy
//! `OnDelete` would do that too, but after a rollback of the platform no change would restart the server any more.

use bko_apps_core::priority::Rank;
use bko_workload::fields::container_statuses;
use bko_workload::{pod, single_server};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use serde_json::Value;

use crate::pass::Pass;

/// Sets the class in `desired`, which is merged into the live StatefulSet. A null removes the live class.
pub(super) fn assign(pass: &Pass<'_>, desired: &mut Value, live: Option<&StatefulSet>) {
    let present = live.and_then(single_server::pod_spec).and_then(|pod| pod.priority_class_name.clone());
    let mut class = Rank::Data.or_preview(pass.project.is_preview).class(pass.config);
    if class != present && live.is_some_and(|live| is_running(pass, live)) {
        class.clone_from(&present);
    }
    if class.is_some() || present.is_some() {
        desired["spec"]["template"]["spec"]["priorityClassName"] = class.into();
    }
}

/// A pod that is being replaced, was evicted or waits for a node does not count.
fn is_running(pass: &Pass<'_>, live: &StatefulSet) -> bool {
    let runs = |one: &Pod| has_started(one) && one.metadata.deletion_timestamp.is_none();
    single_server::is_ready(live) || pass.project.pods.iter().any(runs)
}

/// A pod is still `Pending` while its init container works on the data, which may include a long crash recovery.
fn has_started(server: &Pod) -> bool {
    let mut states = container_statuses(server).flat_map(|status| &status.state);
    match pod::phase(server) {
        "Running" | "Unknown" => true,
        "Pending" => states.any(|state| state.running.is_some() || state.terminated.is_some()),
        _ => false,
    }
}
