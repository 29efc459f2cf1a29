//! Which workloads stop a pod before its replacement runs, and which images that replacement must pull. No IO.

use serde_json::Value;

/// Whether a change of this workload's template stops a pod that no other replica stands in for.
pub fn stops_first(workload: &Value) -> bool {
    let spec = &workload["spec"];
    let is_single = spec["replicas"].as_u64().is_none_or(|replicas| replicas <= 1);
    let is_zero = |amount: &Value| *amount == 0 || *amount == "0%";
    match workload["kind"].as_str() {
        Some("Deployment") => {
            let rolling = &spec["strategy"]["rollingUpdate"];
            let unavailable = &rolling["maxUnavailable"];
            let may_be_down = unavailable.as_u64().is_some_and(|pods| pods > 0) || *unavailable == "100%";
            let mut ports = containers(workload).flat_map(|container| items(&container["ports"]));
            spec["strategy"]["type"] == "Recreate"
                || ports.any(|port| port["hostPort"].is_number())
                || (is_single && (may_be_down || is_zero(&rolling["maxSurge"])))
        }
        Some("StatefulSet") => is_single && spec["updateStrategy"]["type"] != "OnDelete",
        Some("DaemonSet") => spec["updateStrategy"]["type"] != "OnDelete",
        _ => false,
    }
}

/// The containers of `wanted` for which a node that runs `live` needs a registry.
pub fn containers_to_pull<'a>(live: &Value, wanted: &'a Value) -> Vec<&'a Value> {
    let is_running = |image: &Value| containers(live).any(|container| container["image"] == *image);
    let pulls = |container: &&Value| !is_running(&container["image"]) || container["imagePullPolicy"] == "Always";
    containers(wanted).filter(pulls).collect()
}

fn containers(workload: &Value) -> impl Iterator<Item = &Value> {
    let pod = &workload["spec"]["template"]["spec"];
    items(&pod["initContainers"]).iter().chain(items(&pod["containers"]))
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_pod_without_a_stand_in_is_stopped_first() {
        let host_port = json!({"spec": {"containers": [{"ports": [{"hostPort": 443}]}]}});
        for (kind, spec, expected) in [
            ("Deployment", json!({}), false),
            ("Deployment", json!({"strategy": {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}}), false),
            ("Deployment", json!({"strategy": {"rollingUpdate": {"maxSurge": 0}}}), true),
            ("Deployment", json!({"strategy": {"rollingUpdate": {"maxUnavailable": 1}}}), true),
            ("Deployment", json!({"replicas": 2, "strategy": {"rollingUpdate": {"maxSurge": 0}}}), false),
            ("Deployment", json!({"replicas": 2, "strategy": {"type": "Recreate"}}), true),
            ("Deployment", json!({"template": host_port}), true),
            ("StatefulSet", json!({"replicas": 1}), true),
            ("StatefulSet", json!({"replicas": 3}), false),
            ("DaemonSet", json!({}), true),
            ("DaemonSet", json!({"updateStrategy": {"type": "OnDelete"}}), false),
            ("Job", json!({}), false),
        ] {
            assert_eq!(stops_first(&json!({"kind": kind, "spec": spec})), expected, "{kind} {spec}");
        }
    }

    #[test]
    fn new_images_are_pulled_and_so_are_those_that_are_pulled_at_every_start() {
        let workload = |pod: Value| json!({"spec": {"template": {"spec": pod}}});
        let live = workload(json!({"containers": [{"image": "a:1"}, {"image": "b:1"}, {"image": "c:1"}]}));
        let containers = json!([{"image": "a:2"}, {"image": "b:1"}, {"image": "c:1", "imagePullPolicy": "Always"}]);
        let wanted = workload(json!({"initContainers": [{"image": "init:1"}], "containers": containers}));
        let images = Vec::from_iter(containers_to_pull(&live, &wanted).iter().filter_map(|it| it["image"].as_str()));
        assert_eq!(images, ["init:1", "a:2", "c:1"]);
    }
}
