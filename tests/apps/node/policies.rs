//! NetworkPolicies, enforced by kube-network-policies: netfilter asks it about each new connection between pods.
//!
//! What runs on the node itself is not judged: the API server, cluster DNS, the kubelet's pulls, and the test. Only
//! the pods of rehearsals are judged on their way there too, since nothing may be open to them.

use std::collections::BTreeSet;
use std::pin::pin;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::api::label;
use bko_apps_core::edge::ADMIN_PORT;
use bko_testkit::installation::{BUILDS, OPERATOR};
use bko_testkit::node::NAME;
use bko_testkit::process::{Process, output};
use bko_testkit::service::program;
use bko_testkit::{DEADLINE, eventually, load_balancer};
use futures::StreamExt as _;
use futures::future::try_join_all;
use k8s_openapi::api::core::v1::Pod;
use kube::runtime::{WatchStreamExt as _, reflector, watcher};
use kube::{Api, Client};
use serde_json::{Value, json};

use crate::world::{World, items, name, text};

const RULE: &str = "-t mangle -m conntrack --ctstate NEW -j NFQUEUE --queue-num 100";

/// Every later stage runs under the policies, and so shows that they let a deploy, a request and a wake through.
pub(crate) async fn enforce(world: &World) -> Result<Process> {
    let mut command = program("policies");
    command.arg(NAME).env("KUBECONFIG", world.node.kubeconfig());
    let controller = Process::spawn("policies", command)?;
    let queues = || std::fs::read_to_string("/proc/net/netfilter/nfnetlink_queue").unwrap_or_default();
    controller.wait_until(DEADLINE, async || !queues().is_empty()).await?;
    world.sh("", &format!("iptables -A FORWARD {RULE}")).await?;
    tokio::spawn(judge_rehearsals(world.node.client()));
    Ok(controller)
}

/// Keeps a rule for each pod of a rehearsal. Like a real plugin's, it comes a moment after the pod.
async fn judge_rehearsals(client: Client) {
    let (pods, writer) = reflector::store::<Pod>();
    let changes = watcher(Api::<Pod>::all(client), watcher::Config::default().labels(label::REHEARSAL));
    let (mut changes, mut judged) = (pin!(changes.default_backoff().reflect(writer)), BTreeSet::new());
    while changes.next().await.is_some() {
        let addresses: BTreeSet<String> =
            pods.state().iter().filter_map(|pod| pod.status.as_ref()?.pod_ip.clone()).collect();
        for address in addresses.symmetric_difference(&judged) {
            let mut iptables = std::process::Command::new("iptables");
            let verb = if addresses.contains(address) { "-A" } else { "-D" };
            iptables.args(["--wait", verb, "INPUT", "--source", address.as_str()]).args(RULE.split(' '));
            if let Err(error) = output(iptables).await {
                eprintln!("the rule for {address}: {error:#}");
            }
        }
        judged = addresses;
    }
}

/// Ends the enforcement.
pub(crate) async fn end(world: &World, controller: Process) -> Result<()> {
    world.sh("", &format!("iptables -D FORWARD {RULE}")).await?;
    controller.kill()?;
    // Where the kernel has the queue of nftables, the controller has made rules of its own.
    world.sh("", "nft delete table inet kube-network-policies || true").await.map(drop)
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
    end(world, controller).await?;
    try_join_all(closed.map(opens)).await.map(drop)
}
