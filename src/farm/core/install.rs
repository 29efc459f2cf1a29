//! The farm as the installer sees it.
//!
//! In: a rendered installation, and what a cluster showed. Out: [`FAMILY`]. IO: only in `probe`.

mod addresses;
mod admission;
pub mod caches;
pub mod check;
pub mod daemon;
mod data_path;
pub mod dns;
mod helm_values;
mod nodes;
mod policies;
pub mod preflight;
mod providers;
mod resources;
mod risks;
pub mod server_config;
pub mod shared_certificate;
mod storage;

use bko_base::fault::Faults;
use bko_core::family::{Data, Family, Predecessor, Work};
use bko_core::manifest::Rendered;
use serde_json::Value;

use crate::names::{GROUP, LEASE};
use crate::{bundle, formats};

/// The build farm.
pub const FAMILY: Family = Family {
    name: "farm",
    group: GROUP,
    needs: &[],
    folders: &bundle::FOLDERS,
    formats: formats::FORMATS,
    validate,
    warnings: providers::warnings,
    requirements: preflight::requirements,
    check: preflight::check,
    brings: data_path::brings,
    images: daemon::images,
    derivations: &[storage::KEEP_FREE, addresses::NODE_NETWORKS],
    derive_secrets: |_| {},
    kubernetes: None,
    work: Some(Work { plural: "builds", is_running: has_builds }),
    how_work_ends: "wait until the builds have finished",
    data: Some(Data {
        singular: "cache",
        plural: "caches",
        // The history of builds stays and goes with their caches.
        selector: "app.kubernetes.io/name=buildkit-operator,app.kubernetes.io/component in (buildkitd,insight)",
    }),
    data_namespace: None,
    kept_keys: &[],
    predecessor: Some(Predecessor {
        chart: "buildkit-operator",
        components: &["buildd", "gateway"],
        lease: LEASE,
        leaders: "app.kubernetes.io/name=buildkit-operator,app.kubernetes.io/component=buildd",
        values: helm_values::map,
        open: helm_values::warning,
    }),
    controller: None,
    data_finalizer: None,
};

fn validate(rendered: &Rendered) -> Result<(), Faults> {
    let mut faults = server_config::check(rendered).err().map_or_else(Vec::new, |faults| faults.0);
    faults.extend(rendered.objects.iter().flat_map(resources::faults));
    faults.extend(providers::export_fault(rendered));
    if faults.is_empty() { Ok(()) } else { Err(Faults(faults)) }
}

/// Whether builds are registered with a project.
fn has_builds(project: &Value) -> bool {
    project.pointer("/status/inflight").and_then(Value::as_array).is_some_and(|running| !running.is_empty())
}
