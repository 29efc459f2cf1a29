//! What `cluster init` and `cluster check` say about delivery. It reads Cells.

use bko_base::fault::{Fault, Faults};
use bko_core::manifest::Rendered;
use bko_core::preflight::Finding;
use bko_delivery_core::api::API_VERSION;
use bko_delivery_core::install::{CELLS, configuration, judge};
use bko_engine::cli::platform::NextSteps;
use bko_engine::cluster::{ApiAnswer, Cluster, RequestError};

/// Also parses the keys and trusted roots, which the core cannot.
pub(super) fn validate(rendered: &Rendered) -> Result<(), Faults> {
    let config = configuration(rendered)?;
    let own = config.cells.iter().filter_map(|cell| Some((format!("cell {:?}", cell.name), cell.signatures.as_ref()?)));
    let policies = own.chain([("delivery.signatures".to_owned(), &config.signatures)]);
    let errors = policies.filter_map(|(place, policy)| Some((place, crate::resolver::trust(policy).err()?)));
    let faults: Vec<Fault> = errors.map(|(place, error)| Fault::of(place, format!("{error:#}"))).collect();
    if faults.is_empty() { Ok(()) } else { Err(Faults(faults)) }
}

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
                CELLS.warn(format!("cell \"{name}\" does not exist"), "`bko-install cluster init` creates the cell")
            }
        });
    }
    Ok(findings)
}

pub(super) fn next_steps(rendered: &Rendered) -> NextSteps {
    let cells = cells(rendered);
    let line = if cells.is_empty() {
        "no cells; packages need one: --set 'delivery.cells=[{name: c0, namespace: dk-c0}]'".to_owned()
    } else {
        cells.join(", ")
    };
    NextSteps { lines: vec![("cells", line)], fields: vec![("cells", cells.into())] }
}
