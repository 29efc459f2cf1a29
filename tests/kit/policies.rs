//! NetworkPolicies, enforced by kube-network-policies: netfilter asks it about each new connection between pods.
//!
//! What runs on the node itself is not judged: the API server, cluster DNS, the kubelet's pulls, and the test. Only
//! the pods of rehearsals are judged on their way there too, since nothing may be open to them.

use std::collections::BTreeSet;
use std::pin::pin;

use anyhow::Result;
use futures::StreamExt as _;
use k8s_openapi::api::core::v1::Pod;
use kube::runtime::{WatchStreamExt as _, reflector, watcher};
use kube::{Api, Client};

use crate::node::NAME;
use crate::process::{Process, output};
use crate::service::program;
use crate::{DEADLINE, Node};

/// The arguments of `iptables`, after the chain, that have each new connection judged.
pub const RULE: &str = "-t mangle -m conntrack --ctstate NEW -j NFQUEUE --queue-num 100";
const REHEARSAL_LABEL: &str = "shpyrd.io/rehearsal";

/// Starts the enforcement, and returns its controller.
pub async fn enforce(node: &Node) -> Result<Process> {
    let mut command = program("policies");
    command.arg(NAME).env("KUBECONFIG", node.kubeconfig());
    let controller = Process::spawn("policies", command)?;
    let queues = || std::fs::read_to_string("/proc/net/netfilter/nfnetlink_queue").unwrap_or_default();
    controller.wait_until(DEADLINE, async || !queues().is_empty()).await?;
    shell(&format!("iptables -A FORWARD {RULE}")).await?;
    tokio::spawn(judge_rehearsals(node.client()));
    Ok(controller)
}

/// Keeps a rule for each pod of a rehearsal. Like a real plugin's, it comes a moment after the pod.
async fn judge_rehearsals(client: Client) {
    let (pods, writer) = reflector::store::<Pod>();
    let changes = watcher(Api::<Pod>::all(client), watcher::Config::default().labels(REHEARSAL_LABEL));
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
pub async fn end(controller: Process) -> Result<()> {
    shell(&format!("iptables -D FORWARD {RULE}")).await?;
    controller.kill()?;
    // Where the kernel has the queue of nftables, the controller has made rules of its own.
    shell("nft delete table inet kube-network-policies || true").await
}

async fn shell(script: &str) -> Result<()> {
    let mut command = std::process::Command::new("sh");
    command.args(["-c", script]);
    output(command).await.map(drop)
}
