//! The farm as the installer sees it.
//!
//! In: a rendered installation, and what a cluster showed. Out: [`FAMILY`]. IO: only in `probe`.

mod admission;
mod caches;
mod chart;
pub mod check;
pub mod daemon;
mod dns;
mod preflight;
pub(crate) mod probe;
mod risks;
mod storage;
pub mod understood;

use serde_json::Value;

use super::{bundle, formats};
use crate::family::{Data, Family, Predecessor, Work};
use crate::names::{GROUP, LEASE};

/// The build farm.
pub const FAMILY: Family = Family {
    name: "farm",
    group: GROUP,
    folders: &bundle::FOLDERS,
    formats: formats::FORMATS,
    validate: understood::check,
    requirements: preflight::requirements,
    check: preflight::check,
    work: Some(Work { plural: "builds", is_running: has_builds }),
    data: Some(Data {
        singular: "cache",
        plural: "caches",
        selector: "app.kubernetes.io/name=buildkit-operator,app.kubernetes.io/component=buildkitd",
    }),
    predecessor: Some(Predecessor {
        chart: "buildkit-operator",
        components: &["buildd", "gateway"],
        lease: LEASE,
        leaders: "app.kubernetes.io/name=buildkit-operator,app.kubernetes.io/component=buildd",
        values: chart::map,
        open: |values| (values.get("auth.open") == Some(&Value::Bool(true))).then_some(chart::OPEN),
    }),
};

/// Whether builds are registered with a project.
fn has_builds(project: &Value) -> bool {
    project.pointer("/status/inflight").and_then(Value::as_array).is_some_and(|running| !running.is_empty())
}
