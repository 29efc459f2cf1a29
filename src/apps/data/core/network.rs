//! The network policies of an add-on's pods, and the check that the name of its Service is free.
//!
//! In: the allowed connections. Out: writes in the plan. IO: none. The app's own policies do not select these pods.

use bko_base::json;
use bko_workload::parts::peer;
pub(crate) use bko_workload::traffic::ingress_rule;
use bko_workload::traffic::{egress_policy, ingress_policy};
use k8s_openapi::api::networking::v1::{NetworkPolicyEgressRule, NetworkPolicyIngressRule, NetworkPolicyPeer};

use crate::names::{BACKUP_NAMESPACE, DUMP_OF};
use crate::pass::{Pass, State, name_taken};

/// Fails if another Service has this name, or if one of the app's process types will get it when it is deployed.
pub(crate) fn check_service(pass: &Pass<'_>, service: &str) -> Result<(), State> {
    let mut processes = pass.project.app.iter().flat_map(|app| app.spec.processes.keys());
    let is_claimed = processes.any(|process| bko_apps_core::project::workload(pass.app(), process) == service);
    if pass.own("Service", service)?.is_none() && is_claimed {
        return Err(name_taken("Service", service));
    }
    Ok(())
}

/// The names of the add-on's policies for egress and for ingress. No app or add-on has a dot in its name.
pub(crate) fn policy_names(pass: &Pass<'_>) -> [String; 2] {
    let server = pass.kind.server(pass.name);
    [format!("{server}.egress"), server]
}

/// Creates or updates the policies that limit the add-on's pods to these rules, unless policies are switched off.
pub(crate) fn keep_policies(
    pass: &mut Pass<'_>,
    ingress: Vec<NetworkPolicyIngressRule>,
    egress: Vec<NetworkPolicyEgressRule>,
) -> Result<(), State> {
    if !pass.config.network_policy {
        delete_policies(pass);
        return Ok(());
    }
    let pods = [(pass.kind.label(), pass.name)];
    let [egress_metadata, ingress_metadata] = policy_names(pass).map(|name| pass.owned(name));
    pass.keep(json::to_value(&egress_policy(egress_metadata, &pods, egress)))?;

    // An earlier release put both directions into this policy. The null removes its egress rules, now that the other
    // policy has them.
    let mut policy = json::to_value(&ingress_policy(ingress_metadata, &pods, ingress));
    policy["spec"]["egress"] = serde_json::Value::Null;
    pass.keep(policy).map(drop)
}

/// Deletes both policies of the add-on.
pub(crate) fn delete_policies(pass: &mut Pass<'_>) {
    for name in policy_names(pass) {
        pass.delete("NetworkPolicy", &name);
    }
}

/// The rule that opens a port to all pods of the project, and optionally to the pods of its backups.
pub(crate) fn client_rule(pass: &Pass<'_>, port: u16, allows_backups: bool) -> NetworkPolicyIngressRule {
    let mut clients = vec![peer(None, &[])];
    clients.extend(allows_backups.then(|| backup_pods(pass.namespace)));
    ingress_rule(clients, port)
}

/// The pods that back up and restore the data of a project. They run outside the project's namespace.
pub(crate) fn backup_pods(project_namespace: &str) -> NetworkPolicyPeer {
    peer(Some(BACKUP_NAMESPACE), &[(DUMP_OF, project_namespace)])
}
