//! Questions and commands for the host's programs. IO: runs `systemctl` and `k3s`.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use bko_base::printable;
use bko_base::quantity::Quantity;
use serde_json::Value;
use tokio::process::Command;

use crate::collect::host;

/// k3s's unit has no timeout, so `systemctl` would wait for ever for a k3s that does not get ready.
const PROGRAM_TIMEOUT: Duration = Duration::from_secs(300);

/// Runs a program that must succeed, and returns its output.
pub(crate) async fn run(program: &str, arguments: &[&str]) -> anyhow::Result<String> {
    let line = format!("{program} {}", arguments.join(" "));
    let mut command = Command::new(program);
    command.args(arguments).stdin(Stdio::null()).kill_on_drop(true);
    let ended = tokio::time::timeout(PROGRAM_TIMEOUT, command.output()).await;
    let output = ended.with_context(|| format!("`{line}` has not ended"))?;
    let output = output.with_context(|| format!("cannot run `{line}`"))?;
    let message = printable::line(String::from_utf8_lossy(&output.stderr).trim(), 300);
    ensure!(output.status.success(), "`{line}` failed ({}): {message}", output.status);
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Whether a unit runs now and after a reboot.
pub(crate) async fn is_enabled_and_active(unit: &str) -> bool {
    run("systemctl", &["is-enabled", unit]).await.is_ok() && run("systemctl", &["is-active", unit]).await.is_ok()
}

/// The minor version of the installed k3s, such as 36.
pub(crate) async fn minor_version() -> Option<u32> {
    let printed = run("k3s", &["--version"]).await.ok()?;
    printed.split_once("v1.")?.1.split('.').next()?.parse().ok()
}

/// The bytes of memory that this node's pods request, if a k3s server runs here and answers.
pub(crate) async fn requested_memory() -> Option<u128> {
    let kubeconfig = "--kubeconfig=/etc/rancher/k3s/k3s.yaml";
    let arguments = ["kubectl", kubeconfig, "--request-timeout=20s", "get", "nodes,pods", "-A", "--output=json"];
    let list: Value = serde_json::from_str(&run("k3s", &arguments).await.ok()?).ok()?;
    let items = list["items"].as_array()?;
    let node = items.iter().find(|item| item["kind"] == "Node" && host::is_here(item))?;
    let pods = items.iter().filter(|item| item["spec"]["nodeName"] == node["metadata"]["name"]);
    let running = pods.filter(|pod| !matches!(pod["status"]["phase"].as_str(), Some("Succeeded" | "Failed")));
    Some(running.map(pod_memory).sum())
}

/// Sidecars run beside the containers, and other init containers before them.
fn pod_memory(pod: &Value) -> u128 {
    let memory = |container: &Value| {
        container["resources"]["requests"]["memory"].as_str().and_then(Quantity::parse).map_or(0, Quantity::units)
    };
    let containers: u128 = pod["spec"]["containers"].as_array().into_iter().flatten().map(memory).sum();
    let (mut sidecars, mut largest) = (0, containers);
    for container in pod["spec"]["initContainers"].as_array().into_iter().flatten() {
        if container["restartPolicy"] == "Always" {
            sidecars += memory(container);
        } else {
            largest = largest.max(memory(container));
        }
    }
    sidecars + largest
}
