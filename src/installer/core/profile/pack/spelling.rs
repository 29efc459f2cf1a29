//! Finds misspelt kinds. An export meets no API server, and a Secret that is not recognised would have its data
//! stored and exported. Pure.

use bko_base::object::ObjectId;
use bko_base::value::did_you_mean;

/// The API groups without a dot, and their kinds. No CRD can add to them.
#[rustfmt::skip]
const CLOSED_GROUPS: &[(&str, &[&str])] = &[
    ("", &[
        "ConfigMap", "Endpoints", "Event", "LimitRange", "Namespace", "Node", "PersistentVolume",
        "PersistentVolumeClaim", "Pod", "PodTemplate", "ReplicationController", "ResourceQuota", "Secret", "Service",
        "ServiceAccount",
    ]),
    ("apps", &["ControllerRevision", "DaemonSet", "Deployment", "ReplicaSet", "StatefulSet"]),
    ("autoscaling", &["HorizontalPodAutoscaler"]),
    ("batch", &["CronJob", "Job"]),
    ("policy", &["PodDisruptionBudget"]),
];

/// Refuses a kind that no cluster can have.
pub(super) fn check_kind(id: &ObjectId) -> Result<(), String> {
    let (group, kind) = (id.group.as_str(), id.kind.as_str());
    if group.contains('.') {
        let is_well_formed = kind.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '-');
        return if is_well_formed {
            Ok(())
        } else {
            Err(format!("the kind {kind:?} must be ASCII letters and digits"))
        };
    }
    let kinds = CLOSED_GROUPS.iter().find(|(name, _)| *name == group).map_or(&[][..], |(_, kinds)| *kinds);
    if kinds.contains(&kind) {
        return Ok(());
    }
    let mut advice = did_you_mean(kind, kinds.iter().copied());
    if advice.is_empty() {
        advice = "; correct its kind or apiVersion".to_owned();
    }
    Err(format!("Kubernetes has no kind {kind:?} in {}{advice}", id.api_version()))
}
