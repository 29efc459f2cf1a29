//! Pods that are tried before their controllers are asked to make them, so that
//! what refuses them is known before the first write. Pure.

use std::collections::BTreeSet;

use bko_base::object::ObjectId;
use serde_json::{Value, json};

use super::access::STAND_IN;
use super::admission::Mutation;
use super::{Check, CheckStatus, Finding};
use crate::manifest::Rendered;

/// A pod to create by dry run.
#[derive(Clone, Debug)]
pub struct DryRunPod {
    /// Its workload: `Deployment shop/server`.
    pub what: String,
    /// Its namespace.
    pub namespace: String,
    /// The manifest.
    pub pod: Value,
    /// How the answer is judged.
    pub class: PodClass,
}

/// What a kind of pod needs of admission.
#[derive(Clone, Copy, Debug)]
pub struct PodClass {
    /// The check that reports it.
    pub check: Check,
    /// The Pod Security level that it needs.
    pub level: &'static str,
    /// What a change by admission does to it, and how bad that is.
    pub effect: fn(&Mutation) -> (CheckStatus, &'static str),
}

/// Rendered workloads ask for little, so no change breaks them for certain.
const WORKLOAD: PodClass = PodClass {
    check: Check::PODS,
    level: "restricted",
    effect: |mutation| {
        let adds_variable = mutation.path.contains(".env[") && mutation.sent.is_none();
        (if adds_variable { CheckStatus::Ok } else { CheckStatus::Warn }, "the pod was changed at admission")
    },
};

/// Where a pod was tried, and what its namespace will be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Room {
    /// Its namespace does not exist yet: another one stood in.
    pub stand_in: bool,
    /// The installation sets the namespace's Pod Security level.
    pub relabelled: bool,
}

/// A bare pod of a template.
pub fn pod(name: &str, template: &Value) -> Value {
    let mut metadata = template["metadata"].as_object().cloned().unwrap_or_default();
    metadata.insert("generateName".into(), format!("{name}-").into());
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": template["spec"]})
}

/// A pod of every workload of the bundle.
pub fn trials(rendered: &Rendered) -> Vec<DryRunPod> {
    let trial = |id: &ObjectId, body: &Value| {
        let template = ["/spec/template", "/spec/jobTemplate/spec/template"].iter().find_map(|at| body.pointer(at))?;
        template.get("spec")?;
        let namespace = id.namespace.clone()?;
        let mut pod = pod(&id.name, template);
        add_claims(&mut pod, body)?;
        // A priority class that comes with the installation may not exist yet.
        let class = &template["spec"]["priorityClassName"];
        if rendered.objects.iter().any(|object| object.id.kind == "PriorityClass" && *class == object.id.name) {
            pod["spec"].as_object_mut()?.remove("priorityClassName");
        }
        let class = if has_host_port(&pod) { PodClass { level: "privileged", ..WORKLOAD } } else { WORKLOAD };
        Some(DryRunPod { what: id.to_string(), namespace, pod, class })
    };
    rendered.objects.iter().filter_map(|object| trial(&object.id, &object.body)).collect()
}

fn has_host_port(pod: &Value) -> bool {
    let containers = pod["spec"]["containers"].as_array().into_iter().flatten();
    containers.filter_map(|container| container["ports"].as_array()).flatten().any(|port| port["hostPort"].is_number())
}

/// Gives a pod the volumes that its StatefulSet would add, since its containers mount them.
fn add_claims(pod: &mut Value, workload: &Value) -> Option<()> {
    for claim in workload["spec"]["volumeClaimTemplates"].as_array().into_iter().flatten() {
        let name = &claim["metadata"]["name"];
        let volumes = pod["spec"].as_object_mut()?.entry("volumes").or_insert_with(|| json!([])).as_array_mut()?;
        volumes.retain(|volume| volume["name"] != *name);
        volumes.push(json!({"name": name, "persistentVolumeClaim": {"claimName": name}}));
    }
    Some(())
}

/// The pod as it is sent: references to objects that are not installed yet are removed, since they
/// would get it refused.
pub fn prepared(trial: &DryRunPod, absent: &BTreeSet<(String, String)>, stand_in: bool) -> Value {
    let mut pod = trial.pod.clone();
    let account = pod.pointer("/spec/serviceAccountName").and_then(Value::as_str).map(str::to_owned);
    if account.is_some_and(|account| stand_in || absent.contains(&(trial.namespace.clone(), account)))
        && let Some(spec) = pod.get_mut("spec").and_then(Value::as_object_mut)
    {
        spec.remove("serviceAccountName");
    }
    let namespace = if stand_in { STAND_IN } else { &trial.namespace };
    pod["metadata"]["namespace"] = namespace.into();
    pod
}

/// What mends a refusal for which [`lacks_resources`] holds.
pub const LIMIT_RANGE: &str = "this quota requires limits or requests on every container, and raising it does not help; add a LimitRange with \
     `default` and `defaultRequest` for them to the namespace";

/// Whether a quota refuses a pod because a container does not state a resource that the quota counts.
pub fn lacks_resources(message: &str) -> bool {
    message.contains("failed quota") && message.contains("must specify")
}

/// What it means that the API server does not take a pod.
pub fn refused(trial: &DryRunPod, code: u16, message: &str, room: Room) -> Finding {
    let DryRunPod { what, namespace, class: PodClass { check, level, .. }, .. } = trial;
    let security = message.contains("violates PodSecurity");
    let quota = message.contains("exceeded quota") || message.contains("failed quota");
    if (room.relabelled && security) || (room.stand_in && (security || quota)) {
        // The refusal depends on the namespace, and the pod's real namespace will differ.
        return check.ok(format!("{what}: accepted, subject to its namespace's policy"));
    }
    if room.stand_in {
        let message =
            format!("{what}: tried in namespace \"{STAND_IN}\", since \"{namespace}\" does not exist yet: {message}");
        return check.warn(
            message,
            "make sure that the same policy does not apply to the pod's real namespace, or exempt that namespace",
        );
    }
    let hint = if security {
        format!("kubectl label namespace {namespace} pod-security.kubernetes.io/enforce={level} --overwrite")
    } else if lacks_resources(message) {
        format!("{LIMIT_RANGE}: `kubectl -n {namespace} describe resourcequota,limitrange`")
    } else if quota {
        format!("raise the quota, or ask for less: `kubectl -n {namespace} describe resourcequota`")
    } else if message.contains("LimitRange") || message.contains("usage per Container") {
        format!("change the LimitRange, or the values of the resources: `kubectl -n {namespace} describe limitrange`")
    } else if code == 404 || message.contains("not found") {
        "create the missing object first, or set the value to an existing one".to_owned()
    } else {
        format!(
            "exempt namespace \"{namespace}\" from the policy that rejects the pod, or change the values that the \
             policy complains about"
        )
    };
    check.fail(format!("{what}: namespace \"{namespace}\" rejects the pod: {message}"), hint)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn trial() -> DryRunPod {
        let pod = pod("server", &json!({"metadata": {"labels": {"a": "b"}}, "spec": {"serviceAccountName": "server"}}));
        DryRunPod {
            what: "Deployment farm/server".into(),
            namespace: "farm".into(),
            pod,
            class: PodClass { level: "privileged", ..WORKLOAD },
        }
    }

    #[test]
    fn what_is_not_there_yet_is_left_out() {
        let trial = trial();
        let sent = prepared(&trial, &[("farm".to_owned(), "server".to_owned())].into(), false);
        assert_eq!(sent["spec"].get("serviceAccountName"), None);
        assert_eq!(sent["metadata"], json!({"labels": {"a": "b"}, "generateName": "server-", "namespace": "farm"}));
        assert_eq!(prepared(&trial, &BTreeSet::new(), false)["spec"]["serviceAccountName"], "server");
        assert_eq!(prepared(&trial, &BTreeSet::new(), true)["metadata"]["namespace"], "default");
    }

    #[test]
    fn a_pod_of_a_stateful_set_has_the_volumes_of_its_claims() {
        let mut pod = trial().pod;
        add_claims(&mut pod, &json!({"spec": {"volumeClaimTemplates": [{"metadata": {"name": "data"}}]}}));
        assert_eq!(pod["spec"]["volumes"], json!([{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]));
    }

    #[test]
    fn what_another_namespace_forbids_is_not_held_against_a_pod() {
        let room = |stand_in, relabelled| Room { stand_in, relabelled };
        let security = "pods \"x\" is forbidden: violates PodSecurity \"restricted:latest\": seccompProfile";
        for (message, room, expected) in [
            (security, room(false, false), CheckStatus::Fail),
            (security, room(false, true), CheckStatus::Ok),
            (security, room(true, true), CheckStatus::Ok),
            ("exceeded quota: small", room(true, false), CheckStatus::Ok),
            ("exceeded quota: small", room(false, true), CheckStatus::Fail),
            ("admission webhook \"x\" denied the request", room(true, false), CheckStatus::Warn),
            ("admission webhook \"x\" denied the request", room(false, false), CheckStatus::Fail),
        ] {
            let finding = refused(&trial(), 403, message, room);
            assert_eq!(finding.verdict, expected, "{message} {room:?}");
        }
        let hint = |message| refused(&trial(), 403, message, room(false, false)).hint.unwrap();
        assert!(hint("failed quota: team: must specify limits.cpu for: buildkitd,companion").contains("a LimitRange"));
        assert!(hint("exceeded quota: team, requested: limits.cpu=2").starts_with("raise the quota"));
        let finding = refused(&trial(), 403, security, room(false, false));
        assert!(finding.hint.unwrap().contains("pod-security.kubernetes.io/enforce=privileged"));
    }
}
