//! Whether the ports that an installation takes on the nodes are free. Pure.
//!
//! A pod takes them with `hostPort`. Under k3s's ServiceLB, a Service of the type LoadBalancer takes them too.

use std::collections::{BTreeMap, BTreeSet};

use bko_base::json::from_value;
use bko_base::object::{Live, Object};
use k8s_openapi::Metadata;
use k8s_openapi::api::core::v1::{ContainerPort, Pod, Service, ServiceSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::Deserialize;
use serde_json::Value;

use super::requirements::{Listed, NODES, Observed, SERVICES};
use super::{Check, Finding};
use crate::distribution::{Distribution, has_service_lb};
use crate::manifest::Rendered;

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

type Ports = BTreeSet<i32>;

/// Somebody else who has ports.
struct Rival {
    who: String,
    ports: Ports,
    /// Where; `None` is on every node.
    node: Option<String>,
    remedy: String,
}

/// The live objects that may hold ports.
struct Holders {
    /// The pods that have a node, and have not ended.
    pods: Vec<Pod>,
    services: Vec<Service>,
}

impl Holders {
    fn decode(observed: &Observed) -> serde_json::Result<Self> {
        let mut pods: Vec<Pod> = observed.items(PODS).iter().map(from_value).collect::<Result<_, _>>()?;
        pods.retain(|pod| node_name(pod).is_some() && !has_ended(pod));
        let services = observed.items(SERVICES).iter().map(from_value::<Service>).collect::<Result<_, _>>()?;
        Ok(Self { pods, services })
    }
}

/// Whether a pod of the installation has a `hostPort`.
pub fn has_host_ports(rendered: &Rendered) -> bool {
    rendered.objects.iter().any(|object| !wanted_host_ports(object).is_empty())
}

/// The collections that [`judge`] reads beside the nodes; none if no port is taken.
pub fn lists(rendered: &Rendered, nodes: &[Value]) -> &'static [&'static str] {
    let has_lb = has_service_lb(nodes);
    let is_balanced = has_lb && rendered.objects.iter().any(|object| !wanted_balanced_ports(object).is_empty());
    let lists: &[&str] = if has_lb { &[SERVICES, PODS, CHARTS] } else { &[PODS] };
    if is_balanced || has_host_ports(rendered) { lists } else { &[] }
}

/// The findings of each object that takes ports.
pub fn judge(rendered: &Rendered, observed: &Observed) -> Vec<Finding> {
    let has_lb = has_service_lb(observed.items(NODES));
    if lists(rendered, observed.items(NODES)).is_empty() {
        return Vec::new();
    }
    let Ok(holders) = Holders::decode(observed) else {
        let hint = "make sure that no pod or load balancer uses the installation's ports";
        return vec![Check::PORTS.warn("not checked: a pod or a Service cannot be decoded", hint)];
    };
    let mut findings = Vec::new();
    for object in &rendered.objects {
        let mut ports = wanted_host_ports(object);
        if has_lb {
            ports.extend(wanted_balanced_ports(object));
        }
        if !ports.is_empty() {
            findings.extend(of_object(object, &ports, rendered, observed, &holders));
        }
    }
    findings
}

fn of_object(
    object: &Object,
    ports: &Ports,
    rendered: &Rendered,
    observed: &Observed,
    holders: &Holders,
) -> Vec<Finding> {
    let is_service = object.id.kind == "Service";
    let service = holders.services.iter().find(|live| is(object, live));
    let has_them = match service {
        Some(live) => has_address(live) && ports.is_subset(&balanced_ports(live)),
        None => holders.pods.iter().any(|pod| is_pod_of(object, pod) && ports.is_subset(&host_ports(pod))),
    };
    if has_them {
        return vec![Check::PORTS.ok(format!("{} has {}", object.id, named(ports)))];
    }
    let mut rivals = rivals(rendered, observed, holders);
    rivals.iter_mut().for_each(|rival| rival.ports.retain(|port| ports.contains(port)));
    rivals.retain(|rival| !rival.ports.is_empty());
    if rivals.is_empty() {
        return vec![match observed.list(if is_service { SERVICES } else { PODS }) {
            Listed::Forbidden => Check::PORTS.unseen(if is_service { "list services" } else { "list pods" }),
            _ => Check::PORTS.ok(format!("nothing else seems to use {}, which {} needs", named(ports), object.id)),
        }];
    }
    let is_taken =
        |node: &Value| rivals.iter().any(|rival| rival.node.as_deref().is_none_or(|at| Some(at) == Live(node).name()));
    // A load balancer that waits already may be in use by its node ports, so its upgrades go on.
    let is_stuck = observed.items(NODES).iter().all(is_taken) && service.is_none_or(|it| balanced_ports(it).is_empty());
    // The pods of one DaemonSet have one remedy.
    let by_remedy: BTreeMap<&str, &Rival> = rivals.iter().rev().map(|rival| (rival.remedy.as_str(), rival)).collect();
    let finding = |rival: &Rival| {
        let place = rival.node.as_ref().map_or_else(|| "every node".to_owned(), |node| format!("node \"{node}\""));
        let message = format!("{} uses {} on {place}, which {} needs", rival.who, named(&rival.ports), object.id);
        if is_stuck { Check::PORTS.fail(message, &rival.remedy) } else { Check::PORTS.warn(message, &rival.remedy) }
    };
    by_remedy.into_values().map(finding).collect()
}

fn rivals(rendered: &Rendered, observed: &Observed, holders: &Holders) -> Vec<Rival> {
    let has_lb = has_service_lb(observed.items(NODES));
    let mut rivals = if has_lb { balancers(rendered, observed, &holders.services) } else { Vec::new() };
    // ServiceLB's pods stand for their Services.
    let is_told = |pod: &Pod| has_lb && name(pod).starts_with("svclb-");
    let is_ours = |pod: &Pod| rendered.objects.iter().any(|object| is_pod_of(object, pod));
    let pods = holders.pods.iter().filter(|pod| !host_ports(pod).is_empty() && !is_told(pod) && !is_ours(pod));
    rivals.extend(pods.map(|pod| Rival {
        who: format!("pod {}/{}", namespace(pod), name(pod)),
        ports: host_ports(pod),
        node: node_name(pod).map(str::to_owned),
        remedy: without_pod(pod, observed),
    }));
    if let Some(host) = &observed.host {
        // A pod in the node's network is a process too.
        let of_pods: Ports = holders.pods.iter().flat_map(host_ports).collect();
        let ports: Ports = host.listening.iter().map(|port| i32::from(*port)).collect();
        rivals.extend(host.nodes.iter().map(|node| Rival {
            who: "a program on this machine".to_owned(),
            ports: &ports - &of_pods,
            node: Some(node.clone()),
            remedy: "`sudo ss -ltnp` shows which program; stop it permanently, for example with `sudo systemctl disable \
                 --now nginx`".into(),
        }));
    }
    rivals
}

/// The other Services that ServiceLB serves, or is about to.
fn balancers(rendered: &Rendered, observed: &Observed, services: &[Service]) -> Vec<Rival> {
    let is_traefik = |live: &Service| (namespace(live), name(live)) == ("kube-system", "traefik");
    let traefik = |ports| Rival { who: "k3s's own Traefik".into(), ports, node: None, remedy: WITHOUT_TRAEFIK.into() };
    let is_ours = |live: &Service| rendered.objects.iter().any(|object| is(object, live));
    let rival = |live: &Service| {
        if is_traefik(live) {
            return traefik(balanced_ports(live));
        }
        let who = format!("Service {}/{}", namespace(live), name(live));
        let remedy = format!("delete {who}, or give it other ports or the type ClusterIP");
        Rival { who, ports: balanced_ports(live), node: None, remedy }
    };
    let mut rivals: Vec<Rival> = services.iter().filter(|live| !is_ours(live)).map(rival).collect();
    // In k3s's first minute, the chart is there before its Service.
    let has_chart = observed.items(CHARTS).iter().any(|chart| Live(chart).name() == Some("traefik"));
    if has_chart && !services.iter().any(is_traefik) {
        rivals.push(traefik([80, 443].into()));
    }
    rivals
}

fn without_pod(pod: &Pod, observed: &Observed) -> String {
    let is_bundled = ["rke2-ingress-nginx", "rke2-traefik"].iter().any(|chart| name(pod).starts_with(chart));
    match observed.items(NODES).iter().find_map(Distribution::of) {
        Some(Distribution::Rke2) if is_bundled => WITHOUT_RKE2_INGRESS.to_owned(),
        Some(Distribution::MicroK8s) if namespace(pod) == "ingress" => "run `microk8s disable ingress`".to_owned(),
        _ => {
            let owner = pod.metadata.owner_references.iter().flatten().next();
            let (kind, owner) = owner.map_or(("pod", name(pod)), |owner| (owner.kind.as_str(), owner.name.as_str()));
            format!("remove {kind} {}/{owner}, or give it other ports", namespace(pod))
        }
    }
}

fn node_name(pod: &Pod) -> Option<&str> {
    pod.spec.as_ref()?.node_name.as_deref()
}

fn has_ended(pod: &Pod) -> bool {
    pod.status.as_ref().is_some_and(|status| matches!(status.phase.as_deref(), Some("Succeeded" | "Failed")))
}

fn has_address(service: &Service) -> bool {
    let addresses = service.status.as_ref().and_then(|status| status.load_balancer.as_ref()?.ingress.as_ref());
    addresses.is_some_and(|addresses| !addresses.is_empty())
}

fn is(object: &Object, live: &Service) -> bool {
    object.id.kind == "Service"
        && object.id.namespace.as_deref() == Some(namespace(live))
        && object.id.name == name(live)
}

fn is_pod_of(workload: &Object, pod: &Pod) -> bool {
    let selector = workload.body["spec"]["selector"]["matchLabels"].as_object();
    let label = |key: &str| pod.metadata.labels.as_ref()?.get(key).map(String::as_str);
    workload.id.namespace.as_deref() == Some(namespace(pod))
        && selector.is_some_and(|labels| labels.iter().all(|(key, value)| label(key) == value.as_str()))
}

/// The host ports of a rendered workload; none for any other object.
fn wanted_host_ports(object: &Object) -> Ports {
    // Other fields may hold values that only the API server normalises, such as a number for a quantity.
    #[derive(Deserialize)]
    struct Container {
        ports: Option<Vec<ContainerPort>>,
    }

    let containers: Vec<Container> =
        from_value(&object.body["spec"]["template"]["spec"]["containers"]).unwrap_or_default();
    containers.iter().flat_map(|container| container.ports.iter().flatten()).filter_map(host_port).collect()
}

fn host_ports(pod: &Pod) -> Ports {
    let containers = pod.spec.iter().flat_map(|spec| &spec.containers);
    containers.flat_map(|container| container.ports.iter().flatten()).filter_map(host_port).collect()
}

fn host_port(port: &ContainerPort) -> Option<i32> {
    port.host_port.filter(|_| is_tcp(port.protocol.as_deref()))
}

/// The ports that ServiceLB would take for a rendered Service; none for any other object.
fn wanted_balanced_ports(object: &Object) -> Ports {
    if object.id.kind != "Service" {
        return Ports::new();
    }
    balanced_ports(&Service { spec: from_value(&object.body["spec"]).ok(), ..Service::default() })
}

/// A Service with a class belongs to another load balancer.
fn balanced_ports(service: &Service) -> Ports {
    let is_served =
        |spec: &&ServiceSpec| spec.type_.as_deref() == Some("LoadBalancer") && spec.load_balancer_class.is_none();
    let ports = service.spec.iter().filter(is_served).flat_map(|spec| spec.ports.iter().flatten());
    ports.filter(|port| is_tcp(port.protocol.as_deref())).map(|port| port.port).collect()
}

fn is_tcp(protocol: Option<&str>) -> bool {
    protocol.is_none_or(|protocol| protocol == "TCP")
}

/// `port 80`, `ports 80 and 443`.
fn named(ports: &Ports) -> String {
    let numbers: Vec<String> = ports.iter().map(i32::to_string).collect();
    format!("port{} {}", if numbers.len() > 1 { "s" } else { "" }, numbers.join(" and "))
}

fn name(object: &impl Metadata<Ty = ObjectMeta>) -> &str {
    object.metadata().name.as_deref().unwrap_or_default()
}

fn namespace(object: &impl Metadata<Ty = ObjectMeta>) -> &str {
    object.metadata().namespace.as_deref().unwrap_or_default()
}
