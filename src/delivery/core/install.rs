//! Delivery as the installer sees it.
//!
//! In: a rendered installation, and live objects. Out: [`FAMILY`]. IO: none.

use bko_base::fault::{Fault, Faults};
use bko_base::value::{Format, Rule, strict};
use bko_core::bundle::embedded::Folder;
use bko_core::family::{Controller, Family, Work};
use bko_core::manifest::Rendered;
use bko_core::preflight::{Check, Finding};
use bko_core::some_of;
use include_dir::include_dir;
use serde_json::Value;

use crate::api::{FINALIZER, GROUP, MANAGER, condition};
use crate::config::{self, CellConfig, Config};

static FOLDERS: [Folder; 5] = [
    some_of!("../../..", "profiles", ["delivery.yaml"]),
    ("manifests/delivery", include_dir!("$CARGO_MANIFEST_DIR/../../../manifests/delivery")),
    ("manifests/delivery-cells", include_dir!("$CARGO_MANIFEST_DIR/../../../manifests/delivery-cells")),
    ("manifests/delivery-crd", include_dir!("$CARGO_MANIFEST_DIR/../../../manifests/delivery-crd")),
    ("manifests/delivery-ns", include_dir!("$CARGO_MANIFEST_DIR/../../../manifests/delivery-ns")),
];

/// Delivery of data packages.
pub const FAMILY: Family = Family {
    formats: &[Format { name: "cells", rule: Rule::List(cells) }, Format::text("lineage-url", URL, url)],
    validate: |rendered| configuration(rendered).map(drop),
    kubernetes: Some((30, "a preStop hook that sleeps")),
    work: Some(Work { plural: "packages", is_running }),
    controller: Some(Controller { manager: MANAGER, finalizer: FINALIZER }),
    ..Family::new("delivery", GROUP, &FOLDERS)
};

/// Whether the installation's cells are ready.
pub const CELLS: Check = Check::new(300, "cells");

/// The configuration that an installation gives its server, read as the server reads it.
///
/// # Errors
/// What the server would refuse.
pub fn configuration(rendered: &Rendered) -> Result<Config, Faults> {
    let map = rendered.objects.iter().find(|object| object.id.kind == "ConfigMap" && object.id.name == MANAGER);
    let text = map.and_then(|map| map.body["data"]["config.json"].as_str()).unwrap_or("{}");
    text.parse().map_err(|fault| Faults(vec![Fault::of("values", format!("delivery.{fault}"))]))
}

/// Judges a live Cell.
pub fn judge(name: &str, cell: &Value) -> Finding {
    let mut conditions = cell["status"]["conditions"].as_array().into_iter().flatten();
    match conditions.find(|one| one["type"] == condition::READY) {
        Some(ready) if ready["status"] == "True" => CELLS.ok(format!("cell \"{name}\" is ready")),
        Some(ready) => CELLS.fail(
            format!("cell \"{name}\" is not ready: {}", ready["message"].as_str().unwrap_or_default()),
            "`bko-install cluster init` restores its namespace and its Role",
        ),
        None => CELLS.warn(format!("cell \"{name}\" has no status yet"), "see the log of Deployment bko-delivery"),
    }
}

fn cells(items: &[Value]) -> Result<(), String> {
    config::check_cells(&strict::read::<Vec<CellConfig>>(&items.into())?)
}

const URL: &str = "a URL such as https://lineage.example.com, without user and password";

fn url(text: &str) -> Result<bool, String> {
    let rest = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://"));
    if text.is_empty() || rest.is_some_and(|rest| !rest.is_empty() && !rest.contains(['@', '?', '#', ' '])) {
        return Ok(true);
    }
    Err(format!("expected {URL}, found something else (not shown: it may contain a password)"))
}

/// The phase alone would miss an old revision that runs on while a new one waits or fails. For a Job the history
/// tells. For a Deployment nothing does, so whatever has had an image and is no single run counts.
fn is_running(object: &Value) -> bool {
    let status = &object["status"];
    let has_job = status["history"].as_array().is_some_and(|runs| runs.iter().any(|run| run["status"] == "Running"));
    let may_stream = status["resolved"]["image"].is_string() && status["revision"].is_null();
    match status["phase"].as_str() {
        Some("Running") => true,
        Some("Ready" | "Completed") => has_job,
        _ => has_job || may_stream,
    }
}
