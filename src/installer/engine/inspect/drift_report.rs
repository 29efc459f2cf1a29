//! The drift that is worth a notification: what `cluster init --force-conflicts` would repair.
//!
//! In: the namespace of the record. Out: names of objects and fields. IO: reads the record, and then each of its objects
//! but the Secrets, one at a time. The objects are the recorded ones, so this executable's version does not matter.

use bko_base::object::Object;
use bko_base::printable;
use bko_core::drift::{DriftedObject, MAX_FIELDS, MAX_OBJECTS};
use bko_core::plan::{self, FieldPolicy, Progress, Record};
use serde_json::Value;

use super::{drift, rendering, unread};
use crate::cli::exit::Failure;
use crate::cli::platform::Platform;
use crate::cluster::{Cluster, RequestError, exported, record};

const LONGEST_FIELD: usize = 150;

/// The objects of the last revision that were changed or deleted. An export has none, since the tool that applies it
/// may patch it. `None` while a run is under way, and after one that has failed.
///
/// # Errors
/// When the record cannot be read, or the API server does not answer.
pub async fn drift_report(
    cluster: &Cluster,
    platform: &'static Platform,
    namespace: &str,
) -> Result<Option<Vec<DriftedObject>>, Failure> {
    let Some(record) = record::load(cluster, namespace).await.map_err(unread)? else { return Ok(Some(Vec::new())) };
    if exported::newer_recipe(cluster, namespace).await.map_err(unread)?.is_some() {
        return Ok(Some(Vec::new()));
    }
    if record.run.state != Progress::Installed {
        return Ok(None);
    }
    let suspects = suspects(cluster, namespace, &record).await?;
    if suspects.is_empty() {
        return Ok(Some(Vec::new()));
    }
    // A run records its intent before its first change, so one that began meanwhile shows here.
    if record::load(cluster, namespace).await.map_err(unread)?.is_none_or(|latest| latest.run != record.run) {
        return Ok(None);
    }
    // The record lacks the components' policies for conflicts. Rendering is costly, so it waits for a suspect.
    let rendered = rendering(cluster, platform, namespace, &record).await?;
    let confirmed = suspects.iter().filter_map(|(object, live)| {
        let policy = rendered.as_ref().and_then(|rendered| rendered.policies.get(&object.component));
        judge(object, live.as_ref(), policy.map(|policy| policy.conflicts.as_slice()).unwrap_or_default())
    });
    Ok(Some(confirmed.take(MAX_OBJECTS).collect()))
}

/// The recorded objects that have drifted unless their component's policy says otherwise, each with its live object.
async fn suspects(
    cluster: &Cluster,
    namespace: &str,
    record: &Record,
) -> Result<Vec<(Object, Option<Value>)>, Failure> {
    let mut suspects = Vec::new();
    let Some(last) = record.history.last().filter(|last| !last.objects.is_empty()) else { return Ok(suspects) };
    for object in record::objects(cluster, namespace, last).await.map_err(unread)? {
        if plan::is_secret(&object.body) {
            continue;
        }
        let live = match cluster.get(&object.id).await {
            Err(RequestError::Forbidden { .. }) => continue,
            Err(RequestError::NotServed { .. }) => None,
            live => live?,
        };
        if judge(&object, live.as_ref(), &[]).is_some() {
            suspects.push((object, live));
        }
    }
    Ok(suspects)
}

fn judge(object: &Object, live: Option<&Value>, policies: &[FieldPolicy]) -> Option<DriftedObject> {
    let drifted = |fields| DriftedObject { object: object.id.to_string(), fields };
    let Some(live) = live else {
        let is_deleted_when_done = object.body["spec"]["ttlSecondsAfterFinished"].is_number();
        return (!is_deleted_when_done).then(|| drifted(Vec::new()));
    };
    // A GitOps tool keeps this object, and the installer would refuse it.
    if plan::tracker(&object.id, live).is_some() {
        return None;
    }
    let changes = drift::changes(object, live).into_iter().filter(|it| !plan::is_left_as_is(live, &it.path, policies));
    let fields = Vec::from_iter(changes.take(MAX_FIELDS).map(|change| printable::line(&change.path, LONGEST_FIELD)));
    (!fields.is_empty()).then(|| drifted(fields))
}

#[cfg(test)]
mod tests {
    use bko_base::names::INSTALLER_MANAGER;
    use bko_base::object::{ObjectId, Runlevel};
    use serde_json::json;

    use super::*;

    const IMAGE: &str = ".spec.template.spec.containers[server].image";

    fn deployment(replicas: u32, image: &str) -> Value {
        let pod = json!({"spec": {"containers": [{"name": "server", "image": image}]}});
        let metadata = json!({"name": "a", "namespace": "n"});
        let spec = json!({"replicas": replicas, "template": pod});
        json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec})
    }

    fn object(body: Value) -> Object {
        let id = ObjectId::of(&body).unwrap();
        Object { id, component: "server".into(), runlevel: Runlevel::Rc3, body: body.into(), source: String::new() }
    }

    /// The reported fields of a live Deployment that was installed with two replicas of `i:1`.
    fn reported(mut live: Value, manager: Value, policies: &[FieldPolicy]) -> Vec<String> {
        live["metadata"]["managedFields"] = Value::Array(vec![manager]);
        judge(&object(deployment(2, "i:1")), Some(&live), policies).map(|it| it.fields).unwrap_or_default()
    }

    #[test]
    fn replicas_count_unless_they_are_left_to_an_autoscaler_or_by_a_policy() {
        let editor = json!({"manager": "kubectl-edit", "operation": "Update"});
        assert_eq!(reported(deployment(5, "i:1"), editor.clone(), &[]), [".spec.replicas"]);
        let autoscaler = json!({"manager": "kube-controller-manager", "operation": "Update", "subresource": "scale"});
        assert_eq!(reported(deployment(5, "i:2"), autoscaler, &[]), [IMAGE]);
        let policy = FieldPolicy { kind: "Deployment".into(), field: ".spec".into(), policy: plan::Policy::Yield };
        assert!(reported(deployment(5, "i:1"), editor, &[policy]).is_empty());
    }

    #[test]
    fn a_value_that_admission_has_rewritten_in_our_own_apply_is_no_drift() {
        let ours = |container: Value| {
            let pod = json!({"f:spec": {"f:containers": {r#"k:{"name":"server"}"#: container}}});
            json!({"manager": INSTALLER_MANAGER, "operation": "Apply", "fieldsV1": {"f:spec": {"f:template": pod}}})
        };
        let live = deployment(2, "mirror/i:1");
        assert!(reported(live.clone(), ours(json!({".": {}, "f:name": {}, "f:image": {}})), &[]).is_empty());
        assert_eq!(reported(live, ours(json!({".": {}, "f:name": {}})), &[]), [IMAGE]);
    }

    #[test]
    fn an_object_that_gitops_keeps_is_no_drift() {
        let mut live = deployment(2, "i:2");
        live["metadata"]["labels"] = json!({"argocd.argoproj.io/instance": "platform"});
        assert!(reported(live, json!({"manager": "argocd-controller"}), &[]).is_empty());
    }

    #[test]
    fn a_deleted_object_counts_unless_it_is_a_job_with_a_time_to_live() {
        let deleted = DriftedObject { object: "Deployment n/a".into(), fields: Vec::new() };
        assert_eq!(judge(&object(deployment(2, "i:1")), None, &[]), Some(deleted));
        let spec = json!({"ttlSecondsAfterFinished": 60});
        let job = json!({"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "a"}, "spec": spec});
        assert_eq!(judge(&object(job), None, &[]), None);
    }
}
