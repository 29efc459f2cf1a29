//! Pods and nodes → what the bundled Prometheus scrapes, as its `http_sd_configs` wants it. Pure.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use k8s_openapi::api::core::v1::{Node, Pod};
use kube::ResourceExt as _;
use serde_json::{Value, json};

/// Our servers, and the port of their metrics.
const JOBS: [(&str, u16); 11] = [
    ("buildkit-operator-buildd", 8081),
    ("buildkit-operator-buildkitd", 8080),
    ("buildkit-operator-gateway", 8081),
    ("buildkit-operator-insight", 8081),
    ("bko-delivery", 8081),
    ("bko-console", 8081),
    ("bko-apps", 8081),
    ("bko-apps-nodes", 8081),
    ("bko-apps-registry", 8081),
    ("bko-drains", 8081),
    ("bko-edge", bko_apps_core::edge::ADMIN_PORT),
];

/// The name that all servers of the farm have.
const FARM: &str = "buildkit-operator";

/// Selects the pods that have the name of one of the [`JOBS`].
pub(crate) fn selector() -> String {
    let names = BTreeSet::from(JOBS.map(|(job, _)| if job.starts_with(FARM) { FARM } else { job }));
    format!("app.kubernetes.io/name in ({})", Vec::from_iter(names).join(","))
}

fn target(ip: &str, port: u16, labels: &Value) -> Option<Value> {
    Some(json!({"targets": [SocketAddr::new(ip.parse().ok()?, port)], "labels": labels}))
}

/// The target of a pod, if it is a server in one of our namespaces. One that is ending still has its last counts.
pub(crate) fn of_pod(pod: &Pod, namespaces: &[String]) -> Option<Value> {
    pod.namespace().filter(|namespace| namespaces.contains(namespace))?;
    let label = |name: &str| pod.labels().get(&format!("app.kubernetes.io/{name}"));
    let job = match label("name")?.as_str() {
        FARM => format!("{FARM}-{}", label("component")?),
        name => name.to_owned(),
    };
    let (_, port) = JOBS.iter().find(|(name, _)| *name == job)?;
    let labels = json!({"job": job, "namespace": pod.namespace(), "pod": pod.name_any()});
    target(pod.status.as_ref()?.pod_ip.as_ref()?, *port, &labels)
}

pub(crate) fn of_node(node: &Node) -> Option<Value> {
    let status = node.status.as_ref()?;
    let address = |kind| status.addresses.iter().flatten().find(|address| address.type_ == kind);
    let port = status.daemon_endpoints.as_ref()?.kubelet_endpoint.as_ref()?.port.try_into().ok()?;
    let labels = json!({"job": "kubelet", "node": node.name_any()});
    target(&address("InternalIP").or(address("ExternalIP"))?.address, port, &labels)
}

#[cfg(test)]
mod tests {
    use serde_json::from_value;

    use super::*;

    #[test]
    fn servers_and_kubelets_are_targets_and_other_pods_are_not() {
        let within = |namespace: &str, name: &str, component: &str| {
            let labels = json!({"app.kubernetes.io/name": name, "app.kubernetes.io/component": component});
            let pod =
                json!({"metadata": {"name": "p", "namespace": "n", "labels": labels}, "status": {"podIP": "fd00::1"}});
            of_pod(&from_value(pod).unwrap(), &[namespace.to_owned()])
        };
        let of = |name: &str, component: &str| within("n", name, component);
        assert_eq!(within("other", "bko-edge", "any"), None);
        assert!(selector().ends_with(",bko-edge,buildkit-operator)"), "{}", selector());
        let labels = json!({"job": "buildkit-operator-buildkitd", "namespace": "n", "pod": "p"});
        assert_eq!(
            of("buildkit-operator", "buildkitd"),
            Some(json!({"targets": ["[fd00::1]:8080"], "labels": labels}))
        );
        assert_eq!(of("bko-edge", "any").unwrap()["targets"][0], "[fd00::1]:9100");
        assert_eq!([of("buildkit-operator", "mirror"), of("bko-apps-garage", "")], [None, None]);
        let addresses = json!([{"type": "Hostname", "address": "a"}, {"type": "InternalIP", "address": "192.0.2.1"}]);
        let status = json!({"addresses": addresses, "daemonEndpoints": {"kubeletEndpoint": {"Port": 10250}}});
        let node = of_node(&from_value(json!({"metadata": {"name": "a"}, "status": status})).unwrap());
        assert_eq!(node, Some(json!({"targets": ["192.0.2.1:10250"], "labels": {"job": "kubelet", "node": "a"}})));
    }
}
