//! What an environment adds to its pods: annotations, labels, a choice of nodes, and variables.

pub mod rules;

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{EnvVar, PodSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;

use super::build::{annotate, json};
use crate::api::PackageDeploymentSpec;

/// On a pod template: the keys of `podLabels`. They tell a label that was removed from one that others have set.
const LABELS: &str = "datakit.infoblox.dev/pod-labels";
/// The same for `podAnnotations`.
const ANNOTATIONS: &str = "datakit.infoblox.dev/pod-annotations";

/// The metadata of a pod.
pub fn marked(mut marks: ObjectMeta, spec: &PackageDeploymentSpec) -> ObjectMeta {
    for (list, added) in [(LABELS, &spec.pod_labels), (ANNOTATIONS, &spec.pod_annotations)] {
        if !added.is_empty() {
            annotate(&mut marks, list, &added.keys().map(String::as_str).collect::<Vec<_>>().join(","));
        }
    }
    marks.labels.get_or_insert_default().extend(spec.pod_labels.clone());
    marks.annotations.get_or_insert_default().extend(spec.pod_annotations.clone());
    marks
}

/// The metadata without what [`marked`] has added.
pub fn unmarked(mut marks: ObjectMeta) -> ObjectMeta {
    let lists = [LABELS, ANNOTATIONS].map(|list| marks.annotations.as_mut()?.remove(list));
    for (all, keys) in [&mut marks.labels, &mut marks.annotations].into_iter().zip(lists) {
        if let Some((all, keys)) = all.as_mut().zip(keys) {
            all.retain(|key, _| keys.split(',').all(|added| added != key));
        }
    }
    marks
}

/// The pod with its choice of nodes.
pub fn placed(pod: PodSpec, spec: &PackageDeploymentSpec) -> PodSpec {
    PodSpec {
        node_selector: Some(spec.node_selector.clone()).filter(|selector| !selector.is_empty()),
        tolerations: Some(spec.tolerations.clone()).filter(|tolerations| !tolerations.is_empty()),
        ..pod
    }
}

/// The variables of the package, and then the spec's. One that is replaced keeps its place, for those that refer to it.
pub fn variables(packaged: &[EnvVar], spec: &PackageDeploymentSpec) -> Vec<EnvVar> {
    let own: BTreeMap<_, _> = spec.env.iter().map(|variable| (&variable.name, variable)).collect();
    let replaced = packaged.iter().map(|variable| own.get(&variable.name).copied().unwrap_or(variable));
    let added = spec.env.iter().filter(|own| packaged.iter().all(|variable| variable.name != own.name));
    replaced.chain(added).cloned().collect()
}

/// The fields that are set, by their names.
pub fn fields(spec: &PackageDeploymentSpec) -> Vec<(&'static str, Value)> {
    let all = [
        ("podAnnotations", spec.pod_annotations.is_empty(), json(&spec.pod_annotations)),
        ("podLabels", spec.pod_labels.is_empty(), json(&spec.pod_labels)),
        ("nodeSelector", spec.node_selector.is_empty(), json(&spec.node_selector)),
        ("tolerations", spec.tolerations.is_empty(), json(&spec.tolerations)),
        ("env", spec.env.is_empty(), json(&spec.env)),
    ];
    all.into_iter().filter(|(_, is_empty, _)| !is_empty).map(|(name, _, value)| (name, value)).collect()
}
