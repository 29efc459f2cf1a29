//! The log store without a node: VictoriaLogs and the forwarder as processes, behind the API server's real proxy.

use std::process::Command;

use anyhow::{Context as _, Result};
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::{Patch, PatchParams};
use serde_json::json;

use crate::executable::executable;
use crate::played_logs::ScriptedNode;
use crate::process::{self, Process, answers};
use crate::{ADDRESS, Cluster, DEADLINE, ROOT};

/// Where VictoriaLogs listens.
pub const URL: &str = "http://127.0.0.1:29428";
/// The password of its user `bko`.
pub const PASSWORD: &str = "canary-of-the-log-store";
const FORWARDER_ADMIN: &str = "127.0.0.1:23901";

fn password_file() -> String {
    format!("{ROOT}/log-store.password")
}

/// Starts VictoriaLogs with the fixed flags of its manifest.
pub async fn start(cluster: &Cluster) -> Result<Process> {
    std::fs::write(password_file(), PASSWORD)?;
    let manifest = std::fs::read_to_string("manifests/apps-logs/store.yaml.j2")?;
    let flags = manifest.lines().filter_map(|line| line.trim().strip_prefix("- ")).filter(|item| item.starts_with('-'));
    let mut command = Command::new(cluster.tools().file("victoria-logs"));
    // The last of two equal flags counts.
    command.args(flags).arg(format!("-storageDataPath={ROOT}/log-store"));
    command.arg(format!("-httpAuth.password=file://{}", password_file()));
    // The caches get 60% of the pod's memory limit.
    command.args(["-httpListenAddr=127.0.0.1:29428", "-memory.allowedBytes=307MiB"]);
    let store = Process::spawn("log-store", command).context("run `make tools`")?;
    wait_for(&store).await.map(|()| store)
}

/// Waits until VictoriaLogs answers.
pub async fn wait_for(store: &Process) -> Result<()> {
    store.wait_until(DEADLINE, async || answers(&format!("{URL}/health")).await).await
}

/// Starts a forwarder with these flags, which feeds the store if `has_store`.
pub async fn start_forwarder(has_store: bool, flags: &[&str]) -> Result<Process> {
    let mut command = Command::new(executable()?);
    command.args(["app-agent", "drains", "--leader-elect=false", "--metrics-addr", FORWARDER_ADMIN]).args(flags);
    if has_store {
        command.args(["--store", URL, "--store-password-file", &password_file()]);
        command.arg(format!("--search-addr={ADDRESS}:8082"));
    }
    command.env("BKO_DRAINS_CA_BUNDLE", crate::receivers::authority()?);
    let forwarder = Process::spawn("log-forwarder", command)?;
    forwarder.wait_until(DEADLINE, async || answers(&format!("http://{FORWARDER_ADMIN}/healthz")).await).await?;
    Ok(forwarder)
}

/// Applies the Service for searches, and plays a pod behind it that has the forwarder's address.
pub async fn publish_search(cluster: &Cluster, node: &ScriptedNode) -> Result<()> {
    let mut kubectl = cluster.tools().command("kubectl");
    kubectl.args(["apply", "-f", "manifests/apps-logs/search.yaml", "--kubeconfig"]).arg(cluster.kubeconfig());
    process::output(kubectl).await?;
    node.pod("bko-apps", "bko-drains-a", json!({"app.kubernetes.io/name": "bko-drains"})).await?;
    let status = json!({"status": {
        "podIP": ADDRESS, "podIPs": [{"ip": ADDRESS}], "conditions": [{"type": "Ready", "status": "True"}],
    }});
    let pods = Api::<Pod>::namespaced(cluster.client(), "bko-apps");
    pods.patch_status("bko-drains-a", &PatchParams::default(), &Patch::Merge(status)).await?;
    Ok(())
}
