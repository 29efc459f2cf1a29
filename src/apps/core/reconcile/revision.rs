//! Which pods belong to a pod template.
//!
//! The template of a process that runs the app's image has the number of its release. That of a process with its own
//! image outlasts releases, so it has a hash of itself instead.

use bko_base::json;
use k8s_openapi::api::core::v1::{Pod, PodTemplateSpec};
use serde_json::Value;

use super::context::{Pass, Step, hash, label};
use crate::api::label;

/// Labels a template with its hash, and returns that. It must not have the platform's init containers yet, because
/// their image changes with each upgrade.
pub(super) fn stamp(template: &mut PodTemplateSpec) -> String {
    let own = hash(&json::to_value(&*template));
    let labels = template.metadata.get_or_insert_default().labels.get_or_insert_default();
    labels.insert(label::TEMPLATE.into(), own.clone());
    own
}

/// The hash of a template, or else the number of its release.
pub(super) fn of_template(template: &PodTemplateSpec) -> Option<&str> {
    let metadata = template.metadata.as_ref()?;
    label(metadata, label::TEMPLATE).or(label(metadata, label::RELEASE))
}

/// The same for the template of a Deployment.
pub(super) fn of(deployment: &Value) -> Option<&str> {
    let labels = &deployment["spec"]["template"]["metadata"]["labels"];
    labels[label::TEMPLATE].as_str().or(labels[label::RELEASE].as_str())
}

/// The pods of a process type and a revision that are not terminating.
pub(super) fn instances<'a>(pass: &Pass<'a>, process: &str, revision: Option<&str>) -> Step<Vec<&'a Pod>> {
    let is_instance = |pod: &&Pod| {
        label(&pod.metadata, label::PROCESS) == Some(process)
            && label(&pod.metadata, label::TEMPLATE).or(label(&pod.metadata, label::RELEASE)) == revision
            && pod.metadata.deletion_timestamp.is_none()
    };
    Ok(pass.pods()?.iter().filter(is_instance).collect())
}
