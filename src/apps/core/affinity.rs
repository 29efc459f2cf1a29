//! The Services behind session affinity: one for each instance of `web`. Pure.
//!
//! The edge needs an address for each instance. A pod's own address goes to another pod, perhaps of another project,
//! while a controller that is down cannot tell the edge. A Service leads to its one pod or nowhere, and Kubernetes
//! itself sees to that.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde_json::{Value, json};

use crate::api::{MANAGER, label};
use crate::reconcile::Write;
use crate::validate::WEB;
use crate::{edge, project};

/// The label with a pod's UID, on that pod and on the Service that selects it.
pub const POD_LABEL: &str = "shpyrd.io/pod-uid";
const STICKY: &str = "traefik.ingress.kubernetes.io/service.sticky.cookie";

/// What the instances of an app still need.
#[derive(Debug, Default, PartialEq)]
pub struct Changes {
    /// The pods that may lack their [`POD_LABEL`]: the name of each, by its UID.
    pub unlabelled: BTreeMap<String, String>,
    /// Deletions and creations of Services.
    pub writes: Vec<Write>,
}

/// Whether this Service is that of an instance, or that of a route with affinity.
pub fn concerns(service: &Value) -> bool {
    service["metadata"]["labels"][POD_LABEL].is_string() || service["metadata"]["annotations"][STICKY].is_string()
}

/// `route` has the app's objects in the edge's namespace, and `objects` those of its project.
pub fn changes(app: &str, route: &[Arc<Value>], objects: &[Arc<Value>]) -> Changes {
    let (mut changes, web_name) = (Changes::default(), project::workload(app, WEB));
    let web = service(objects, &web_name).filter(|_| route.iter().any(|live| concerns(live)));
    let pods = BTreeMap::from_iter(endpoints(objects, &web_name).filter_map(pod).filter(|_| web.is_some()));
    for live in objects.iter().filter(|live| live["kind"] == "Service") {
        let Some(uid) = live["metadata"]["labels"][POD_LABEL].as_str() else { continue };
        // A Service keeps its address from being given out again, so it stays until the route has let go of it.
        let mut routed = route.iter().filter_map(|slice| slice["endpoints"].as_array()).flatten();
        if !pods.contains_key(uid) && !routed.any(|one| one["addresses"][0] == live["spec"]["clusterIP"]) {
            changes.writes.push(Write::Delete(Value::clone(live)));
        }
    }
    let Some(web) = web else { return changes };
    for (uid, pod_name) in pods {
        let name = service_name(uid);
        if endpoints(objects, &name).next().is_none() {
            changes.unlabelled.insert(uid.to_owned(), pod_name.to_owned());
        }
        if service(objects, &name).is_none() {
            changes.writes.push(Write::Create(instance_service(app, web, uid)));
        }
    }
    changes
}

/// The cluster addresses of the Services that lead to a ready instance, sorted.
pub fn addresses<'a>(app: &str, objects: &'a [Arc<Value>]) -> Vec<&'a str> {
    let is_ready = |endpoint: &Value| endpoint["conditions"]["ready"] == true;
    let ready = endpoints(objects, &project::workload(app, WEB)).filter(|one| is_ready(one)).filter_map(pod);
    let names = ready.map(|(uid, _)| service_name(uid)).filter(|name| endpoints(objects, name).any(is_ready));
    let addresses = names.filter_map(|name| service(objects, &name)?["spec"]["clusterIP"].as_str());
    Vec::from_iter(BTreeSet::from_iter(addresses))
}

fn service_name(uid: &str) -> String {
    format!("instance-{uid}")
}

/// It belongs to the Service of `web`. If the pod owned it, its address would be free while a route still has it.
fn instance_service(app: &str, web: &Value, uid: &str) -> Value {
    let metadata = &web["metadata"];
    let owner = json!({"apiVersion": "v1", "kind": "Service", "name": metadata["name"], "uid": metadata["uid"]});
    json!({
        "apiVersion": "v1", "kind": "Service",
        "metadata": {
            "name": service_name(uid), "namespace": metadata["namespace"], "ownerReferences": [owner],
            "labels": {label::APP: app, label::MANAGED_BY: MANAGER, POD_LABEL: uid},
        },
        "spec": {"selector": {POD_LABEL: uid}, "ports": web["spec"]["ports"]},
    })
}

fn service<'a>(objects: &'a [Arc<Value>], name: &str) -> Option<&'a Value> {
    objects.iter().map(AsRef::as_ref).find(|live| live["kind"] == "Service" && live["metadata"]["name"] == name)
}

fn endpoints<'a>(objects: &'a [Arc<Value>], service: &str) -> impl Iterator<Item = &'a Value> + use<'a> {
    let service = service.to_owned();
    let slices = objects.iter().filter(move |live| live["metadata"]["labels"][edge::SERVICE_LABEL] == service);
    slices.filter_map(|slice| slice["endpoints"].as_array()).flatten()
}

/// The UID and the name of an endpoint's pod.
fn pod(endpoint: &Value) -> Option<(&str, &str)> {
    endpoint["targetRef"]["uid"].as_str().zip(endpoint["targetRef"]["name"].as_str())
}
