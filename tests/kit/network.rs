//! Services: kube-proxy and cluster DNS.

use std::net::SocketAddr;

use k8s_openapi::api::core::v1::Service;
use k8s_openapi::api::discovery::v1::EndpointSlice;
use kube::api::PostParams;
use kube::{Api, Client};
use serde_json::json;

use crate::machine::Machine;
use crate::process::{Process, START, answers};
use crate::tools::Tools;
use crate::{Family, ROOT, registry};

/// Starts kube-proxy, and returns when it serves.
pub(crate) async fn start_proxy(tools: &Tools, machine: &Machine) -> anyhow::Result<()> {
    let (config, health) = (format!("{}/proxy.yaml", machine.folder()), SocketAddr::new(machine.address(), 10256));
    let configuration = json!({
        "apiVersion": "kubeproxy.config.k8s.io/v1alpha1",
        "kind": "KubeProxyConfiguration",
        "mode": "nftables",
        "clusterCIDR": Family::chosen().pods(),
        "clientConnection": {"kubeconfig": format!("{ROOT}/proxy.kubeconfig")},
        "hostnameOverride": machine.name(),
        // Else a Ready pod's service lags by up to a second.
        "nftables": {"minSyncPeriod": "50ms"},
        // Limits of the machine, not of the sandbox: hands off.
        "conntrack": {"maxPerCore": 0, "min": 0, "tcpEstablishedTimeout": "0s", "tcpCloseWaitTimeout": "0s"},
        "healthzBindAddress": health,
        "metricsBindAddress": "127.0.0.1:10249",
    });
    std::fs::write(&config, configuration.to_string())?;
    let mut command = machine.command(tools, "kube-proxy");
    command.arg(format!("--config={config}"));
    let proxy = machine.spawn("kube-proxy", command)?;
    proxy.wait_until(START, async || answers(&format!("http://{health}/healthz")).await).await
}

/// Starts CoreDNS, and returns when it serves.
pub(crate) async fn start_dns(tools: &Tools, client: Client) -> anyhow::Result<()> {
    create_dns_service(client).await?;
    let (corefile, address, registry) = (format!("{ROOT}/Corefile"), Family::chosen().sandbox(), registry::NAME);
    // A short time to live: tests wait for names that come and go.
    let configuration = format!(
        ".:53 {{\n  bind {address}\n  ready 127.0.0.1:8181\n  kubernetes cluster.local {{\n    \
         kubeconfig {ROOT}/admin.kubeconfig test\n    ttl 1\n  }}\n}}\n\
         {registry}:53 {{\n  bind {address}\n  hosts\n}}\n"
    );
    std::fs::write(&corefile, configuration)?;
    let mut command = tools.command("coredns");
    command.args(["-conf", &corefile]);
    let dns = Process::spawn("coredns", command)?;
    dns.wait_until(START, async || answers("http://127.0.0.1:8181/ready").await).await
}

/// CoreDNS is no pod: its service points to the sandbox.
async fn create_dns_service(client: Client) -> anyhow::Result<()> {
    let family = Family::chosen();
    let ports =
        json!([{"name": "dns", "port": 53, "protocol": "UDP"}, {"name": "dns-tcp", "port": 53, "protocol": "TCP"}]);
    let service: Service = serde_json::from_value(json!({
        "metadata": {"name": "kube-dns", "labels": {"k8s-app": "kube-dns"}},
        "spec": {"clusterIP": family.dns_service(), "ports": ports},
    }))?;
    let slice: EndpointSlice = serde_json::from_value(json!({
        "metadata": {"name": "kube-dns-node", "labels": {"kubernetes.io/service-name": "kube-dns"}},
        "addressType": family.pick("IPv4", "IPv6"),
        "endpoints": [{"addresses": [family.sandbox()], "conditions": {"ready": true}}],
        "ports": ports,
    }))?;
    let create = PostParams::default();
    Api::namespaced(client.clone(), "kube-system").create(&create, &service).await?;
    Api::namespaced(client, "kube-system").create(&create, &slice).await?;
    Ok(())
}
