//! What keeps the pods of a rehearsal from all else: the policies that select them, and what each proves out of reach.

use std::net::SocketAddr;

use bko_apps_core::bindings::AddonKind;
use bko_apps_core::config::NAMESPACE;
use bko_apps_core::render::rehearsal::policy;
use k8s_openapi::api::core::v1::Service;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::LabelSelector;
use serde_json::Value;

use super::context::{Stage, Step};
use super::runs::not_isolated;
use super::servers::Server;
use crate::{names, scratch};

/// Refuses unless ours is the one policy that lets these pods connect to anything.
pub(super) fn check(stage: &Stage<'_>) -> Step {
    let (own, labels) = (Some(policy(&stage.rehearsal.spec.app)), stage.labels());
    if !stage.config.network_policy {
        return Err(not_isolated("the installation has no network policies (networkPolicy.enabled)"));
    } else if stage.observed.policies.iter().all(|one| one.metadata.name != own) {
        return Err(not_isolated(&format!("the NetworkPolicy \"{}\" is missing", own.unwrap_or_default())));
    }
    for other in stage.observed.policies.iter().filter(|one| one.metadata.name != own) {
        let Some(spec) = &other.spec else { continue };
        let opens = spec.egress.iter().flatten().next().is_some()
            && spec.policy_types.as_ref().is_none_or(|types| types.iter().any(|one| one == "Egress"));
        if opens && spec.pod_selector.as_ref().is_none_or(|selector| may_select(selector, &labels)) {
            let name = other.metadata.name.as_deref().unwrap_or_default();
            let cure = "let it leave out the pods with the label shpyrd.io/rehearsal";
            return Err(not_isolated(&format!("the NetworkPolicy \"{name}\" opens a way out of its pods; {cure}")));
        }
    }
    Ok(())
}

/// A pod also gets the name and the uid of its Job as labels, which may be any.
fn may_select(selector: &LabelSelector, labels: &Value) -> bool {
    let is_of_job =
        |key: &str| ["job-name", "controller-uid"].contains(&key.trim_start_matches("batch.kubernetes.io/"));
    selector.match_labels.iter().flatten().all(|(key, value)| is_of_job(key) || labels[key] == *value)
        && selector.match_expressions.iter().flatten().all(|wanted| {
            let (key, value) = (wanted.key.as_str(), &labels[&wanted.key]);
            let is_listed = wanted.values.iter().flatten().any(|one| value == one);
            match wanted.operator.as_str() {
                "DoesNotExist" => value.is_null() && !is_of_job(key),
                "Exists" => !value.is_null() || is_of_job(key),
                "In" => is_listed || is_of_job(key),
                _ => !is_listed,
            }
        })
}

/// What no pod may reach: the witness beside each scratch database, the real add-ons, and the cluster's DNS. None of
/// it lies outside the cluster.
pub(super) fn closed(stage: &Stage<'_>, servers: &[Server<'_>]) -> Vec<(String, SocketAddr)> {
    let services = || stage.observed.services.iter();
    let named = |namespace: &str, name: &str| {
        let wanted = (Some(namespace), Some(name));
        services().find(|one| (one.metadata.namespace.as_deref(), one.metadata.name.as_deref()) == wanted)
    };
    let mut all = Vec::new();
    for &Server { kind, name, ip, .. } in servers {
        let (words, real) = match kind {
            AddonKind::Postgres => {
                all.push((format!("a closed port of the copy of {name}"), SocketAddr::new(ip, scratch::WITNESS_PORT)));
                ("database", address(named(stage.namespace(), &names::postgres_service(name)), 5432))
            }
            AddonKind::Redis => ("key-value store", address(named(stage.namespace(), &kind.server(name)), 6379)),
            AddonKind::ObjectBucket => ("bucket", address(named(NAMESPACE, "garage"), 3900)),
        };
        all.extend(real.map(|real| (format!("the real {words} {name}"), real)));
    }
    let resolvers = services().filter(|one| one.metadata.namespace.as_deref() == Some("kube-system"));
    all.extend(resolvers.filter_map(|one| Some(("the cluster's DNS".to_owned(), address(Some(one), 53)?))));
    all
}

fn address(service: Option<&Service>, port: u16) -> Option<SocketAddr> {
    Some(SocketAddr::new(service?.spec.as_ref()?.cluster_ip.as_ref()?.parse().ok()?, port))
}
