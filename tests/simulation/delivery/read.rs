//! Reads objects as JSON. The checks use none of the product's functions, so they share none of its mistakes.

use bko_simulation::{Kind, Model, items};
use serde_json::Value;

/// What the controller makes.
pub(crate) const MADE: [Kind; 5] = [Kind::Job, Kind::CronJob, Kind::Deployment, Kind::ConfigMap, Kind::Secret];

pub(crate) fn all(model: &Model, kind: Kind) -> impl Iterator<Item = &Value> {
    model.list(kind).map(|(_, stored)| &*stored.value)
}

pub(crate) fn word(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(crate) fn uid(object: &Value) -> &str {
    word(&object["metadata"]["uid"])
}

pub(crate) fn namespace(object: &Value) -> &str {
    word(&object["metadata"]["namespace"])
}

pub(crate) fn generation(object: &Value) -> u64 {
    object["metadata"]["generation"].as_u64().unwrap_or_default()
}

pub(crate) fn is_going(object: &Value) -> bool {
    !object["metadata"]["deletionTimestamp"].is_null()
}

/// The UID of the PackageDeployment that an object was made for.
pub(crate) fn owner(object: &Value) -> &str {
    word(&object["metadata"]["labels"]["datakit.infoblox.dev/owner"])
}

/// The owner reference.
pub(crate) fn parent(object: &Value) -> &Value {
    &object["metadata"]["ownerReferences"][0]
}

pub(crate) fn annotation<'a>(object: &'a Value, name: &str) -> &'a str {
    word(&object["metadata"]["annotations"][format!("datakit.infoblox.dev/{name}")])
}

/// The generation of its owner for which a CronJob or Deployment was last written.
pub(crate) fn written_for(object: &Value) -> Option<u64> {
    annotation(object, "revision").split('-').next()?.parse().ok()
}

/// The pod spec of a workload. Of anything else, its own spec.
pub(crate) fn pod(object: &Value) -> &Value {
    let spec = &object["spec"];
    spec.get("jobTemplate").or(spec.get("template")).map_or(spec, pod)
}

/// The number of the wish that an object stems from. It travels as the grace period.
pub(crate) fn serial(object: &Value) -> usize {
    pod(object)["terminationGracePeriodSeconds"].as_u64().unwrap_or_default().try_into().unwrap()
}

/// The package that a workload really holds. Here an image has its package's digest, and a model names it.
pub(crate) fn digest(object: &Value) -> &str {
    word(&pod(object)["containers"][0]["image"]).split_once('@').map_or(word(&object["data"]["model"]), |image| image.1)
}

/// The Secret that a workload's pods need, as `namespace/name`.
pub(crate) fn secret(object: &Value) -> String {
    let mut variables = items(&pod(object)["containers"][0]["env"]).iter();
    let name = variables.find_map(|variable| variable["valueFrom"]["secretKeyRef"]["name"].as_str());
    format!("{}/{}", namespace(object), name.unwrap_or_default())
}

pub(crate) fn is_suspended(object: &Value) -> bool {
    object["spec"]["suspend"] == true
}

pub(crate) fn is_scheduled(job: &Value) -> bool {
    parent(job)["kind"] == "CronJob"
}

/// `Complete`, `Failed`, or nothing yet.
pub(crate) fn end(job: &Value) -> &str {
    word(&job["status"]["conditions"][0]["type"])
}

/// Whether a Job's pod is at work.
pub(crate) fn works(job: &Value) -> bool {
    job["status"]["ready"] == 1
}

pub(crate) fn is_rolled_out(deployment: &Value) -> bool {
    let status = &deployment["status"];
    status["observedGeneration"] == generation(deployment)
        && status["conditions"][0]["reason"] == "NewReplicaSetAvailable"
}

pub(crate) fn history(package: &Value) -> &[Value] {
    items(&package["status"]["history"])
}

pub(crate) fn ready(package: &Value) -> &Value {
    items(&package["status"]["conditions"]).iter().find(|it| it["type"] == "Ready").unwrap_or(&Value::Null)
}

/// What a printed history says of an object.
pub(crate) fn summary(kind: Kind, object: &Value) -> String {
    let more = match kind {
        Kind::Package => {
            let runs = history(object).iter().map(|run| format!(" {}:{}", word(&run["uid"]), word(&run["status"])));
            format!("wish {} {}{}", serial(object), word(&ready(object)["reason"]), runs.collect::<String>())
        }
        Kind::Job | Kind::CronJob | Kind::Deployment => {
            let state =
                if is_suspended(object) { "suspended" } else { word(&object["status"]["conditions"][0]["reason"]) };
            format!("wish {} {:.13} {} {state}", serial(object), digest(object), secret(object))
        }
        _ => word(&object["status"]["phase"]).to_owned(),
    };
    format!("{} v{} {more}", uid(object), word(&object["metadata"]["resourceVersion"]))
}
