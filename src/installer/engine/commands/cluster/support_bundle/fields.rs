//! The kinds that a support bundle has, and the fields that it copies from each. Pure.
//!
//! A field that is not listed here is left out. That holds for annotations, the values of variables, commands and
//! arguments, and a container's termination message, which is often the end of its log.

use serde_json::{Map, Value};

/// A kind of object. Paths have dots between their names, and lead through lists.
pub(super) struct Kind {
    pub(super) group: &'static str,
    pub(super) name: &'static str,
    fields: &'static str,
}

const fn kind(group: &'static str, name: &'static str, fields: &'static str) -> Kind {
    Kind { group, name, fields }
}

const METADATA: &str = "name namespace creationTimestamp deletionTimestamp generation finalizers ownerReferences.kind \
    ownerReferences.name";

/// Labels are kept if their name has one of these.
const LABELS: [&str; 2] = ["kubernetes.io/", "bko-install/"];

const CONDITION: &str = "type status reason message lastTransitionTime";

const POD_SPEC: &str = "nodeName nodeSelector tolerations priorityClassName runtimeClassName serviceAccountName \
    hostNetwork securityContext imagePullSecrets.name volumes.name volumes.persistentVolumeClaim.claimName \
    volumes.secret.secretName volumes.configMap.name";

const CONTAINER: &str = "name image imagePullPolicy resources ports securityContext env.name volumeMounts";

const CONTAINER_STATUS: &str = "name ready restartCount image imageID";

const CONTAINER_STATE: &str = "running.startedAt waiting.reason waiting.message terminated.reason terminated.exitCode \
    terminated.signal terminated.startedAt terminated.finishedAt";

const REPLICAS: &str = "spec.replicas status.replicas status.readyReplicas status.updatedReplicas \
    status.availableReplicas status.observedGeneration";

pub(super) const CLUSTER_KINDS: [Kind; 4] = [
    kind("", "Node", "spec.taints spec.unschedulable status.capacity status.allocatable status.nodeInfo"),
    kind("storage.k8s.io", "StorageClass", "provisioner reclaimPolicy volumeBindingMode allowVolumeExpansion"),
    kind("apiregistration.k8s.io", "APIService", "spec.service"),
    kind("apiextensions.k8s.io", "CustomResourceDefinition", "spec.versions.name status.storedVersions"),
];

/// Secrets come first, because no log is collected without them.
pub(super) const NAMESPACED_KINDS: [Kind; 15] = [
    kind("", "Secret", "type"),
    kind("", "Pod", "status.phase status.reason status.message status.startTime status.qosClass"),
    kind("apps", "Deployment", REPLICAS),
    kind("apps", "ReplicaSet", REPLICAS),
    kind("apps", "StatefulSet", REPLICAS),
    kind("apps", "DaemonSet", "status.desiredNumberScheduled status.updatedNumberScheduled status.numberReady"),
    kind("batch", "Job", "status.active status.succeeded status.failed status.startTime status.completionTime"),
    kind("batch", "CronJob", "spec.schedule spec.suspend status.lastScheduleTime status.lastSuccessfulTime"),
    kind(
        "",
        "Event",
        "type reason message count firstTimestamp lastTimestamp eventTime series source.component reportingComponent \
         involvedObject.kind involvedObject.name",
    ),
    kind("", "Service", "spec.type spec.ports spec.selector spec.clusterIPs status.loadBalancer"),
    kind(
        "",
        "PersistentVolumeClaim",
        "spec.storageClassName spec.accessModes spec.resources status.phase status.capacity",
    ),
    kind("", "ConfigMap", "immutable"),
    kind("", "ResourceQuota", "status.hard status.used"),
    kind("networking.k8s.io", "NetworkPolicy", "spec.podSelector spec.policyTypes spec.ingress spec.egress"),
    kind("coordination.k8s.io", "Lease", "spec.holderIdentity spec.renewTime spec.leaseTransitions"),
];

impl Kind {
    /// The allowed fields of a live object.
    pub(super) fn allowed(&self, live: &Value) -> Value {
        let mut kept = Value::Object(Map::new());
        let mut keep = |prefix: &str, paths: &str| {
            paths.split_whitespace().for_each(|path| copy(live, &format!("{prefix}{path}"), &mut kept));
        };
        keep("metadata.", METADATA);
        keep("", self.fields);
        keep("status.conditions.", CONDITION);
        let pod_spec = if self.name == "Pod" { "spec." } else { "spec.template.spec." };
        keep(pod_spec, POD_SPEC);
        for (containers, statuses) in [("initContainers", "initContainerStatuses"), ("containers", "containerStatuses")]
        {
            keep(&format!("{pod_spec}{containers}."), CONTAINER);
            keep(&format!("status.{statuses}."), CONTAINER_STATUS);
            keep(&format!("status.{statuses}.state."), CONTAINER_STATE);
            keep(&format!("status.{statuses}.lastState."), CONTAINER_STATE);
        }
        if let Some(labels) = live["metadata"]["labels"].as_object() {
            let known = labels.iter().filter(|(name, _)| LABELS.iter().any(|known| name.contains(known)));
            kept["metadata"]["labels"] = known.map(|(name, value)| (name.clone(), value.clone())).collect();
        }
        match self.name {
            "Secret" => kept["bytes"] = sizes(&live["data"], decoded_size),
            "ConfigMap" => kept["bytes"] = sizes(&live["data"], str::len),
            // Further lines of an Event are what a container has printed.
            "Event" => kept["message"] = live["message"].as_str().and_then(|text| text.lines().next()).into(),
            _ => {}
        }
        kept
    }
}

/// Copies the field at a path, if there is one.
fn copy(from: &Value, path: &str, to: &mut Value) {
    if let Value::Array(items) = from {
        if !to.is_array() {
            *to = vec![Value::Null; items.len()].into();
        }
        items.iter().zip(to.as_array_mut().into_iter().flatten()).for_each(|(from, to)| copy(from, path, to));
        return;
    }
    let (name, rest) = path.split_once('.').unwrap_or((path, ""));
    match from.get(name) {
        Some(field) if rest.is_empty() => to[name] = field.clone(),
        Some(field) => copy(field, rest, &mut to[name]),
        None => {}
    }
}

/// The size of each key's value.
fn sizes(data: &Value, size: fn(&str) -> usize) -> Value {
    let entries = data.as_object().into_iter().flatten();
    entries.map(|(key, value)| (key.clone(), size(value.as_str().unwrap_or_default()))).collect()
}

fn decoded_size(base64: &str) -> usize {
    base64.trim_end_matches('=').len() * 3 / 4
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn allowed(kind: &str, live: &Value) -> Value {
        NAMESPACED_KINDS.iter().find(|known| known.name == kind).unwrap().allowed(live)
    }

    #[test]
    fn a_pod_keeps_its_state_and_loses_what_may_be_secret() {
        let container = json!({"name": "a", "args": ["x"], "env": [{"name": "A", "value": "x"}, {"name": "B"}]});
        let status = json!({"name": "a", "lastState": {"terminated": {"exitCode": 137, "message": "x"}}});
        let live = json!({
            "metadata": {"name": "p", "annotations": {"a": "x"}, "labels": {"a": "x", "app.kubernetes.io/name": "n"}},
            "spec": {"containers": [container], "fieldOfTheFuture": "x"},
            "status": {"containerStatuses": [status]},
        });
        let want = json!({
            "metadata": {"name": "p", "labels": {"app.kubernetes.io/name": "n"}},
            "spec": {"containers": [{"name": "a", "env": [{"name": "A"}, {"name": "B"}]}]},
            "status": {"containerStatuses": [{"name": "a", "lastState": {"terminated": {"exitCode": 137}}}]},
        });
        assert_eq!(allowed("Pod", &live), want);
    }

    #[test]
    fn secrets_and_config_maps_have_only_names_and_sizes() {
        let live = json!({"metadata": {"name": "s"}, "data": {"a": "aHVudA=="}, "binaryData": {"b": "eA=="}});
        assert_eq!(allowed("Secret", &live), json!({"metadata": {"name": "s"}, "bytes": {"a": 4}}));
        assert_eq!(allowed("ConfigMap", &live), json!({"metadata": {"name": "s"}, "bytes": {"a": 8}}));
    }
}
