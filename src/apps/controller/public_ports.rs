//! What the cluster offers to the public ports of a project. IO: lists namespaces.

use bko_apps_core::api::App;
use bko_apps_core::edge::{NAME, NAMESPACE};
use bko_apps_core::grants;
use bko_apps_core::public_ports::{MARKER, Offer, holders};
use bko_runtime::requests::{Error, Requests};
use k8s_openapi::api::core::v1::Namespace;

use crate::edge::{Edge, addresses};

pub(crate) async fn offer(requests: &Requests, edge: &Edge, app: &App) -> Result<Offer, Error> {
    let path = format!("/api/v1/namespaces?labelSelector={MARKER}");
    let namespaces = requests.get(&path).await?.items::<Namespace>()?;
    let mut namespaces = Vec::from_iter(namespaces.into_iter().map(|namespace| namespace.metadata));
    namespaces.retain(|namespace| namespace.name != app.metadata.namespace || grants::are_for(namespace, app));
    let service = edge.services.get(NAMESPACE, NAME);

    // A server behind NAT receives its clients at an address that differs from its public one.
    let mut node_addresses = Vec::new();
    for pod in edge.pods.list(NAMESPACE) {
        let Some(status) = &pod.status else { continue };
        node_addresses.extend(status.host_ip.clone());
        node_addresses.extend(status.host_ips.iter().flatten().map(|one| one.ip.clone()));
    }
    node_addresses.sort();
    Ok(Offer {
        holders: holders::find(&namespaces),
        edge: service.as_deref().cloned(),
        edge_addresses: service.as_deref().map(addresses).unwrap_or_default(),
        node_addresses,
    })
}
