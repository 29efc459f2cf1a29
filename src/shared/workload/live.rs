//! Finds, reads and annotates Kubernetes objects that a cache holds as JSON, because they are of many kinds.
//!
//! In: objects as JSON. Out: single fields, or typed parts. IO: none.
//!
//! Only the requested part is decoded. That keeps a controller's pass fast, and an edited object keeps the fields that
//! our types do not know.

use std::sync::Arc;

use bko_base::json;
use bko_base::object::Live;
use k8s_openapi::api::discovery::v1::{Endpoint, EndpointConditions};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;

/// Accessors of a live object that controllers need.
pub trait LiveExt<'a> {
    /// Whether the object is of this kind.
    fn is(&self, kind: &str) -> bool;
    /// The UID of the object's first owner.
    fn owner_uid(&self) -> Option<&'a str>;
    /// `metadata.resourceVersion`.
    fn version(&self) -> Option<&'a str>;
    /// The whole metadata, or `None` if it is malformed.
    fn decode_metadata(&self) -> Option<ObjectMeta>;
    /// The cluster address of a Service.
    fn cluster_ip(&self) -> Option<&'a str>;
    /// The endpoints of an EndpointSlice. Other kinds have none.
    fn endpoints(&self) -> Vec<Endpoint>;
}

impl<'a> LiveExt<'a> for Live<'a> {
    fn is(&self, kind: &str) -> bool {
        self.kind() == Some(kind)
    }

    fn owner_uid(&self) -> Option<&'a str> {
        self.0["metadata"]["ownerReferences"][0]["uid"].as_str()
    }

    fn version(&self) -> Option<&'a str> {
        self.0["metadata"]["resourceVersion"].as_str()
    }

    fn decode_metadata(&self) -> Option<ObjectMeta> {
        json::from_value(&self.0["metadata"]).ok()
    }

    fn cluster_ip(&self) -> Option<&'a str> {
        self.0["spec"]["clusterIP"].as_str()
    }

    fn endpoints(&self) -> Vec<Endpoint> {
        json::from_value::<Option<Vec<Endpoint>>>(&self.0["endpoints"]).ok().flatten().unwrap_or_default()
    }
}

/// Whether two objects of one namespace have the same kind and name.
pub fn is_same(one: &Value, other: &Value) -> bool {
    Live(one).kind() == Live(other).kind() && Live(one).name() == Live(other).name()
}

/// The objects of one kind.
pub fn of_kind<'a>(objects: &'a [Arc<Value>], kind: &'static str) -> impl Iterator<Item = Live<'a>> {
    objects.iter().map(|object| Live(object)).filter(move |object| object.is(kind))
}

/// The object with this kind and name.
pub fn find<'a>(objects: &'a [Arc<Value>], kind: &'static str, name: &str) -> Option<Live<'a>> {
    of_kind(objects, kind).find(|object| object.name() == Some(name))
}

/// The endpoints in all EndpointSlices of the Service with this name.
pub fn service_endpoints(objects: &[Arc<Value>], service: &str) -> Vec<Endpoint> {
    of_kind(objects, "EndpointSlice")
        .filter(|slice| slice.label("kubernetes.io/service-name") == Some(service))
        .flat_map(|slice| slice.endpoints())
        .collect()
}

/// Whether an endpoint is marked as ready.
pub fn is_endpoint_ready(endpoint: &Endpoint) -> bool {
    matches!(endpoint.conditions, Some(EndpointConditions { ready: Some(true), .. }))
}

/// Whether an endpoint's pod is terminating.
pub fn is_endpoint_terminating(endpoint: &Endpoint) -> bool {
    matches!(endpoint.conditions, Some(EndpointConditions { terminating: Some(true), .. }))
}

/// Whether replacing `live` by `wanted` changes only the annotations of an Ingress or an EndpointSlice. The API server
/// does not raise the generation for that, as it does for a Deployment.
pub fn keeps_generation(live: &Value, wanted: &Value) -> bool {
    match Live(wanted).kind() {
        Some("Ingress") => live["spec"] == wanted["spec"],
        Some("EndpointSlice") => Live(live).endpoints() == Live(wanted).endpoints(),
        _ => false,
    }
}

/// The metadata for an update: `wanted`, with the live object's version and finalizers, and with the labels and
/// annotations that others have added.
pub fn merge_metadata(mut wanted: ObjectMeta, live: ObjectMeta) -> ObjectMeta {
    for (own, existing) in [(&mut wanted.labels, live.labels), (&mut wanted.annotations, live.annotations)] {
        for (key, value) in existing.into_iter().flatten() {
            own.get_or_insert_default().entry(key).or_insert(value);
        }
    }
    ObjectMeta { resource_version: live.resource_version, finalizers: live.finalizers, ..wanted }
}

/// A copy of an object with other metadata.
pub fn with_metadata(object: &Value, metadata: &ObjectMeta) -> Value {
    let mut copy = object.clone();
    copy["metadata"] = json::to_value(metadata);
    copy
}

/// Sets an annotation of an object, or removes the annotation if `value` is `None`.
pub fn annotate(object: &mut Value, key: &str, value: Option<String>) {
    let annotations = &mut object["metadata"]["annotations"];
    if let Some(value) = value {
        annotations[key] = value.into();
    } else if let Some(annotations) = annotations.as_object_mut() {
        annotations.shift_remove(key);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::parsed;

    #[test]
    fn an_update_keeps_foreign_metadata_and_overwrites_its_own() {
        let live =
            json!({"uid": "a", "resourceVersion": "7", "finalizers": ["x"], "labels": {"own": "1", "other": "1"}});
        let merged = merge_metadata(parsed(json!({"labels": {"own": "2"}})), parsed(live));
        let want = json!({"resourceVersion": "7", "finalizers": ["x"], "labels": {"own": "2", "other": "1"}});
        assert_eq!(json!(merged), want);
    }

    #[test]
    fn a_slice_keeps_its_generation_unless_its_endpoints_change() {
        let slice = |endpoints: Value| json!({"kind": "EndpointSlice", "endpoints": endpoints});
        assert!(keeps_generation(&slice(Value::Null), &slice(json!([]))));
        assert!(!keeps_generation(&slice(Value::Null), &slice(json!([{"addresses": ["10.0.0.1"]}]))));
    }
}
