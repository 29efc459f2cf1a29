//! What Kubernetes 1.30 refuses in those fields, and the keys that are taken. No message quotes a variable's value.

use std::collections::BTreeSet;

use bko_base::dns;
use k8s_openapi::api::core::v1::{EnvVar, EnvVarSource, ResourceFieldSelector, Toleration};

use crate::api::{GROUP, PackageDeploymentSpec, label};
use crate::label_syntax::{KEY, VALUE, is_annotation_key, is_key, is_plain, is_value};
use crate::reconcile::settings::CONTAINER;
use crate::reconcile::validate::SpecFault;

const APP_ARMOR: &str = "container.apparmor.security.beta.kubernetes.io";
/// Kubernetes allows an object 256 KiB, and a Deployment keeps its last good template in an annotation.
const ANNOTATION_KIB: usize = 64;
/// Ours, and those by which Kubernetes' controllers find their pods.
const TAKEN_LABELS: [&str; 6] =
    [label::NAME, label::VERSION, label::MANAGED_BY, "controller-uid", "job-name", "pod-template-hash"];
const FIELD_PATHS: [&str; 9] = [
    "metadata.name",
    "metadata.namespace",
    "metadata.uid",
    "spec.nodeName",
    "spec.serviceAccountName",
    "status.hostIP",
    "status.hostIPs",
    "status.podIP",
    "status.podIPs",
];

/// Each message begins with its field.
pub fn faults(spec: &PackageDeploymentSpec) -> Vec<String> {
    spec_faults(spec).into_iter().map(SpecFault::in_object).collect()
}

pub(crate) fn spec_faults(spec: &PackageDeploymentSpec) -> Vec<SpecFault> {
    let mut faults = Vec::new();
    for (field, labels) in [("podLabels", &spec.pod_labels), ("nodeSelector", &spec.node_selector)] {
        for (key, value) in labels {
            let is_taken =
                TAKEN_LABELS.contains(&key.as_str()) || is_below(key, GROUP) || is_below(key, "batch.kubernetes.io");
            if !is_key(key) {
                faults.push(SpecFault::at(field, &format!("key {key:?}: {KEY}")));
            } else if is_taken && field == "podLabels" {
                faults.push(SpecFault::at(field, &format!("a controller sets the label {key:?}; choose another key")));
            } else if !is_value(value) {
                faults.push(SpecFault::at(field, &format!("value {value:?} of {key:?}: {VALUE}")));
            }
        }
    }
    for (key, value) in &spec.pod_annotations {
        faults.extend(annotation(key, value).map(|fault| SpecFault::at("podAnnotations", &fault)));
    }
    if spec.pod_annotations.iter().map(|(key, value)| key.len() + value.len()).sum::<usize>() > ANNOTATION_KIB * 1024 {
        faults.push(SpecFault::at("podAnnotations", &format!("may have {ANNOTATION_KIB} KiB at most")));
    }
    for (entry, number) in spec.tolerations.iter().zip(1..) {
        faults.extend(toleration(entry).map(|fault| SpecFault::at("tolerations", &format!("entry {number}: {fault}"))));
    }
    let mut names = BTreeSet::new();
    for entry in &spec.env {
        let fault =
            if names.insert(&entry.name) { variable(entry) } else { Some("the variable is set twice".to_owned()) };
        faults.extend(fault.map(|fault| SpecFault::at("env", &format!("variable {:?}: {fault}", entry.name))));
    }
    faults
}

fn annotation(key: &str, value: &str) -> Option<String> {
    let is_profile = ["", "runtime/default", "unconfined"].contains(&value) || value.starts_with("localhost/");
    Some(match key.split_once('/').unwrap_or_default() {
        _ if !is_annotation_key(key) => format!("key {key:?}: {KEY}"),
        (GROUP, _) | ("kubernetes.io", "config.mirror") => {
            format!("a controller sets the annotation {key:?}; choose another key")
        }
        ("controller.kubernetes.io", "pod-deletion-cost") if !is_int32(value) => {
            format!("value {value:?} of {key:?}: expected a 32-bit integer")
        }
        (APP_ARMOR, name) if name != CONTAINER => format!("key {key:?}: the container is called {CONTAINER:?}"),
        (APP_ARMOR, _) if !is_profile => {
            format!("value {value:?} of {key:?}: expected runtime/default, unconfined or localhost/NAME")
        }
        ("seccomp.security.alpha.kubernetes.io", "pod")
        | ("container.seccomp.security.alpha.kubernetes.io", _)
        | ("scheduler.alpha.kubernetes.io", "tolerations") => {
            format!("key {key:?}: Kubernetes validates this annotation, but no longer applies it; remove it")
        }
        _ => return None,
    })
}

fn toleration(toleration: &Toleration) -> Option<String> {
    let Toleration { key, operator, value, effect, toleration_seconds } = toleration;
    let [key, operator, value, effect] = [key, operator, value, effect].map(|text| text.as_deref().unwrap_or_default());
    Some(match operator {
        _ if !key.is_empty() && !is_key(key) => format!("key {key:?}: {KEY}"),
        "" | "Equal" if key.is_empty() => "expected a key, or the operator Exists for all taints".to_owned(),
        "" | "Equal" if !is_value(value) => format!("value {value:?}: {VALUE}"),
        "Exists" if !value.is_empty() => "the operator Exists takes no value".to_owned(),
        _ if !["", "Equal", "Exists"].contains(&operator) => format!("operator {operator:?}: expected Equal or Exists"),
        _ if !["", "NoSchedule", "PreferNoSchedule", "NoExecute"].contains(&effect) => {
            format!("effect {effect:?}: expected NoSchedule, PreferNoSchedule or NoExecute")
        }
        _ if toleration_seconds.is_some() && effect != "NoExecute" => {
            "tolerationSeconds needs the effect NoExecute".to_owned()
        }
        _ => return None,
    })
}

fn variable(EnvVar { name, value, value_from }: &EnvVar) -> Option<String> {
    let fault = match value_from {
        _ if !is_data_key(name) || name.starts_with(|c: char| c.is_ascii_digit()) => {
            "expected a name of letters, digits, \"_\", \"-\" and \".\" that does not begin with a digit"
        }
        _ if name.starts_with("DK_STORE_") => "the controller sets the variables DK_STORE_*",
        Some(_) if value.as_ref().is_some_and(|value| !value.is_empty()) => "expected value or valueFrom, not both",
        Some(from) => return source(from),
        None => return None,
    };
    Some(fault.to_owned())
}

fn source(from: &EnvVarSource) -> Option<String> {
    let entry = |field: &str, name: &str, key: &str| {
        let is_valid = dns::is_name(name) && is_data_key(key);
        (!is_valid).then(|| {
            format!("{field} needs the name of an object, and a key of letters, digits, \"_\", \"-\" and \".\"")
        })
    };
    match (
        &from.secret_key_ref,
        &from.config_map_key_ref,
        &from.field_ref,
        &from.resource_field_ref,
        &from.file_key_ref,
    ) {
        (Some(secret), None, None, None, None) => entry("secretKeyRef", &secret.name, &secret.key),
        (None, Some(map), None, None, None) => entry("configMapKeyRef", &map.name, &map.key),
        (None, None, Some(field), None, None) => {
            let path = field.field_path.as_str();
            let key = |map: &str| path.strip_prefix(map)?.strip_prefix("['")?.strip_suffix("']");
            let is_known = FIELD_PATHS.contains(&path)
                || key("metadata.labels").is_some_and(is_key)
                || key("metadata.annotations").is_some_and(is_annotation_key);
            let is_valid = is_known && matches!(field.api_version.as_deref(), None | Some("" | "v1"));
            let paths = FIELD_PATHS.join(", ");
            (!is_valid).then(|| {
                format!(
                    "fieldRef: expected a fieldPath of v1: {paths}, metadata.labels['KEY'] or \
                         metadata.annotations['KEY']"
                )
            })
        }
        (None, None, None, Some(selector), None) => resource(selector),
        _ => Some(
            "valueFrom needs exactly one of secretKeyRef, configMapKeyRef, fieldRef and resourceFieldRef".to_owned(),
        ),
    }
}

fn resource(selector: &ResourceFieldSelector) -> Option<String> {
    let divisors: &[&str] = match selector.resource.split_once('.') {
        Some(("limits" | "requests", "cpu")) => &["1m", "1"],
        Some(("limits" | "requests", "memory" | "ephemeral-storage")) => {
            &["1", "1k", "1M", "1G", "1T", "1P", "1E", "1Ki", "1Mi", "1Gi", "1Ti", "1Pi", "1Ei"]
        }
        _ => {
            return Some(
                "resourceFieldRef: expected limits. or requests. with cpu, memory or ephemeral-storage".to_owned(),
            );
        }
    };
    let odd = selector.divisor.as_ref().filter(|divisor| divisor.0 != "0" && !divisors.contains(&divisor.0.as_str()));
    odd.map(|odd| format!("resourceFieldRef: divisor {:?}: expected one of {}", odd.0, divisors.join(", ")))
}

fn is_below(key: &str, domain: &str) -> bool {
    key.split_once('/').is_some_and(|(prefix, _)| prefix == domain)
}

fn is_data_key(text: &str) -> bool {
    (1..=253).contains(&text.len()) && is_plain(text) && text != "." && !text.starts_with("..")
}

fn is_int32(text: &str) -> bool {
    text.parse::<i32>().is_ok_and(|number| number.to_string() == text)
}
