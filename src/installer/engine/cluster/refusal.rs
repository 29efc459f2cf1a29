//! Classifies refusals of the API server, and says which are transient. Pure.

use std::time::Duration;

use bko_base::object::ObjectId;
use bko_core::plan::{Cause, FieldConflict};
use kube::core::{ApiResource, Status};

use super::RequestError;
use super::request::Target;

/// Too many requests, an unavailable server, or a quota that is not computed yet: the same request
/// may succeed in a moment. Any other refusal is final, as is a 500 that complains about the
/// object.
pub(super) fn may_pass(status: &Status) -> bool {
    let raced = status.code == 409 && status.reason == "AlreadyExists";
    let uncounted = status.code == 403 && status.message.contains("status unknown for quota");
    let overtaxed = matches!(status.code, 429 | 502 | 503 | 504);
    overtaxed || (status.code == 500 && malformed(&status.message).is_none()) || raced || uncounted
}

/// Extracts the API server's message about an object that does not fit its schema. The server finds
/// this out too late to call it a bad request, and answers 500. Our error already names the object,
/// so the prefix is dropped: `failed to create typed patch object (ns/x; apps/v1, Kind=Deployment):
/// .spec.y: field not declared in schema`
fn malformed(message: &str) -> Option<&str> {
    let begins = ["failed to create typed ", "failed to convert new object "];
    let rest = begins.into_iter().find_map(|begin| Some(message.split_once(begin)?.1))?;
    Some(rest.split_once("): ").map_or(message, |(_, rest)| rest))
}

pub(super) fn retry_after(status: &Status) -> Option<Duration> {
    let seconds = status.details.as_ref()?.retry_after_seconds;
    (seconds > 0).then(|| Duration::from_secs(seconds.into()))
}

pub(super) fn is_connection(error: &kube::Error) -> bool {
    matches!(error, kube::Error::HyperError(_) | kube::Error::Service(_) | kube::Error::ReadEvents(_))
}

/// Turns a refusal into an error that says what to do about it.
pub(super) fn refusal(target: &Target<'_>, status: &Status) -> RequestError {
    let conflicts = conflicts(status);
    if !conflicts.is_empty() {
        return RequestError::Conflict { object: Box::new(target.object.clone()), conflicts };
    }
    if status.code == 403
        && let Some((user, verb)) = lacking(&status.message)
    {
        return RequestError::Forbidden { user, permission: permission(target, verb) };
    }
    other_refusal(target.object, status)
}

pub(super) fn other_refusal(object: &ObjectId, status: &Status) -> RequestError {
    let object = Box::new(object.clone());
    match malformed(&status.message) {
        Some(why) => RequestError::Malformed { object, why: why.to_owned() },
        None => {
            let details = status.details.iter().flat_map(|details| &details.causes);
            let causes = details.map(|cause| Cause {
                reason: cause.reason.clone(),
                field: cause.field.clone(),
                message: cause.message.clone(),
            });
            RequestError::Refused {
                object,
                message: status.message.clone(),
                code: status.code,
                causes: causes.collect(),
            }
        }
    }
}

fn permission(target: &Target<'_>, verb: &str) -> String {
    let ApiResource { plural, group, .. } = target.resource;
    let resource = if group.is_empty() { plural.clone() } else { format!("{plural}.{group}") };
    match &target.object.namespace {
        Some(namespace) => format!("{verb} {resource} in namespace \"{namespace}\""),
        None => format!("{verb} {resource} in the whole cluster"),
    }
}

/// Parses the user and the missing verb from
/// `… is forbidden: User "x" cannot patch resource "y" in API group …`. `None` if an admission
/// plugin refused, which also answers 403.
pub(super) fn lacking(message: &str) -> Option<(String, &str)> {
    let (_, rest) = message.split_once("User \"")?;
    let (user, rest) = rest.split_once("\" cannot ")?;
    let (verb, _) = rest.split_once(" resource")?;
    Some((format!("user \"{user}\""), verb))
}

fn conflicts(status: &Status) -> Vec<FieldConflict> {
    let causes = status.details.iter().flat_map(|details| &details.causes);
    causes
        .filter(|cause| cause.reason == "FieldManagerConflict")
        .map(|cause| FieldConflict {
            manager: cause.message.split('"').nth(1).unwrap_or(&cause.message).to_owned(),
            field: cause.field.clone(),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use kube::core::GroupVersionKind;

    use super::*;

    fn status(json: &str) -> Status {
        serde_json::from_str(json).unwrap()
    }

    fn refused(verb: &'static str, json: &str) -> RequestError {
        let object = ObjectId::new("apps", "v1", "Deployment", Some("farm"), "server");
        let gvk = GroupVersionKind::gvk("apps", "v1", "Deployment");
        let resource = ApiResource::from_gvk_with_plural(&gvk, "deployments");
        refusal(&Target { verb, object: &object, resource: &resource }, &status(json))
    }

    #[test]
    fn a_lacking_permission_names_verb_resource_and_namespace() {
        let error = refused(
            "apply",
            r#"{"code":403,"reason":"Forbidden","message":"deployments.apps \"server\" is forbidden: User \"eve\" cannot patch resource \"deployments\" in API group \"apps\" in the namespace \"farm\""}"#,
        );
        assert_eq!(error.to_string(), "forbidden: user \"eve\" may not patch deployments.apps in namespace \"farm\"");
    }

    #[test]
    fn an_admission_denial_is_no_lacking_permission() {
        let error = refused("apply", r#"{"code":403,"reason":"Forbidden","message":"exceeded quota: small"}"#);
        assert!(matches!(error, RequestError::Refused { code: 403, .. }));
    }

    #[test]
    fn a_conflict_names_every_manager_and_field() {
        let error = refused(
            "apply",
            r#"{"code":409,"reason":"Conflict","message":"Apply failed","details":{"causes":[
                {"reason":"FieldManagerConflict","message":"conflict with \"kubectl-edit\" using apps/v1","field":".spec.replicas"},
                {"reason":"FieldManagerConflict","message":"conflict with \"helm\" with subresource \"scale\"","field":".spec.paused"}]}}"#,
        );
        assert_eq!(
            error.to_string(),
            "Deployment farm/server: fields belong to other managers: .spec.replicas of \"kubectl-edit\", .spec.paused of \"helm\""
        );
    }

    #[test]
    fn an_object_that_does_not_fit_the_schema_is_named_with_its_field() {
        let error = refused(
            "check",
            r#"{"code":500,"message":"failed to create typed patch object (farm/server; apps/v1, Kind=Deployment): .spec.frobnicate: field not declared in schema"}"#,
        );
        assert_eq!(
            error.to_string(),
            "Deployment farm/server does not fit the API server's schema: .spec.frobnicate: field not declared in schema"
        );
    }

    #[test]
    fn only_what_can_pass_is_tried_again() {
        for (json, expected) in [
            (r#"{"code":429}"#, true),
            (r#"{"code":500}"#, true),
            (r#"{"code":500,"message":"etcdserver: leader changed"}"#, true),
            (
                r#"{"code":500,"message":"failed to create typed patch object (a/b; v1, Kind=Pod): .x: field not declared in schema"}"#,
                false,
            ),
            (r#"{"code":501}"#, false),
            (r#"{"code":502}"#, true),
            (r#"{"code":503}"#, true),
            (r#"{"code":504}"#, true),
            (r#"{"code":409,"reason":"AlreadyExists"}"#, true),
            (r#"{"code":409,"reason":"Conflict"}"#, false),
            (r#"{"code":403,"message":"exceeded quota: small"}"#, false),
            (r#"{"code":403,"message":"status unknown for quota: small, resources: pods"}"#, true),
            (
                r#"{"code":500,"message":"failed to convert new object (/x; v1, Kind=Secret) to proper version: illegal base64 data"}"#,
                false,
            ),
            (r#"{"code":422}"#, false),
            (r#"{"code":404}"#, false),
        ] {
            assert_eq!(may_pass(&status(json)), expected, "{json}");
        }
    }
}
