//! NetworkPolicies, enforced by kube-network-policies: netfilter asks it about each new connection between pods.
//!
//! What runs on the node itself is not judged: the API server, cluster DNS, the kubelet's pulls, and the test.

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::edge::ADMIN_PORT;
use bko_testkit::installation::{BUILDS, OPERATOR};
use bko_testkit::node::NAME;
use bko_testkit::process::Process;
use bko_testkit::service::program;
use bko_testkit::{DEADLINE, eventually, load_balancer};
use futures::future::try_join_all;
use serde_json::{Value, json};

use crate::world::{World, items, name, text};

const RULE: &str = "FORWARD -t mangle -m conntrack --ctstate NEW -j NFQUEUE --queue-num 100";

/// Every later stage runs under the policies, and so shows that they let a deploy, a request and a wake through.
pub(crate) async fn enforce(world: &World) -> Result<Process> {
    let mut command = program("policies");
    command.arg(NAME).env("KUBECONFIG", world.node.kubeconfig());
    let controller = Process::spawn("policies", command)?;
    let queues = || std::fs::read_to_string("/proc/net/netfilter/nfnetlink_queue").unwrap_or_default();
    controller.wait_until(DEADLINE, async || !queues().is_empty()).await?;
    world.sh("", &format!("iptables -A {RULE}")).await?;
    Ok(controller)
}

pub(crate) async fn connects(world: &World, from: &Value, to: &Value, port: u16) -> Result<bool> {
    let script = format!("if busybox nc -w 3 {} {port} -e true; then echo open; fi", text(&to["status"]["podIP"]));
    Ok(world.node.exec(text(&from["metadata"]["namespace"]), name(from), ["sh", "-c", &script]).await?.contains("open"))
}

/// Ends the enforcement.
pub(crate) async fn keep_projects_apart(world: &World, controller: Process) -> Result<()> {
    let pod = async |namespace: &str, labels: &str| {
        let query = format!("labelSelector={labels}&fieldSelector=status.phase%3DRunning");
        let list = world.get(&format!("/api/v1/namespaces/{namespace}/pods?{query}")).await?;
        let lasting = items(&list["items"]).iter().find(|pod| pod["metadata"]["deletionTimestamp"].is_null());
        lasting.cloned().with_context(|| format!("{namespace} has no pod with {labels}"))
    };
    let web = pod("app-hello", "shpyrd.io/process%3Dweb").await?;
    let worker = pod("app-hello", "shpyrd.io/process%3Dworker").await?;
    let stranger = pod("app-other", "shpyrd.io/process%3Dweb").await?;
    let farm = pod(OPERATOR, "app.kubernetes.io/component%3Dbuildd").await?;
    let registry = pod("bko-apps", "app.kubernetes.io/name%3Dbko-apps-registry").await?;
    let daemon = pod(BUILDS, "").await?;
    let edge = pod("bko-apps-edge", "").await?;
    let console = pod("bko-console", "").await?;
    let closed = [
        (&stranger, &web, 8080),
        (&web, &stranger, 8080),
        (&daemon, &web, 8080),
        (&web, &farm, 8443),
        (&web, &daemon, 1234),
        (&web, &registry, 5001),
        (&web, &edge, ADMIN_PORT),
        (&web, &console, 8080),
    ];
    let is = async |want: bool, (from, to, port): (&Value, &Value, u16)| {
        ensure!(connects(world, from, to, port).await? == want, "{} to {}:{port}: want {want}", name(from), name(to));
        Ok(())
    };
    let opens = async |way| eventually("a connection", async || is(true, way).await).await;
    // kube-proxy leads this address to a pod of the edge.
    let balancer = json!({"metadata": {"name": "the load balancer"}, "status": {"podIP": load_balancer::ADDRESS}});
    try_join_all([(&worker, &web, 8080), (&worker, &balancer, 443), (&daemon, &balancer, 443)].map(opens)).await?;
    try_join_all(closed.map(|way| is(false, way))).await?;

    world.sh("", r#"kubectl -n app-hello patch app hello --type merge -p '{"spec": {"allow": ["other"]}}'"#).await?;
    opens((&stranger, &web, 8080)).await?;

    // Nothing but the policies has closed them.
    world.sh("", &format!("iptables -D {RULE}")).await?;
    controller.kill()?;
    // Where the kernel has the queue of nftables, the controller has made rules of its own.
    world.sh("", "nft delete table inet kube-network-policies || true").await?;
    try_join_all(closed.map(opens)).await.map(drop)
}
