//! Whether the ports that an installation takes on the nodes are free. Pure.
//!
//! A pod takes them with `hostPort`. Under k3s's ServiceLB, a Service of the type LoadBalancer takes them too.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::requirements::{Listed, NODES, Observed, SERVICES};
use super::{Check, Finding};
use crate::distribution::{Distribution, has_service_lb};
use crate::manifest::Rendered;
use crate::object::Object;

/// The list of all pods.
pub const PODS: &str = "/api/v1/pods";
/// The charts that k3s installs by itself.
pub const CHARTS: &str = "/apis/helm.cattle.io/v1/namespaces/kube-system/helmcharts";

/// At its start, k3s removes what is disabled.
const WITHOUT_TRAEFIK: &str = "run `bko-install cluster prepare` as root on each server, and try again when that \
    Traefik has gone. Unlike `--disable=traefik`, its setting survives an upgrade of k3s";
const WITHOUT_RKE2_INGRESS: &str = "run this as root on each server, and try again when that pod has gone: `mkdir -p \
    /etc/rancher/rke2/config.yaml.d && echo 'ingress-controller: none' \
    >/etc/rancher/rke2/config.yaml.d/no-ingress.yaml && systemctl restart rke2-server`";

type Ports = BTreeSet<u64>;

/// Somebody else who has ports.
struct Rival {
    who: String,
    ports: Ports,
    /// Where; `None` is on every node.
    node: Option<String>,
    remedy: String,
}

/// Whether a pod of the installation has a `hostPort`.
pub fn has_host_ports(rendered: &Rendered) -> bool {
    rendered.objects.iter().any(|object| !host_ports(&object.body["spec"]["template"]["spec"]).is_empty())
}

/// The collections that [`judge`] reads beside the nodes; none if no port is taken.
pub fn lists(rendered: &Rendered, nodes: &[Value]) -> &'static [&'static str] {
    let has_lb = has_service_lb(nodes);
    let is_balanced = has_lb && rendered.objects.iter().any(|object| !balanced_ports(&object.body).is_empty());
    let lists: &[&str] = if has_lb { &[SERVICES, PODS, CHARTS] } else { &[PODS] };
    if is_balanced || has_host_ports(rendered) { lists } else { &[] }
}

/// The findings of each object that takes ports.
pub fn judge(rendered: &Rendered, observed: &Observed) -> Vec<Finding> {
    let has_lb = has_service_lb(observed.items(NODES));
    let mut findings = Vec::new();
    for object in &rendered.objects {
        let mut ports = host_ports(&object.body["spec"]["template"]["spec"]);
        if has_lb {
            ports.extend(balanced_ports(&object.body));
        }
        if !ports.is_empty() {
            findings.extend(of_object(object, &ports, rendered, observed));
        }
    }
    findings
}

fn of_object(object: &Object, ports: &Ports, rendered: &Rendered, observed: &Observed) -> Vec<Finding> {
    let is_service = object.id.kind == "Service";
    let service = observed.items(SERVICES).iter().find(|live| is_service && is(object, live));
    let has_them = match service {
        Some(live) => !live["status"]["loadBalancer"]["ingress"][0].is_null() && ports.is_subset(&balanced_ports(live)),
        None => running(observed).any(|pod| is_pod_of(object, pod) && ports.is_subset(&host_ports(&pod["spec"]))),
    };
    if has_them {
        return vec![Check::PORTS.ok(format!("{} has {}", object.id, named(ports)))];
    }
    let mut rivals = rivals(rendered, observed);
    rivals.iter_mut().for_each(|rival| rival.ports.retain(|port| ports.contains(port)));
    rivals.retain(|rival| !rival.ports.is_empty());
    if rivals.is_empty() {
        return vec![match observed.list(if is_service { SERVICES } else { PODS }) {
            Listed::Forbidden => Check::PORTS.unseen(if is_service { "list services" } else { "list pods" }),
            _ => Check::PORTS.ok(format!("nothing is seen to have {}, which {} takes", named(ports), object.id)),
        }];
    }
    let is_taken = |node: &Value| rivals.iter().any(|rival| rival.node.as_deref().is_none_or(|at| at == name(node)));
    // A load balancer that waits already may be in use by its node ports, so its upgrades go on.
    let is_stuck = observed.items(NODES).iter().all(is_taken) && service.is_none_or(|it| balanced_ports(it).is_empty());
    // The pods of one DaemonSet have one remedy.
    let by_remedy: BTreeMap<&str, &Rival> = rivals.iter().rev().map(|rival| (rival.remedy.as_str(), rival)).collect();
    let finding = |rival: &Rival| {
        let place = rival.node.as_ref().map_or_else(|| "every node".to_owned(), |node| format!("node \"{node}\""));
        let message = format!("{} has {} of {place}, which {} needs", rival.who, named(&rival.ports), object.id);
        if is_stuck { Check::PORTS.fail(message, &rival.remedy) } else { Check::PORTS.warn(message, &rival.remedy) }
    };
    by_remedy.into_values().map(finding).collect()
}

fn rivals(rendered: &Rendered, observed: &Observed) -> Vec<Rival> {
    let has_lb = has_service_lb(observed.items(NODES));
    let mut rivals = if has_lb { balancers(rendered, observed) } else { Vec::new() };
    // ServiceLB's pods stand for their Services.
    let is_told = |pod: &Value| has_lb && name(pod).starts_with("svclb-");
    let is_ours = |pod: &Value| rendered.objects.iter().any(|object| is_pod_of(object, pod));
    let pods = running(observed).filter(|pod| !host_ports(&pod["spec"]).is_empty() && !is_told(pod) && !is_ours(pod));
    rivals.extend(pods.map(|pod| Rival {
        who: format!("pod {}/{}", namespace(pod), name(pod)),
        ports: host_ports(&pod["spec"]),
        node: pod["spec"]["nodeName"].as_str().map(str::to_owned),
        remedy: without_pod(pod, observed),
    }));
    if let Some(host) = &observed.host {
        // A pod in the node's network is a process too.
        let of_pods: Ports = running(observed).flat_map(|pod| host_ports(&pod["spec"])).collect();
        let ports: Ports = host.listening.iter().map(|port| u64::from(*port)).collect();
        rivals.extend(host.nodes.iter().map(|node| Rival {
            who: "a program of this machine".to_owned(),
            ports: &ports - &of_pods,
            node: Some(node.clone()),
            remedy: "`sudo ss -ltnp` names it; stop it for good, as with `sudo systemctl disable --now nginx`".into(),
        }));
    }
    rivals
}

/// The other Services that ServiceLB serves, or is about to.
fn balancers(rendered: &Rendered, observed: &Observed) -> Vec<Rival> {
    let is_traefik = |object: &Value| (namespace(object), name(object)) == ("kube-system", "traefik");
    let traefik = |ports| Rival { who: "k3s's own Traefik".into(), ports, node: None, remedy: WITHOUT_TRAEFIK.into() };
    let is_ours = |live: &Value| rendered.objects.iter().any(|object| object.id.kind == "Service" && is(object, live));
    let services = observed.items(SERVICES);
    let rival = |live: &Value| {
        if is_traefik(live) {
            return traefik(balanced_ports(live));
        }
        let who = format!("Service {}/{}", namespace(live), name(live));
        let remedy = format!("delete {who}, or give it other ports or the type ClusterIP");
        Rival { who, ports: balanced_ports(live), node: None, remedy }
    };
    let mut rivals: Vec<Rival> = services.iter().filter(|live| !is_ours(live)).map(rival).collect();
    // In k3s's first minute, the chart is there before its Service.
    if observed.items(CHARTS).iter().any(is_traefik) && !services.iter().any(is_traefik) {
        rivals.push(traefik([80, 443].into()));
    }
    rivals
}

fn without_pod(pod: &Value, observed: &Observed) -> String {
    let is_bundled = ["rke2-ingress-nginx", "rke2-traefik"].iter().any(|chart| name(pod).starts_with(chart));
    match observed.items(NODES).iter().find_map(Distribution::of) {
        Some(Distribution::Rke2) if is_bundled => WITHOUT_RKE2_INGRESS.to_owned(),
        Some(Distribution::MicroK8s) if namespace(pod) == "ingress" => "run `microk8s disable ingress`".to_owned(),
        _ => {
            let owner = &pod["metadata"]["ownerReferences"][0];
            let (kind, owner) = owner["kind"].as_str().zip(owner["name"].as_str()).unwrap_or(("pod", name(pod)));
            format!("remove {kind} {}/{owner}, or give it other ports", namespace(pod))
        }
    }
}

/// The pods that hold their ports.
fn running(observed: &Observed) -> impl Iterator<Item = &Value> {
    let has_ended = |pod: &Value| matches!(pod["status"]["phase"].as_str(), Some("Succeeded" | "Failed"));
    observed.items(PODS).iter().filter(move |pod| pod["spec"]["nodeName"].is_string() && !has_ended(pod))
}

fn is(object: &Object, live: &Value) -> bool {
    object.id.namespace.as_deref() == Some(namespace(live)) && object.id.name == name(live)
}

fn is_pod_of(workload: &Object, pod: &Value) -> bool {
    let selector = workload.body["spec"]["selector"]["matchLabels"].as_object();
    workload.id.namespace.as_deref() == Some(namespace(pod))
        && selector.is_some_and(|labels| labels.iter().all(|(key, value)| pod["metadata"]["labels"][key] == *value))
}

fn host_ports(pod: &Value) -> Ports {
    let containers = pod["containers"].as_array().into_iter().flatten();
    containers.flat_map(|container| tcp(&container["ports"], "hostPort")).collect()
}

/// A Service with a class belongs to another load balancer.
fn balanced_ports(service: &Value) -> Ports {
    let spec = &service["spec"];
    let is_served = spec["type"] == "LoadBalancer" && spec["loadBalancerClass"].is_null();
    if is_served { tcp(&spec["ports"], "port") } else { Ports::new() }
}

fn tcp(ports: &Value, field: &str) -> Ports {
    let ports = ports.as_array().into_iter().flatten();
    let tcp = ports.filter(|port| port["protocol"].as_str().is_none_or(|protocol| protocol == "TCP"));
    tcp.filter_map(|port| port[field].as_u64()).collect()
}

/// `port 80`, `ports 80 and 443`.
fn named(ports: &Ports) -> String {
    let numbers: Vec<String> = ports.iter().map(u64::to_string).collect();
    format!("port{} {}", if numbers.len() > 1 { "s" } else { "" }, numbers.join(" and "))
}

fn name(object: &Value) -> &str {
    object["metadata"]["name"].as_str().unwrap_or_default()
}

fn namespace(object: &Value) -> &str {
    object["metadata"]["namespace"].as_str().unwrap_or_default()
}
