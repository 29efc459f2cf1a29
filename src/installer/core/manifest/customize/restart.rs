//! Restarts the pods that read a patched ConfigMap.
//!
//! Templates put a checksum of their configuration on their pods, but they do so before patches
//! apply. Without a second checksum, a patch of a ConfigMap would have no effect until a pod restarts.

use std::sync::Arc;

use bko_base::object::Object;
use serde_json::Value;
use sha2::{Digest, Sha256};

use super::labels::metadata_mut;

pub(super) const CHECKSUM: &str = "bko-install/patched-config-checksum";

/// `originals` are the same objects before any patch, in the same order.
pub(super) fn mark_readers_of_patched_config(originals: &[Object], objects: &mut [Object]) {
    let mut patched = Vec::new();
    for (original, object) in originals.iter().zip(objects.iter()) {
        if object.id.group.is_empty() && object.id.kind == "ConfigMap" && content(original) != content(object) {
            patched.push((object.id.clone(), content(object)));
        }
    }
    for workload in objects.iter_mut().filter(|object| object.id.group == "apps") {
        let pod_spec = &workload.body["spec"]["template"]["spec"];
        let read: String = patched
            .iter()
            .filter(|(id, _)| id.namespace == workload.id.namespace && refers_to(pod_spec, &id.name))
            .map(|(_, content)| content.as_str())
            .collect();
        if !read.is_empty()
            && let Some(template) = Arc::make_mut(&mut workload.body).pointer_mut("/spec/template")
            && let Some(annotations) = metadata_mut(template, "annotations")
        {
            annotations.insert(CHECKSUM.to_owned(), hex::encode(Sha256::digest(read.as_bytes())).into());
        }
    }
}

fn content(config_map: &Object) -> String {
    format!("{}{}", config_map.body["data"], config_map.body["binaryData"])
}

/// Whether a part of a pod's spec names this ConfigMap in a volume or a variable.
fn refers_to(value: &Value, name: &str) -> bool {
    match value {
        Value::Array(items) => items.iter().any(|item| refers_to(item, name)),
        Value::Object(map) => map.iter().any(|(key, inner)| match key.as_str() {
            "configMap" | "configMapRef" | "configMapKeyRef" => inner["name"] == name,
            _ => refers_to(inner, name),
        }),
        _ => false,
    }
}
