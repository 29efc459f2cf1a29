//! What a route needs to know of the process `web`.

use std::sync::Arc;

use serde_json::Value;

use crate::api::{Process, Protocol};
use crate::reconcile::context::Pass;
use crate::validate::WEB;
use crate::{edge, project};

/// As a release has it.
pub(super) fn process<'a>(pass: &Pass<'a>, release: Option<u32>) -> Option<&'a Process> {
    pass.release(release)?.spec.processes.get(WEB)
}

/// That of the live release. Instances of a new one count only once they have replaced all others.
pub(super) fn protocol(pass: &Pass<'_>) -> Protocol {
    let running = process(pass, pass.status.live_release).or(process(pass, pass.status.target_release));
    running.and_then(|web| web.protocol).unwrap_or_default()
}

/// Its live Deployment or Service.
pub(super) fn object<'a>(pass: &Pass<'a>, kind: &str) -> Option<&'a Value> {
    find(pass.name, &pass.observed.objects, kind)
}

/// The same among the objects of a project.
pub(super) fn find<'a>(app: &str, objects: &'a [Arc<Value>], kind: &str) -> Option<&'a Value> {
    let name = project::workload(app, WEB);
    objects.iter().map(AsRef::as_ref).find(|live| live["kind"] == kind && live["metadata"]["name"] == name)
}

/// The EndpointSlices of its Service.
pub(super) fn slices<'a>(app: &str, objects: &'a [Arc<Value>]) -> impl Iterator<Item = &'a Value> + use<'a> {
    let name = project::workload(app, WEB);
    let slices = objects.iter().map(AsRef::as_ref).filter(|live| live["kind"] == "EndpointSlice");
    slices.filter(move |slice| slice["metadata"]["labels"][edge::SERVICE_LABEL] == name)
}

fn has_endpoint(pass: &Pass<'_>, condition: &str) -> bool {
    let own = slices(pass.name, &pass.observed.objects);
    own.filter_map(|slice| slice["endpoints"].as_array()).flatten().any(|one| one["conditions"][condition] == true)
}

pub(super) fn is_ready(pass: &Pass<'_>) -> bool {
    has_endpoint(pass, "ready")
}

pub(super) fn is_ending(pass: &Pass<'_>) -> bool {
    has_endpoint(pass, "terminating")
}

/// Whether its endpoints have been unchanged for so many seconds. If not, there is a pass when they will have been.
pub(super) fn is_unchanged_for(pass: &mut Pass<'_>, seconds: i64) -> bool {
    let changed = pass.observed.edge.endpoints_changed_at;
    let left = changed.map_or(0, |then| seconds - (pass.now.as_second() - then.as_second()));
    if left > 0 {
        pass.again(left.unsigned_abs());
    }
    left <= 0
}
