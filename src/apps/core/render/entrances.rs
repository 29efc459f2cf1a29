//! The Services and network policies in a project by which sites, paths and public ports reach their processes.

use std::collections::BTreeMap;

use bko_workload::traffic::ingress_spec;
use k8s_openapi::api::core::v1::{Service, ServicePort, ServiceSpec};
use k8s_openapi::api::networking::v1::{NetworkPolicy, NetworkPolicyIngressRule, NetworkPolicyPeer, NetworkPolicyPort};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;

use super::network::balancer_peers;
use super::process::PORT;
use super::{labels, selector};
use crate::api::{Protocol, PublicPort, Transport, label};
use crate::config::Config;

/// The ends of the annotations that choose the kind and the network of a load balancer. The edge's other annotations
/// may name its own address, or ask for the PROXY protocol, which a process does not expect.
const BALANCER_ANNOTATIONS: [&str; 13] = [
    "load-balancer-type",
    "load-balancer-scheme",
    "load-balancer-internal",
    "load-balancer-subnets",
    "load-balancer-nlb-target-type",
    "load-balancer.oraclecloud.com/internal",
    "load-balancer.oraclecloud.com/security-list-management-mode",
    "internal-load-balancer",
    "cloud.google.com/l4-rbs",
    "hetzner.cloud/location",
    "openstack.org/enable-health-monitor",
    "ovhcloud.com/class",
    "ovhcloud.com/flavor",
];

/// One way into a process. Its Service and its policy have the same metadata.
pub(crate) struct Entrance<'a> {
    pub(crate) metadata: ObjectMeta,
    pub(crate) app: &'a str,
    pub(crate) process: &'a str,
}

/// How clients reach public ports.
pub(crate) enum Reach<'a> {
    /// By a load balancer of their own, which is like that of the edge, if there is one.
    Balancer { edge: Option<&'a Service>, class: Option<String> },
    /// At addresses of nodes. kube-proxy then forwards the ports, so no pod needs a port of its node.
    Nodes { addresses: Vec<String>, is_single_node: bool },
}

fn protocol(port: &PublicPort) -> Option<String> {
    Some(if port.transport == Transport::Udp { "UDP" } else { "TCP" }.into())
}

fn target(port: &PublicPort) -> Option<IntOrString> {
    Some(IntOrString::Int(port.target.unwrap_or(port.port)))
}

impl Entrance<'_> {
    /// The Service of a site or a path. Like that of `web`, it has port 80. Without `port`, it leads to each instance's.
    pub(crate) fn http_service(&self, port: Option<i32>, protocol: Protocol) -> Service {
        let port = ServicePort {
            name: Some(PORT.into()),
            port: 80,
            target_port: Some(port.map_or_else(|| IntOrString::String(PORT.into()), IntOrString::Int)),
            app_protocol: (protocol == Protocol::H2c).then(|| "kubernetes.io/h2c".into()),
            ..ServicePort::default()
        };
        Service { metadata: self.metadata.clone(), spec: Some(self.service_spec(vec![port])), status: None }
    }

    /// Lets the edge, or a load balancer that is no pod, reach these ports.
    pub(crate) fn http_policy(&self, ports: impl IntoIterator<Item = i32>, config: &Config) -> Option<NetworkPolicy> {
        let from = balancer_peers(config);
        let tcp = |port| NetworkPolicyPort {
            port: Some(IntOrString::Int(port)),
            protocol: Some("TCP".into()),
            end_port: None,
        };
        // An empty list would allow every peer.
        (!from.is_empty()).then(|| self.policy(Some(from), ports.into_iter().map(tcp).collect()))
    }

    /// The Service of public ports.
    pub(crate) fn public_service(&self, ports: &[&PublicPort], reach: Reach<'_>) -> Service {
        let ports = ports.iter().map(|port| ServicePort {
            name: Some(format!("port-{}", port.port)),
            port: port.port,
            target_port: target(port),
            protocol: protocol(port),
            ..ServicePort::default()
        });
        let (mut metadata, mut spec) = (self.metadata.clone(), self.service_spec(ports.collect()));
        match reach {
            Reach::Balancer { edge, class } => {
                let model = edge.and_then(|edge| edge.spec.clone()).unwrap_or_default();
                metadata.annotations = edge.map(balancer_annotations);
                spec.type_ = Some("LoadBalancer".into());
                spec.load_balancer_class = class.or(model.load_balancer_class);
                spec.load_balancer_source_ranges = model.load_balancer_source_ranges;
                spec.external_traffic_policy = model.external_traffic_policy;
            }
            Reach::Nodes { addresses, is_single_node } => {
                spec.external_ips = Some(addresses);
                spec.ip_family_policy = Some("PreferDualStack".into());
                // `Local` keeps the client's address, but reaches no instance on another node.
                spec.external_traffic_policy = Some(if is_single_node { "Local" } else { "Cluster" }.into());
            }
        }
        Service { metadata, spec: Some(spec), status: None }
    }

    /// Lets anybody reach exactly these ports.
    pub(crate) fn public_policy(&self, ports: &[&PublicPort]) -> NetworkPolicy {
        let ports =
            ports.iter().map(|port| NetworkPolicyPort { port: target(port), protocol: protocol(port), end_port: None });
        self.policy(None, ports.collect())
    }

    fn pod_labels(&self) -> [(&str, &str); 2] {
        [(label::APP, self.app), (label::PROCESS, self.process)]
    }

    fn service_spec(&self, ports: Vec<ServicePort>) -> ServiceSpec {
        ServiceSpec { selector: Some(labels(&self.pod_labels())), ports: Some(ports), ..ServiceSpec::default() }
    }

    fn policy(&self, from: Option<Vec<NetworkPolicyPeer>>, ports: Vec<NetworkPolicyPort>) -> NetworkPolicy {
        let rule = NetworkPolicyIngressRule { from, ports: Some(ports) };
        let spec = ingress_spec(selector(&self.pod_labels()), vec![rule]);
        NetworkPolicy { metadata: self.metadata.clone(), spec: Some(spec) }
    }
}

fn balancer_annotations(edge: &Service) -> BTreeMap<String, String> {
    let mut annotations = edge.metadata.annotations.clone().unwrap_or_default();
    annotations.retain(|key, _| BALANCER_ANNOTATIONS.into_iter().any(|end| key.ends_with(end)));
    annotations
}
