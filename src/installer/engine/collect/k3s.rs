//! Collects the input of the checks of a k3s server. IO: the API server, and this machine if it is a node.
#![expect(clippy::disallowed_methods, reason = "shell: certificates are compared with the clock")]

use bko_base::object::Live;
use bko_core::distribution::Distribution;
use bko_core::preflight::Finding;
use bko_core::preflight::requirements::Kubelet;
use jiff::Timestamp;
use serde_json::Value;

use super::host;
use crate::k3s::files::Files;
use crate::k3s::plan::TIMER;
use crate::k3s::{check, programs};

/// Whether `cluster prepare` applies to a node. Those of k3d are containers.
pub(super) fn can_be_prepared(node: &Value) -> bool {
    let name = Live(node).name().unwrap_or_default();
    Distribution::of(node) == Some(Distribution::K3s) && !name.starts_with("k3d-")
}

pub(super) async fn findings(nodes: &[Value], kubelets: &[Kubelet]) -> Vec<Finding> {
    let mut findings = Vec::new();
    if let [only] = nodes {
        findings.push(check::server_size(only));
    }
    for node in nodes {
        let kubelet = kubelets.iter().find(|kubelet| kubelet.node["name"] == node["metadata"]["name"]);
        findings.extend(check::kubelet(node, kubelet.and_then(|kubelet| kubelet.config.as_ref())));
    }
    if nodes.iter().any(host::is_here) {
        let files = Files::new("/");
        let is_timer_active = files.has_systemd() && programs::is_enabled_and_active(TIMER).await;
        findings.extend(check::on_host(&files, is_timer_active, Timestamp::now()));
    } else {
        findings.push(check::elsewhere());
    }
    findings
}
