//! Looks at the edge's pods and objects.

use std::net::SocketAddr;

use anyhow::{Result, ensure};
use bko_apps_core::edge::{NAME, NAMESPACE, route_name};
use bko_testkit::{eventually, https, k3s};
use serde_json::Value;

use bko_testkit::apps::world::{World, items, ready, text};

/// Of a pod.
const HTTPS_PORT: u16 = 8443;

/// With those that are ending.
pub(super) async fn pods(world: &World) -> Result<Vec<Value>> {
    let path = format!("/api/v1/namespaces/{NAMESPACE}/pods?labelSelector=app.kubernetes.io/name%3D{NAME}");
    Ok(items(&world.get(&path).await?["items"]).to_vec())
}

/// Where each pod that gets requests serves HTTPS.
pub(crate) async fn addresses(world: &World) -> Result<Vec<SocketAddr>> {
    let mut pods = pods(world).await?;
    pods.retain(|pod| ready(pod)["status"] == "True" && pod["metadata"]["deletionTimestamp"].is_null());
    let least = if k3s::is_chosen() { 1 } else { 2 };
    ensure!(pods.len() >= least, "the edge has {} ready pods", pods.len());
    pods.iter().map(|pod| Ok(SocketAddr::new(text(&pod["status"]["podIP"]).parse()?, HTTPS_PORT))).collect()
}

/// Waits until each pod answers a host with this status, and with a certificate of these roots. Each learns of a change
/// by itself, so one answer through the load balancer says nothing about the next.
pub(crate) async fn answers(world: &World, roots: &str, host: &str, status: u16) -> Result<()> {
    eventually(&format!("each pod of the edge answers {status} for {host}"), async || {
        for address in addresses(world).await? {
            let answer = https::client(roots, address)?.build()?.get(format!("https://{host}")).send().await?;
            ensure!(answer.status() == status, "{address} answers {}: {}", answer.status(), answer.text().await?);
        }
        Ok(())
    })
    .await
}

/// The name of the transport by which the edge reaches an app.
pub(super) async fn transport(world: &World, app: &str) -> Result<String> {
    let service = world.get(&format!("/api/v1/namespaces/{NAMESPACE}/services/{}", route_name(app))).await?;
    Ok(text(&service["metadata"]["annotations"]["traefik.ingress.kubernetes.io/service.serverstransport"]).to_owned())
}

/// The objects in the edge's namespace whose name has that of an app.
pub(super) async fn objects(world: &World, app: &str) -> Result<Vec<String>> {
    let list = format!("kubectl -n {NAMESPACE} get ingresses,services,endpointslices,secrets,configmaps -o name");
    Ok(world.sh("", &list).await?.lines().filter(|line| line.contains(&format!("{app}-"))).map(str::to_owned).collect())
}
