//! Where a preview builds: in a fork of the farm, a disposable daemon that writes to no other cache. Pure.
//!
//! The farm takes the account `fork.ACCOUNT` of `NAMESPACE-pr-N` for an untrusted build of that account in `NAMESPACE`,
//! and begins its daemon with a clone of that project's last snapshot. Any other preview begins with an empty cache.

use bko_base::json;
use bko_workload::tenancy;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::EnvVar;
use serde_json::Value;

use crate::api::App;
use crate::{preview, project};

/// On the App of a preview: the id of the project whose cache it may read. Without the account it opens nothing.
pub(crate) const CACHE_OF: &str = "shpyrd.io/cache-of";

fn account(id: &str) -> String {
    format!("fork.{}", project::build_account(id))
}

/// The value of [`CACHE_OF`] and the ServiceAccount for a preview of the repository's own branch. Every such preview
/// gets the account, since it also opens the internet to the preview's build daemon. The farm takes a preview with a
/// shortened name for a fork of a project that does not exist, so that preview begins with an empty cache.
pub(crate) fn of_own_branch(parent: &App, preview: &str) -> (String, Value) {
    let id = project::id(parent);
    let account = tenancy::service_account(project::metadata(preview, &account(&id)));
    (id, json::to_value(&account))
}

/// The Job of a build, which for a preview is an untrusted one.
pub(crate) fn confine(mut job: Job, app: &App) -> Job {
    let is_preview = preview::parent(&app.metadata).is_some();
    let Some(pod) = job.spec.as_mut().and_then(|spec| spec.template.spec.as_mut()).filter(|_| is_preview) else {
        return job;
    };
    if let Some(id) = app.metadata.annotations.as_ref().and_then(|all| all.get(CACHE_OF)) {
        pod.service_account_name = Some(account(id));
    }
    let untrusted = EnvVar { name: "BUILDKIT_OPERATOR_UNTRUSTED".into(), value: Some("true".into()), value_from: None };
    for container in &mut pod.containers {
        container.env.get_or_insert_default().push(untrusted.clone());
    }
    job
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn app(metadata: Value) -> App {
        json::from_value(&json!({"metadata": metadata, "spec": {}})).unwrap()
    }

    /// The account of its pod, and its variables.
    fn confined(metadata: Value) -> (Value, Value) {
        let pod = json!({"serviceAccountName": "build-own", "containers": [{"name": "build"}]});
        let job = json::from_value(&json!({"spec": {"template": {"spec": pod}}})).unwrap();
        let pod = json!(confine(job, &app(metadata)))["spec"]["template"]["spec"].take();
        (pod["serviceAccountName"].clone(), pod["containers"][0]["env"].clone())
    }

    #[test]
    fn a_preview_builds_untrusted_and_with_the_parents_cache_only_if_that_is_lent() {
        let parent = app(json!({"name": "shop", "namespace": "app-shop", "uid": "1"}));
        let (id, account) = of_own_branch(&parent, "shop-pr-7");
        assert_eq!(account["metadata"]["name"], format!("fork.build-{}", project::id(&parent)));
        assert_eq!(account["metadata"]["namespace"], "app-shop-pr-7");
        let (labels, annotations) = (json!({preview::PARENT: "shop"}), json!({CACHE_OF: id}));
        let untrusted = json!([{"name": "BUILDKIT_OPERATOR_UNTRUSTED", "value": "true"}]);
        let lent = confined(json!({"labels": labels, "annotations": annotations}));
        assert_eq!(lent, (account["metadata"]["name"].clone(), untrusted.clone()));
        assert_eq!(confined(json!({"labels": labels})), (json!("build-own"), untrusted));
        assert_eq!(confined(json!({"annotations": annotations})), (json!("build-own"), Value::Null));
    }
}
