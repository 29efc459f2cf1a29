//! What `cluster init` and `cluster check` say about an installed delivery. It reads Cells.

use bko_core::manifest::Rendered;
use bko_core::preflight::Finding;
use bko_delivery_core::api::API_VERSION;
use bko_delivery_core::install::{CELLS, judge};
use bko_engine::cli::platform::NextSteps;
use bko_engine::cluster::{ApiAnswer, Cluster, RequestError};

fn cells(rendered: &Rendered) -> Vec<&str> {
    rendered.objects.iter().filter(|object| object.id.kind == "Cell").map(|cell| cell.id.name.as_str()).collect()
}

pub(super) async fn health(cluster: &Cluster, rendered: &Rendered) -> Result<Vec<Finding>, RequestError> {
    let mut findings = Vec::new();
    for name in cells(rendered) {
        findings.push(match cluster.ask(&format!("/apis/{API_VERSION}/cells/{name}")).await? {
            ApiAnswer::Yes(cell) => judge(name, &cell),
            ApiAnswer::No { forbidden: true, .. } => CELLS.unseen(&format!("get cell {name}")),
            ApiAnswer::No { .. } => {
                CELLS.warn(format!("cell \"{name}\" does not exist"), "`bko-install cluster init` makes it")
            }
        });
    }
    Ok(findings)
}

pub(super) fn next_steps(rendered: &Rendered) -> NextSteps {
    let cells = cells(rendered);
    let line = if cells.is_empty() {
        "none; packages need one: --set 'delivery.cells=[{name: c0, namespace: dk-c0}]'".to_owned()
    } else {
        cells.join(", ")
    };
    NextSteps { lines: vec![("cells", line)], fields: vec![("cells", cells.into())] }
}
