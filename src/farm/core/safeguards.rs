//! The fields of a daemon's pod on which safety rests, and whether the cluster has kept them.
//!
//! In: a pod as it was sent, and as it came back. Out: what was lost. No IO.
//!
//! An API server silently drops a field whose feature gate is off. Without `hostUsers`, a privileged container is root
//! on the node. The template notes its safeguards in an annotation, so that a pod can be judged whatever its project
//! asks for by now.

use k8s_openapi::api::core::v1::{PodSpec, PodTemplateSpec};
use serde_json::{Map, Value, json};

use crate::api::{BuildProject, SecurityProfile};
use crate::cached::CachedPod;
use crate::status::DEGRADED;

/// Annotation of the pod with its safeguards as they were sent, in JSON.
pub(crate) const ANNOTATION: &str = "buildkit-operator.socialgouv.github.io/safeguards";

/// The reason of conditions and Events.
pub const DROPPED: &str = "SafeguardDropped";

const HOST_USERS: &str = "hostUsers";

/// The safeguards that a template has.
fn of(spec: &PodSpec) -> Map<String, Value> {
    let user = spec.security_context.as_ref().and_then(|context| context.run_as_user);
    by_name(spec.automount_service_account_token, spec.host_users, spec.runtime_class_name.as_deref(), user)
}

/// Those of these fields that confine a pod.
fn by_name(
    mounts_token: Option<bool>,
    host_users: Option<bool>,
    runtime_class: Option<&str>,
    user: Option<i64>,
) -> Map<String, Value> {
    let all = [
        ("automountServiceAccountToken", json!(mounts_token.filter(|mounts| !mounts))),
        (HOST_USERS, json!(host_users.filter(|shares| !shares))),
        ("runtimeClassName", json!(runtime_class)),
        ("securityContext.runAsUser", json!(user.filter(|user| *user != 0))),
    ];
    all.into_iter().filter(|(_, value)| !value.is_null()).map(|(name, value)| (name.to_owned(), value)).collect()
}

/// Notes a template's safeguards on it.
pub fn note(template: &mut PodTemplateSpec) {
    let sent = Value::Object(template.spec.as_ref().map(of).unwrap_or_default()).to_string();
    template.metadata.get_or_insert_default().annotations.get_or_insert_default().insert(ANNOTATION.to_owned(), sent);
}

/// Whether one field is all that stands between a privileged container and the node. Such a pod must never exist
/// without it, so its template is tried first.
pub fn hang_on_one_field(template: &PodTemplateSpec) -> bool {
    template.spec.as_ref().is_some_and(|spec| spec.host_users == Some(false) || spec.runtime_class_name.is_some())
}

/// What `got` lacks of the safeguards noted on `sent`, and what to do about it.
pub fn lost_by_template(sent: &PodTemplateSpec, got: &PodTemplateSpec) -> Option<String> {
    let noted = sent.metadata.as_ref()?.annotations.as_ref()?.get(ANNOTATION)?;
    lost(&serde_json::from_str(noted).ok()?, &of(got.spec.as_ref()?))
}

/// The same for a pod. One without the annotation is judged by its project's profile.
pub(crate) fn lost_by_pod(pod: &CachedPod, profile: SecurityProfile) -> Option<String> {
    let spec = &pod.spec;
    let (runtime_class, user) = (spec.runtime_class_name.as_deref(), spec.security_context.run_as_user);
    let noted = pod.metadata.annotations.safeguards.as_ref().and_then(|noted| serde_json::from_str(noted).ok());
    let needs_namespace = profile == SecurityProfile::Userns && user == Some(0) && runtime_class.is_none();
    let sent = noted.or_else(|| needs_namespace.then(|| Map::from_iter([(HOST_USERS.to_owned(), json!(false))])))?;
    lost(&sent, &by_name(spec.automount_service_account_token, spec.host_users, runtime_class, user))
}

fn lost(sent: &Map<String, Value>, got: &Map<String, Value>) -> Option<String> {
    let (name, value) = sent.iter().find(|(name, value)| got.get(*name) != Some(value))?;
    let advice = if name == HOST_USERS {
        "securityProfile userns needs Kubernetes 1.33, or the feature gate UserNamespacesSupport, and no admission \
         policy may change the field; or choose another profile"
    } else {
        "exempt the namespace from the admission policy or webhook that changes the field"
    };
    Some(format!(
        "the cluster changes or drops {name}: {value} in the daemon's pod, so the daemon is not safe to run: {advice}"
    ))
}

/// Why the controller holds this project's daemon at zero, if it does.
pub fn held(project: &BuildProject) -> Option<&str> {
    let status = project.status.as_ref().filter(|status| status.replicas == 0)?;
    let degraded = status.conditions.iter().find(|c| c.type_ == DEGRADED && c.reason == DROPPED)?;
    (degraded.observed_generation == project.metadata.generation).then_some(degraded.message.as_str())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn safe() -> Value {
        json!({"containers": [], "hostUsers": false, "runtimeClassName": "kata",
            "automountServiceAccountToken": false, "securityContext": {"runAsUser": 1000}})
    }

    fn pod(metadata: Value, mut spec: Value) -> CachedPod {
        spec.as_object_mut().unwrap().retain(|_, value| !value.is_null());
        bko_base::json::from_value(&json!({"metadata": metadata, "spec": spec})).unwrap()
    }

    #[test]
    fn every_safeguard_that_is_dropped_or_changed_is_named() {
        let mut sent = PodTemplateSpec { metadata: None, spec: bko_base::json::from_value(&safe()).unwrap() };
        note(&mut sent);
        assert_eq!(lost_by_template(&sent, &sent), None);
        for (field, changed) in [
            ("hostUsers", json!(true)),
            ("runtimeClassName", json!("runc")),
            ("automountServiceAccountToken", json!(true)),
            ("securityContext", json!({"runAsUser": 0})),
        ] {
            for value in [changed, Value::Null] {
                let mut spec = safe();
                spec[field] = value;
                let got = pod(json!(sent.metadata), spec);
                let said = lost_by_pod(&got, SecurityProfile::Rootless).expect(field);
                assert!(said.contains(&format!("changes or drops {field}")), "{said}");
            }
        }
    }

    #[test]
    fn a_pod_without_the_annotation_is_judged_by_its_profile() {
        for (profile, user, host_users, is_lost) in [
            (SecurityProfile::Userns, 0, None, true),
            (SecurityProfile::Userns, 0, Some(false), false),
            (SecurityProfile::Userns, 1000, None, false),
            (SecurityProfile::Privileged, 0, None, false),
        ] {
            let spec = json!({"containers": [], "hostUsers": host_users, "securityContext": {"runAsUser": user}});
            let said = lost_by_pod(&pod(json!({}), spec), profile);
            assert_eq!(said.is_some(), is_lost, "{profile:?} {user} {host_users:?}");
        }
    }
}
