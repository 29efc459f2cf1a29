//! Nodes, pods and samples → the room in the cluster. Pure.

use std::collections::BTreeMap;

use bko_apps_core::quantity;
use k8s_openapi::api::core::v1::{Container, Node, PodSpec};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::ResourceExt as _;

use crate::series::{Series, label};
use crate::wire::{Capacity, CpuAndMemory, NodeCapacity, NodeRoom};

type Quantities = BTreeMap<String, Quantity>;

fn millis(quantities: Option<&Quantities>, name: &str) -> Option<i128> {
    quantity::millis(&quantities?.get(name)?.0)
}

/// What the scheduler holds for a pod: the most that is requested at any time of its life.
pub(crate) fn request(pod: &PodSpec, name: &str) -> i128 {
    let of = |container: &Container| {
        millis(container.resources.as_ref().and_then(|it| it.requests.as_ref()), name).unwrap_or(0)
    };
    let (mut sidecars, mut starting) = (0, 0);
    for container in pod.init_containers.iter().flatten() {
        starting = starting.max(sidecars + of(container));
        sidecars += if container.restart_policy.as_deref() == Some("Always") { of(container) } else { 0 };
    }
    let of_containers = starting.max(sidecars + pod.containers.iter().map(of).sum::<i128>());
    let of_pod = millis(pod.resources.as_ref().and_then(|it| it.requests.as_ref()), name);
    of_pod.unwrap_or(of_containers) + millis(pod.overhead.as_ref(), name).unwrap_or(0)
}

/// Thousandths of cores and of bytes, by node.
#[derive(Default)]
pub(crate) struct Requested(BTreeMap<String, (i128, i128)>);

impl Requested {
    pub(crate) fn add(&mut self, pod: &PodSpec) {
        let (cpu, memory) = self.0.entry(pod.node_name.clone().unwrap_or_default()).or_default();
        *cpu += request(pod, "cpu");
        *memory += request(pod, "memory");
    }
}

fn amounts(cpu: Option<i128>, memory: Option<i128>) -> CpuAndMemory {
    CpuAndMemory { cpu_millis: cpu.map(|it| it as f64), memory_bytes: memory.map(|it| (it / 1000) as f64) }
}

/// What a node uses, by its kubelet or else by its exporter, which is known by the node's name or address.
fn used(node: &Node, series: &Series) -> Option<f64> {
    let name = node.name_any();
    let is_at = |instance: &str| {
        let host = instance.rsplit_once(':').map_or(instance, |(host, _)| host).trim_matches(['[', ']']);
        let mut addresses = node.status.iter().flat_map(|status| status.addresses.iter().flatten());
        host == name || addresses.any(|one| one.address == host)
    };
    let of_kubelet = series.iter().find(|(labels, _)| label(labels, "node") == name);
    let (_, samples) = of_kubelet.or_else(|| series.iter().find(|(labels, _)| is_at(label(labels, "instance"))))?;
    samples.values().next().map(|it| it.round())
}

/// `cpu` has millicores and `memory` bytes, each by `node` or `instance`.
pub(crate) fn figures(nodes: &[Node], requested: &Requested, cpu: &Series, memory: &Series) -> Capacity {
    let one = |node: &Node| {
        let (name, status) = (node.name_any(), node.status.clone().unwrap_or_default());
        let (cores, bytes) = requested.0.get(&name).copied().unwrap_or_default();
        let allocatable = status.allocatable.as_ref();
        let room = NodeRoom {
            allocatable: amounts(millis(allocatable, "cpu"), millis(allocatable, "memory")),
            requested: amounts(Some(cores), Some(bytes)),
            used: CpuAndMemory { cpu_millis: used(node, cpu), memory_bytes: used(node, memory) },
        };
        let is_ready = status.conditions.iter().flatten().any(|it| it.type_ == "Ready" && it.status == "True");
        let is_cordoned = node.spec.as_ref().is_some_and(|spec| spec.unschedulable == Some(true));
        NodeCapacity { name, is_schedulable: is_ready && !is_cordoned, room }
    };
    let nodes = Vec::from_iter(nodes.iter().map(one));
    // A sum that lacks a node would pass for the whole.
    let sum = |part: fn(&NodeRoom) -> CpuAndMemory| CpuAndMemory {
        cpu_millis: nodes.iter().map(|node| part(&node.room).cpu_millis).sum(),
        memory_bytes: nodes.iter().map(|node| part(&node.room).memory_bytes).sum(),
    };
    let total =
        NodeRoom { allocatable: sum(|it| it.allocatable), requested: sum(|it| it.requested), used: sum(|it| it.used) };
    Capacity { total, nodes }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;
    use crate::series::tests::series;

    #[test]
    fn an_exporter_stands_in_for_the_kubelet_of_the_node_at_its_address() {
        let found = series(&[
            ("instance=10.0.0.1:9100", &[(0, 1.0)]),
            ("instance=[fd00::2]:9100", &[(0, 2.0)]),
            ("instance=named", &[(0, 3.0)]),
            ("node=measured", &[(0, 4.0)]),
        ]);
        for (name, address, want) in [
            ("a", "10.0.0.1", Some(1.0)),
            ("b", "fd00::2", Some(2.0)),
            ("named", "10.0.0.3", Some(3.0)),
            ("measured", "10.0.0.1", Some(4.0)),
            ("c", "10.0.0.10", None),
        ] {
            let status = json!({"addresses": [{"type": "InternalIP", "address": address}]});
            let node = from_value(json!({"metadata": {"name": name}, "status": status})).unwrap();
            assert_eq!(used(&node, &found), want, "{name}");
        }
    }

    #[test]
    fn requests_add_up_as_for_the_scheduler_and_a_silent_node_leaves_the_total_open() {
        let container = |cpu, policy: Option<&str>| json!({"name": "c", "restartPolicy": policy, "resources": {"requests": {"cpu": cpu}}});
        let mut requested = Requested::default();
        for (node, init) in [(Some("a"), "1"), (Some("a"), "50m"), (None, "9")] {
            let first = [container("10m", Some("Always")), container(init, None)];
            requested.add(
                &from_value(
                    json!({"nodeName": node, "initContainers": first, "containers": [container("100m", None)]}),
                )
                .unwrap(),
            );
        }
        let status =
            json!({"allocatable": {"cpu": "2", "memory": "1Ki"}, "conditions": [{"type": "Ready", "status": "True"}]});
        let node = |name| json!({"metadata": {"name": name}, "spec": {"unschedulable": name == "b"}, "status": status});
        let nodes = ["a", "b"].map(|name| from_value(node(name)).unwrap());
        let memory = series(&[("node=a", &[(0, 5.0)]), ("node=b", &[(0, 6.0)])]);
        let Capacity { total, nodes } = figures(&nodes, &requested, &series(&[("node=a", &[(0, 300.0)])]), &memory);
        assert_eq!(total.allocatable, CpuAndMemory { cpu_millis: Some(4000.0), memory_bytes: Some(2048.0) });
        assert_eq!(total.requested.cpu_millis, Some(1010.0 + 110.0));
        assert_eq!(total.used, CpuAndMemory { cpu_millis: None, memory_bytes: Some(11.0) });
        assert_eq!(
            (nodes[0].room.used.cpu_millis, nodes[0].is_schedulable, nodes[1].is_schedulable),
            (Some(300.0), true, false)
        );
    }
}
