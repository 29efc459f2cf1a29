//! The tier does to its nodes what it says.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::{Family, Nodes, eventually, process};
use futures::future::try_join_all;
use k8s_openapi::api::core::v1::{Pod, Service};
use kube::Api;
use kube::api::PostParams;
use serde_json::json;

const NAMESPACE: &str = "default";
const PORT: u16 = 8080;

/// Runs a server of the node's name there, with a Service of that name. Returns the Service's URL.
async fn serve(nodes: &Nodes, node: &str, image: &str) -> Result<String> {
    let script = format!("echo {node} >/index.html; exec busybox httpd -f -p {PORT} -h /");
    let pod = serde_json::from_value(json!({
        "metadata": {"name": node, "labels": {"on": node}},
        "spec": {
            "nodeName": node, "tolerations": [{"operator": "Exists"}],
            "containers": [{"name": "web", "image": image, "command": ["sh", "-c", script]}],
        },
    }))?;
    Api::<Pod>::namespaced(nodes.client(), NAMESPACE).create(&PostParams::default(), &pod).await?;
    let service = json!({"metadata": {"name": node}, "spec": {"selector": {"on": node}, "ports": [{"port": PORT}]}});
    let services = Api::<Service>::namespaced(nodes.client(), NAMESPACE);
    let service = services.create(&PostParams::default(), &serde_json::from_value(service)?).await?;
    let address: IpAddr = service.spec.and_then(|spec| spec.cluster_ip).context("no address")?.parse()?;
    let own = nodes.wait_ready(NAMESPACE, node).await?.status.and_then(|status| status.pod_ips).unwrap_or_default();
    let is_ipv6 = Family::chosen() == Family::V6;
    ensure!(address.is_ipv6() == is_ipv6 && own.len() == 1 && own[0].ip.contains(':') == is_ipv6, "{address}, {own:?}");
    Ok(format!("http://{}/", SocketAddr::new(address, PORT)))
}

/// The pod of one node asks the Service of another by its name.
async fn ask(nodes: &Nodes, from: &str, to: &str) -> Result<()> {
    let url = format!("http://{to}.{NAMESPACE}.svc.cluster.local:{PORT}/");
    let page = nodes.exec(NAMESPACE, from, ["busybox", "timeout", "3", "busybox", "wget", "-qO-", &url]).await?;
    ensure!(page.trim() == to, "{page}");
    Ok(())
}

fn servers() -> Result<usize> {
    let lines = std::fs::read_dir("/proc")?.flatten().filter_map(|it| std::fs::read(it.path().join("cmdline")).ok());
    Ok(lines.filter(|line| line.starts_with(b"busybox\0httpd\0")).count())
}

pub(crate) async fn nodes_are_apart_and_come_and_go(nodes: Arc<Nodes>) -> Result<()> {
    let image = nodes.push(&nodes.archive("busybox.tar")?, "library/busybox:1").await?;
    let urls = try_join_all(["node1", "node2", "node3"].map(|node| serve(&nodes, node, &image))).await?;
    let reaches =
        async |from, to| eventually(&format!("{from} reaches {to}"), async || ask(&nodes, from, to).await).await;
    try_join_all([reaches("node1", "node2"), reaches("node2", "node3"), reaches("node3", "node3")]).await?;

    let (second, third) = (nodes.machine("node2")?, nodes.machine("node3")?);
    second.cut_off().await?;
    ensure!(ask(&nodes, "node1", "node2").await.is_err(), "node2 answers");
    third.kill().await?;
    ensure!(servers()? == 2, "{} servers run", servers()?);
    let fourth = nodes.join().await?;
    serve(&nodes, fourth.name(), &image).await?;
    reaches("node4", "node1").await?;

    tokio::try_join!(nodes.until_ready("node2", false), nodes.until_ready("node3", false))?;
    second.heal().await?;
    nodes.until_ready("node2", true).await?;
    reaches("node4", "node2").await?;
    let page = eventually("the test reaches node2", async || process::get(&urls[1]).await).await?;
    ensure!(page.trim() == "node2", "{page}");
    Ok(())
}
