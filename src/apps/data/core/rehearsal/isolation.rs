//! Checks that the pods of a rehearsal cannot reach real data or the internet.
//!
//! In: the project's network policies and Services. Out: a failure if the policies leave a way out, and the addresses
//! that each pod must find closed before the app's code starts. IO: none.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use bko_apps_core::bindings::AddonKind;
use bko_apps_core::config::NAMESPACE;
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::project;
use bko_apps_core::render::rehearsal::policy;
use bko_apps_core::validate::WEB;
use bko_workload::fields::MetadataExt as _;
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;

use super::planner::{Planner, StepResult, Stop, fail};
use super::servers::{Server, port};
use crate::names;
use crate::rehearsal_agent::WITNESS_PORT;

/// The reason of a rehearsal whose pods could reach something real.
pub(super) const NOT_ISOLATED: &str = "NotIsolated";

/// Fails the rehearsal because the cluster cannot isolate its pods.
pub(super) fn failure(why: &str) -> Stop {
    let hint = "a rehearsal needs a cluster that enforces network policies; use `--rehearse=false` to deploy without a \
         rehearsal";
    fail(NOT_ISOLATED, &format!("the rehearsal cannot be isolated from the network: {why}"), Some(hint))
}

/// Fails the rehearsal unless our own egress policy exists, and no other policy allows its pods any egress.
pub(super) fn check(planner: &Planner<'_>) -> StepResult {
    let (own, labels) = (policy(&planner.rehearsal.spec.app), planner.labels());
    if !planner.config.network_policy {
        return Err(failure("network policies are disabled in this installation (networkPolicy.enabled)"));
    } else if planner.observed.policies.iter().all(|one| one.metadata.name() != own) {
        return Err(failure(&format!("the NetworkPolicy \"{own}\" is missing")));
    }
    for other in planner.observed.policies.iter().filter(|one| one.metadata.name() != own) {
        let Some(spec) = &other.spec else { continue };
        let opens = spec.egress.iter().flatten().next().is_some()
            && spec.policy_types.as_ref().is_none_or(|types| types.iter().any(|one| one == "Egress"));
        if opens && spec.pod_selector.as_ref().is_none_or(|selector| may_select(selector, &labels)) {
            let name = other.metadata.name();
            let message = format!(
                "the rehearsal cannot be isolated from the network: the NetworkPolicy \"{name}\" allows outgoing \
                 traffic from its pods"
            );
            let hint = "exclude the pods with the label shpyrd.io/rehearsal from that policy";
            return Err(fail(NOT_ISOLATED, &message, Some(hint)));
        }
    }
    Ok(())
}

/// Whether a selector could match a pod with these labels. Kubernetes adds the Job's name and uid as labels, and those
/// are assumed to match any value.
fn may_select(selector: &LabelSelector, labels: &BTreeMap<String, String>) -> bool {
    let is_of_job =
        |key: &str| ["job-name", "controller-uid"].contains(&key.trim_start_matches("batch.kubernetes.io/"));
    selector.match_labels.iter().flatten().all(|(key, value)| is_of_job(key) || labels.get(key) == Some(value))
        && selector.match_expressions.iter().flatten().all(|wanted| {
            let (key, value) = (wanted.key.as_str(), labels.get(&wanted.key));
            let is_listed = wanted.values.iter().flatten().any(|one| value == Some(one));
            match wanted.operator.as_str() {
                "DoesNotExist" => value.is_none() && !is_of_job(key),
                "Exists" => value.is_some() || is_of_job(key),
                "In" => is_listed || is_of_job(key),
                _ => !is_listed,
            }
        })
}

/// The addresses that no pod may reach, with descriptions: a test port beside each database's copy, the real add-ons,
/// the live processes of a stack, and the cluster's DNS. All are inside the cluster.
pub(super) fn closed(planner: &Planner<'_>, servers: &[Server<'_>]) -> Vec<(String, SocketAddr)> {
    let services = || planner.observed.services.iter();
    let named = |namespace: &str, name: &str| {
        services().find(|service| service.metadata.namespace() == namespace && service.metadata.name() == name)
    };
    let mut all = Vec::new();
    for (kind, name) in planner.bound_addons() {
        let real = match kind {
            AddonKind::Postgres => {
                let copy = servers.iter().find(|server| server.kind == kind && server.name == name);
                let what = format!("a test port on the copy of {name} that should be blocked");
                all.extend(copy.map(|copy| (what, SocketAddr::new(copy.ip, WITNESS_PORT))));
                address(named(planner.namespace(), &names::postgres_service(name)), port(kind))
            }
            AddonKind::ObjectBucket => address(named(NAMESPACE, "garage"), 3900),
            _ => address(named(planner.namespace(), &kind.server(name)), port(kind)),
        };
        all.extend(real.map(|real| (format!("the real {} {name}", DataKind::from(kind).row().noun), real)));
    }
    // A host name of a stack needs the cluster's DNS, which is tried below. These addresses need none.
    for (name, process) in planner.live.iter().flat_map(|live| &live.spec.processes) {
        let service = named(planner.namespace(), &project::workload(&planner.rehearsal.spec.app, name));
        let port = process.port.filter(|_| process.has_own_image()).and_then(|port| u16::try_from(port).ok());
        let port = port.map(|port| if name == WEB { 80 } else { port });
        all.extend(port.and_then(|port| address(service, port)).map(|real| (format!("the live process {name}"), real)));
    }
    let resolvers = services().filter(|one| one.metadata.namespace() == "kube-system");
    all.extend(resolvers.filter_map(|one| Some(("the cluster's DNS".to_owned(), address(Some(one), 53)?))));
    all
}

/// A port at a Service's cluster IP, if the Service exists and has one.
fn address(service: Option<&Service>, port: u16) -> Option<SocketAddr> {
    Some(SocketAddr::new(service?.spec.as_ref()?.cluster_ip.as_ref()?.parse().ok()?, port))
}
