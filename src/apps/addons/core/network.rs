//! The name of a server, and who reaches it. The App's policies leave its pods out.

use serde_json::{Value, json};

use crate::pass::{Pass, State, taken};

/// The Service of a process type has the same form of name, also before it is deployed.
pub(crate) fn check_service(pass: &Pass<'_>, service: &str) -> Result<(), State> {
    let mut processes = pass.project.app.iter().flat_map(|app| app.spec.processes.keys());
    let is_claimed = processes.any(|process| bko_apps_core::project::workload(pass.app(), process) == service);
    if pass.own("Service", service)?.is_none() && is_claimed {
        return Err(taken("Service", service));
    }
    Ok(())
}

/// The names of the add-on's policies for egress and for ingress. No app or add-on has a dot in its name.
pub(crate) fn policy_names(pass: &Pass<'_>) -> [String; 2] {
    let server = pass.kind.server(pass.name);
    [format!("{server}.egress"), server]
}

/// The policies of the add-on's pods. They can do nothing but this.
///
/// Each direction has its own, because kube-router applies all rules of a policy with both types to a packet in either
/// direction.
pub(crate) fn keep_policy(pass: &mut Pass<'_>, ingress: &[Value], egress: &[Value]) -> Result<(), State> {
    if !pass.config.network_policy {
        delete_policies(pass);
        return Ok(());
    }
    let pods = json!({"matchLabels": {pass.kind.label(): pass.name}});
    // In an upgrade the second still has both directions. The null removes its egress rules, after the first is written.
    let specs = [
        json!({"podSelector": pods, "policyTypes": ["Egress"], "egress": egress}),
        json!({"podSelector": pods, "policyTypes": ["Ingress"], "ingress": ingress, "egress": null}),
    ];
    for (name, spec) in policy_names(pass).into_iter().zip(specs) {
        let (version, metadata) = ("networking.k8s.io/v1", pass.owned(name));
        pass.keep(json!({"apiVersion": version, "kind": "NetworkPolicy", "metadata": metadata, "spec": spec}))?;
    }
    Ok(())
}

pub(crate) fn delete_policies(pass: &mut Pass<'_>) {
    for name in policy_names(pass) {
        pass.delete("NetworkPolicy", &name);
    }
}

/// The rule by which the project's pods and these others reach a port.
pub(crate) fn clients(port: u16, guests: &[Value]) -> Value {
    let from = [&[json!({"podSelector": {}})], guests].concat();
    json!({"from": from, "ports": [{"port": port, "protocol": "TCP"}]})
}
