//! Plays a cloud's controller of load balancers.

use std::net::IpAddr;

use anyhow::{Result, ensure};
use k8s_openapi::api::core::v1::Service;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use serde_json::json;

use crate::eventually;

/// An address of the sandbox's network that nothing has. On a node, kube-proxy leads it to the Service that gets it.
pub const ADDRESS: &str = "192.168.64.80";

/// Waits for a Service of the type LoadBalancer, and gives it an address or a host name.
pub async fn assign(client: Client, namespace: &str, name: &str, address: &str) -> Result<()> {
    let services: Api<Service> = Api::namespaced(client, namespace);
    let found = eventually(&format!("the Service {name}"), async || Ok(services.get(name).await?)).await?;
    let kind = found.spec.and_then(|spec| spec.type_);
    ensure!(kind.as_deref() == Some("LoadBalancer"), "the Service {name} has the type {kind:?}");
    let field = if address.parse::<IpAddr>().is_ok() { "ip" } else { "hostname" };
    let status = json!({"status": {"loadBalancer": {"ingress": [{field: address}]}}});
    services.patch_status(name, &PatchParams::default(), &Patch::Merge(status)).await?;
    Ok(())
}
