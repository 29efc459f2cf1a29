//! What the cluster has: a version, runtime classes, nodes, load balancers. Pure.

use std::collections::BTreeSet;

use bko_base::object::Live;
use serde_json::Value;

use super::{Check, Finding};
use crate::distribution::has_service_lb;
use crate::family::Family;
use crate::manifest::Rendered;

/// Native sidecars are on by default from here on.
const OLDEST: u32 = 29;

/// The versions that the tests run against.
const USUAL: u32 = 34;
const NEWEST: u32 = 36;

/// Judges the answer of `/version` for an installation of these families.
pub fn version(answer: &Value, families: &[&Family]) -> Finding {
    let number = |field: &str| {
        let text = answer[field].as_str().unwrap_or_default();
        // Some clouds write "29+".
        text.trim_end_matches(|c: char| !c.is_ascii_digit()).parse::<u32>().ok()
    };
    let git = answer["gitVersion"].as_str().unwrap_or("an unknown version");
    let demands = families.iter().filter_map(|family| Some((family.kubernetes?, family.name)));
    if let (Some(1), Some(minor), Some(((oldest, why), name))) = (number("major"), number("minor"), demands.max())
        && minor < oldest
    {
        return Check::SERVER_VERSION.fail(
            format!("the API server is {git}; the family {name} needs 1.{oldest} or later, for {why}"),
            format!("upgrade the cluster, or set {name}.enabled=false"),
        );
    }
    match (number("major"), number("minor")) {
        (Some(1), Some(minor)) if minor < OLDEST => Check::SERVER_VERSION.fail(
            format!("the API server is {git}; this needs 1.{OLDEST} or later, for native sidecars"),
            "upgrade the cluster",
        ),
        (Some(1), Some(USUAL | NEWEST)) => Check::SERVER_VERSION.ok(git),
        (Some(1), Some(minor)) if minor < NEWEST => {
            Check::SERVER_VERSION.ok(format!("{git}; supported, but tested only with 1.{USUAL} and 1.{NEWEST}"))
        }
        _ => Check::SERVER_VERSION.warn(
            format!("the API server is {git}; this is tested with 1.{USUAL} and 1.{NEWEST}"),
            "look for a newer bko-install, and try it on a test cluster first",
        ),
    }
}

/// What is found of load balancers, if the bundle has a Service that wants one.
pub fn load_balancer(rendered: &Rendered, nodes: &[Value], services: &[Value]) -> Option<Finding> {
    let wanted =
        rendered.objects.iter().find(|o| o.id.kind == "Service" && o.body["spec"]["type"] == "LoadBalancer")?;
    if has_service_lb(nodes) && wanted.body["spec"]["loadBalancerClass"].is_null() {
        return Some(Check::LOAD_BALANCER.ok("k3s's ServiceLB gives a Service the addresses of the nodes"));
    }
    let has_address = |service: &&Value| {
        service["spec"]["type"] == "LoadBalancer"
            && service
                .pointer("/status/loadBalancer/ingress")
                .and_then(Value::as_array)
                .is_some_and(|list| !list.is_empty())
    };
    if let Some(service) = services.iter().find(has_address) {
        let text = |field: &str| service["metadata"][field].as_str().unwrap_or_default();
        return Some(Check::LOAD_BALANCER.ok(format!("Service {}/{} has an address", text("namespace"), text("name"))));
    }
    let provider = nodes.iter().find_map(|node| {
        let id = node.pointer("/spec/providerID")?.as_str()?;
        id.split_once("://").map(|(provider, _)| provider)
    });
    Some(match provider {
        // These providers do not assign load balancer addresses.
        Some(provider) if !matches!(provider, "kind" | "k3s" | "rke2" | "minikube" | "docker") => {
            Check::LOAD_BALANCER.ok(format!("the nodes run on cloud \"{provider}\", which provides load balancers"))
        }
        _ => Check::LOAD_BALANCER.warn(
            format!(
                "the cluster does not seem to give addresses to Services of type LoadBalancer: {} may wait forever",
                wanted.id
            ),
            format!("install a load balancer such as MetalLB, or set {}.service.type=NodePort", wanted.component),
        ),
    })
}

/// Findings about nodes for our own pods. Nodes may come when they are wanted, so that a lack is no
/// failure.
pub fn nodes(rendered: &Rendered, nodes: &[Value]) -> Vec<Finding> {
    let mut unplaced = Vec::new();
    for object in &rendered.objects {
        let Some(selector) = object.body.pointer("/spec/template/spec/nodeSelector").and_then(Value::as_object) else {
            continue;
        };
        let fits = |node: &&Value| {
            let labels = &node["metadata"]["labels"];
            selector.iter().all(|(key, value)| labels.get(key) == Some(value))
        };
        if !nodes.iter().any(|node| fits(&node)) {
            let labels: Vec<String> =
                selector.iter().map(|(key, value)| format!("{key}={}", value.as_str().unwrap_or_default())).collect();
            unplaced.push(Check::NODES.warn(
                format!("{}: no node has the labels {}", object.id, labels.join(",")),
                "label a node, change the value nodeSelector or images.architectures, or let an autoscaler add a node",
            ));
        }
    }
    unplaced.extend(nodes.iter().filter_map(pressure));
    if unplaced.is_empty() {
        let arches: BTreeSet<&str> = nodes.iter().filter_map(|node| Live(node).label("kubernetes.io/arch")).collect();
        let arches = if arches.is_empty() {
            String::new()
        } else {
            format!(", {}", arches.into_iter().collect::<Vec<_>>().join(" and "))
        };
        unplaced.push(match nodes.len() {
            0 => Check::NODES.warn("the cluster has no nodes", "add a node, or let an autoscaler add one"),
            count => Check::NODES.ok(format!("{count}{arches}")),
        });
    }
    unplaced
}

/// The finding of a node that evicts pods. It is a warning, because a failed check would block the `init` that helps.
fn pressure(node: &Value) -> Option<Finding> {
    let conditions = node.pointer("/status/conditions")?.as_array()?;
    let kinds = [("DiskPressure", "disk space"), ("MemoryPressure", "memory"), ("PIDPressure", "process IDs")];
    let holds = |kind: &str| conditions.iter().any(|it| it["type"] == kind && it["status"] == "True");
    let (_, resource) = kinds.into_iter().find(|(kind, _)| holds(kind))?;
    Some(Check::NODES.warn(
        format!("{} is out of {resource}, so its kubelet evicts pods", Live(node).name()?),
        "`bko-install cluster usage` shows what uses disk and memory, and how to free them",
    ))
}

#[cfg(test)]
mod tests {
    use bko_base::object::{Object, ObjectId, Runlevel};
    use serde_json::json;

    use super::*;
    use crate::preflight::CheckStatus;

    fn object(kind: &str, body: Value) -> Rendered {
        let id = ObjectId::core(kind, Some("farm"), "gateway");
        let object =
            Object { id, component: "c".into(), runlevel: Runlevel::Rc4, body: body.into(), source: String::new() };
        Rendered {
            profile: "p".into(),
            families: std::collections::BTreeSet::new(),
            operator_namespace: "farm".into(),
            objects: vec![object],
            certificates: Vec::new(),
            mode: crate::certificate::Mode::default(),
            layout: crate::certificate::Layout::Pem,
            generated: Vec::new(),
            expected: Vec::new(),
            policies: std::collections::BTreeMap::new(),
            own_images: crate::manifest::OwnImages::default(),
        }
    }

    #[test]
    fn a_node_under_pressure_is_not_ok() {
        let verdicts = ["False", "True"].map(|status| {
            let conditions = json!([{"type": "DiskPressure", "status": status}]);
            let node = json!({"metadata": {"name": "one"}, "status": {"conditions": conditions}});
            Vec::from_iter(nodes(&object("Service", json!({})), &[node]).iter().map(|finding| finding.verdict))
        });
        assert_eq!(verdicts, [[CheckStatus::Ok], [CheckStatus::Warn]]);
    }

    #[test]
    fn an_old_api_server_fails_and_an_unknown_one_warns() {
        for (major, minor, verdict) in [
            ("1", "28", CheckStatus::Fail),
            ("1", "28+", CheckStatus::Fail),
            ("1", "29", CheckStatus::Ok),
            ("1", "36", CheckStatus::Ok),
            ("1", "37", CheckStatus::Warn),
            ("2", "0", CheckStatus::Warn),
            ("", "", CheckStatus::Warn),
        ] {
            assert_eq!(version(&json!({"major": major, "minor": minor}), &[]).verdict, verdict, "{major}.{minor}");
        }
    }

    #[test]
    fn only_the_versions_that_are_tested_are_called_so() {
        let said = |minor| version(&json!({"major": "1", "minor": minor, "gitVersion": "v"}), &[]).message;
        assert_eq!((said("34"), said("36")), ("v".to_owned(), "v".to_owned()));
        assert_eq!(said("29"), "v; supported, but tested only with 1.34 and 1.36");
        assert_eq!(said("37"), "the API server is v; this is tested with 1.34 and 1.36");
    }

    #[test]
    fn a_family_may_need_a_later_version() {
        let family = Family { kubernetes: Some((30, "hooks")), ..Family::new("late", "example.com", &[]) };
        let at = |minor| version(&json!({"major": "1", "minor": minor, "gitVersion": "v"}), &[&family]);
        assert_eq!((at("29+").verdict, at("30").verdict), (CheckStatus::Fail, CheckStatus::Ok));
        assert_eq!(at("29").message, "the API server is v; the family late needs 1.30 or later, for hooks");
    }

    #[test]
    fn a_load_balancer_is_believed_in_by_its_signs() {
        let balancer = json!({"spec": {"type": "LoadBalancer"}});
        let wanted = object("Service", balancer.clone());
        let verdict = |nodes: &[Value], services: &[Value]| load_balancer(&wanted, nodes, services).unwrap().verdict;
        let node = |id: &str| [json!({"spec": {"providerID": id}})];
        assert_eq!(verdict(&node("aws:///eu/i-1"), &[]), CheckStatus::Ok);
        assert_eq!(verdict(&node("kind://docker/kind/node"), &[]), CheckStatus::Warn);
        assert_eq!(verdict(&node("k3s://box"), &[]), CheckStatus::Ok);
        assert_eq!(verdict(&node("rke2://box"), &[]), CheckStatus::Warn);
        assert_eq!(verdict(&[json!({})], std::slice::from_ref(&balancer)), CheckStatus::Warn);
        let mut served = balancer;
        served["status"] = json!({"loadBalancer": {"ingress": [{"ip": "192.0.2.1"}]}});
        assert_eq!(verdict(&[], &[served]), CheckStatus::Ok);
        assert_eq!(load_balancer(&object("Service", json!({"spec": {"type": "NodePort"}})), &[], &[]), None);
    }

    #[test]
    fn pods_want_a_node_with_their_labels() {
        let deployment = object(
            "Deployment",
            json!({"spec": {"template": {"spec": {"nodeSelector": {"kubernetes.io/arch": "amd64"}}}}}),
        );
        let node = |arch: &str| json!({"metadata": {"labels": {"kubernetes.io/arch": arch}}});
        assert_eq!(nodes(&deployment, &[node("arm64"), node("amd64")])[0].message, "2, amd64 and arm64");
        let found = nodes(&deployment, &[node("arm64")]);
        assert!(
            found[0].verdict == CheckStatus::Warn && found[0].message.contains("kubernetes.io/arch=amd64"),
            "{}",
            found[0]
        );
        assert_eq!(nodes(&object("Service", json!({})), &[])[0].verdict, CheckStatus::Warn);
    }
}
