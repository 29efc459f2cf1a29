//! Questions and commands for the host's programs. IO: runs `systemctl` and `k3s`.

use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use bko_base::json::from_value;
use bko_base::object::Live;
use bko_base::printable;
use bko_base::quantity::Quantity;
use k8s_openapi::api::core::v1::{Container, Pod, PodSpec};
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
    let output = ended.with_context(|| format!("`{line}` did not finish"))?;
    let output = output.with_context(|| format!("cannot run `{line}`"))?;
    let message = printable::line(String::from_utf8_lossy(&output.stderr).trim(), 300);
    ensure!(output.status.success(), "`{line}` failed ({}): {message}", output.status);
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Whether a unit runs now and after a reboot.
pub(crate) async fn is_enabled_and_active(unit: &str) -> bool {
    run("systemctl", &["is-enabled", unit]).await.is_ok() && run("systemctl", &["is-active", unit]).await.is_ok()
}

/// The version of an executable of k3s, such as `v1.36.8+k3s1`, if it runs.
pub(crate) async fn version(executable: &str) -> Option<String> {
    let printed = run(executable, &["--version"]).await.ok()?;
    printed.split_whitespace().find(|word| word.starts_with("v1.")).map(str::to_owned)
}

/// The minor version of the installed k3s, such as 36.
pub(crate) async fn minor_version() -> Option<u32> {
    version("k3s").await?.strip_prefix("v1.")?.split('.').next()?.parse().ok()
}

/// The bytes of memory that this node's pods request, if a k3s server runs here and answers.
pub(crate) async fn requested_memory() -> Option<u128> {
    let kubeconfig = format!("--kubeconfig={}", super::server::KUBECONFIG);
    let arguments =
        ["kubectl", kubeconfig.as_str(), "--request-timeout=20s", "get", "nodes,pods", "-A", "--output=json"];
    let list: Value = serde_json::from_str(&run("k3s", &arguments).await.ok()?).ok()?;
    let items = list["items"].as_array()?;
    let (nodes, pods): (Vec<&Value>, Vec<&Value>) = items.iter().partition(|item| Live(item).kind() == Some("Node"));
    let node = Live(nodes.into_iter().find(|node| host::is_here(node))?).name()?;
    let mut requested = 0;
    for pod in pods {
        let Pod { spec, status, .. } = from_value(pod).ok()?;
        let has_ended = status.is_some_and(|status| matches!(status.phase.as_deref(), Some("Succeeded" | "Failed")));
        if let Some(spec) = spec.filter(|spec| spec.node_name.as_deref() == Some(node) && !has_ended) {
            requested += pod_memory(&spec);
        }
    }
    Some(requested)
}

/// Sidecars run beside the containers, and other init containers before them.
fn pod_memory(pod: &PodSpec) -> u128 {
    let memory = |container: &Container| {
        let request = container.resources.as_ref().and_then(|resources| resources.requests.as_ref()?.get("memory"));
        request.and_then(|text| Quantity::parse(&text.0)).map_or(0, Quantity::units)
    };
    let containers: u128 = pod.containers.iter().map(memory).sum();
    let (mut sidecars, mut largest) = (0, containers);
    for container in pod.init_containers.iter().flatten() {
        if container.restart_policy.as_deref() == Some("Always") {
            sidecars += memory(container);
        } else {
            largest = largest.max(memory(container));
        }
    }
    sidecars + largest
}
