//! The nodes that may lack an image which is in no registry. Pure.

use serde_json::Value;

use super::{holds, text};

/// Each trial takes a few seconds.
const MAX_TRIALS: usize = 10;

/// The names of the nodes that could get a pod with this spec, and do not list the image.
///
/// A node lists only its largest images, so this proves nothing. The nodes with the shortest lists come first.
pub(super) fn suspects<'a>(nodes: &'a [Value], spec: &Value, image: &str) -> Vec<&'a str> {
    let mut found = Vec::from_iter(nodes.iter().filter(|node| !holds(node, image) && accepts(node, spec)));
    found.sort_by_key(|node| items(&node["status"]["images"]).len());
    found.into_iter().take(MAX_TRIALS).map(|node| text(node, "/metadata/name")).collect()
}

/// A node that is cordoned or not ready has a taint too. Our pods choose nodes only with the operator `In`.
fn accepts(node: &Value, spec: &Value) -> bool {
    let labels = &node["metadata"]["labels"];
    let required = &spec["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"];
    let rules = items(&required["nodeSelectorTerms"][0]["matchExpressions"]);
    items(&node["spec"]["taints"]).iter().all(|taint| taint["effect"] == "PreferNoSchedule")
        && spec["nodeSelector"].as_object().into_iter().flatten().all(|(key, value)| labels[key] == *value)
        && rules.iter().all(|rule| items(&rule["values"]).contains(&labels[text(rule, "/key")]))
}

fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_open_node_that_does_not_list_the_image_is_tried() {
        let node = |name: &str, arch: &str, images: &[&str]| {
            let images = Vec::from_iter(images.iter().map(|image| json!({"names": [image]})));
            json!({"metadata": {"name": name, "labels": {"arch": arch}}, "status": {"images": images}})
        };
        let mut cordoned = node("cordoned", "amd64", &[]);
        cordoned["spec"] = json!({"taints": [{"effect": "NoSchedule"}]});
        let nodes = [
            node("first", "amd64", &["bko:2"]),
            node("outdated", "amd64", &["bko:1"]),
            node("new", "amd64", &[]),
            node("arm", "arm64", &[]),
            cordoned,
        ];
        let terms = json!({"nodeSelectorTerms": [{"matchExpressions": [{"key": "arch", "values": ["amd64"]}]}]});
        let spec = json!({"affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}}});
        assert_eq!(suspects(&nodes, &spec, "bko:2"), ["new", "outdated"]);
        assert_eq!(suspects(&nodes, &json!({"nodeSelector": {"arch": "arm64"}}), "bko:2"), ["arm"]);
    }
}
