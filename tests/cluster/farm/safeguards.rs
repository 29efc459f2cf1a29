//! A cluster that drops a field on which safety rests. A mutating policy does here what an API server before 1.33
//! does by itself.

use std::sync::Arc;

use anyhow::ensure;
use bko_farm_core::api::{BuildProject, Phase};
use bko_testkit::server::{self, KEY, REPO, Server};
use bko_testkit::{Cluster, eventually};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::Pod;
use kube::Api;
use kube::api::{ApiResource, DeleteParams, DynamicObject, GroupVersionKind, Patch, PatchParams, PostParams};
use serde_json::{Value, json};

use crate::farm::lifecycle::reason;
use crate::farm::routes::{POD, farm, phase};

const GROUP: &str = "admissionregistration.k8s.io";
const DRY: PostParams = PostParams { dry_run: true, field_manager: None };

/// Removes `hostUsers` from the pod spec at `path` of a resource in a namespace. Returns the API of the binding.
async fn drop_host_users(
    cluster: &Cluster,
    namespace: &str,
    (group, resource): (&str, &str),
    path: &str,
) -> anyhow::Result<Api<DynamicObject>> {
    let rule = json!({"apiGroups": [group], "apiVersions": ["v1"], "operations": ["CREATE", "UPDATE"],
        "resources": [resource]});
    let removal = format!("[JSONPatch{{op: 'remove', path: '{path}/hostUsers'}}]");
    let policy = json!({
        "matchConstraints": {
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": namespace}},
            "resourceRules": [rule],
        },
        "matchConditions": [{"name": "has", "expression": format!("has(object{}.hostUsers)", path.replace('/', "."))}],
        "failurePolicy": "Fail",
        "reinvocationPolicy": "Never",
        "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": removal}}],
    });
    let stable = cluster.client().list_api_group_resources(&format!("{GROUP}/v1")).await?.resources;
    let version = if stable.iter().any(|known| known.kind == "MutatingAdmissionPolicy") { "v1" } else { "v1beta1" };
    let create = async |kind: &str, spec: Value| {
        let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(GROUP, version, kind));
        let api = Api::<DynamicObject>::all_with(cluster.client(), &resource);
        api.create(&PostParams::default(), &DynamicObject::new(namespace, &resource).data(json!({"spec": spec})))
            .await?;
        anyhow::Ok(api)
    };
    create("MutatingAdmissionPolicy", policy).await?;
    create("MutatingAdmissionPolicyBinding", json!({"policyName": namespace})).await
}

fn pod_spec() -> Value {
    json!({"hostUsers": false, "containers": [{"name": "a", "image": "a"}]})
}

async fn is_refused(server: &Server) -> anyhow::Result<()> {
    let (status, text) = server.post("/route", &json!({"repo": REPO, "arch": "amd64"})).await?;
    let said = "SafeguardDropped: the cluster changes or drops hostUsers: false";
    ensure!(status == 503 && text.to_string().contains(said), "{status} {text}");
    Ok(())
}

fn is_degraded(project: &BuildProject) -> bool {
    reason(project, "Degraded") == "SafeguardDropped" && phase(project) == Some(Phase::Failed)
}

pub(crate) async fn a_daemon_that_would_lose_its_user_namespace_stays_at_zero(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let farm = farm(&cluster, "no-userns").await?;
    let binding = drop_host_users(&cluster, &farm.namespace, ("apps", "statefulsets"), "/spec/template/spec").await?;
    let sets = Api::<StatefulSet>::namespaced(cluster.client(), &farm.namespace);
    let trial = serde_json::from_value(json!({"metadata": {"name": "trial"}, "spec": {
        "selector": {"matchLabels": {"a": "b"}}, "template": {"metadata": {"labels": {"a": "b"}}, "spec": pod_spec()}}}))?;
    eventually("the policy takes effect", async || {
        ensure!(!json!(sets.create(&DRY, &trial).await?.spec).to_string().contains("hostUsers"));
        Ok(())
    })
    .await?;
    let flags = farm.flags(&["--route-wait=1h", "--default-security-profile=userns", "--idle-seconds=1"]);
    let server = Server::start(&cluster, &flags).await?;
    let (projects, name) =
        (Api::<BuildProject>::namespaced(cluster.client(), &farm.namespace), format!("buildkitd-{KEY}"));
    let choose = async |profile: &str| {
        projects.patch(KEY, &PatchParams::default(), &Patch::Merge(json!({"spec": {"securityProfile": profile}}))).await
    };

    is_refused(&server).await?;
    server::until(&cluster, &farm.namespace, KEY, "degraded", is_degraded).await?;
    ensure!(sets.get_opt(&name).await?.is_none(), "a new daemon was made");

    choose("rootless").await?;
    let build = eventually("another profile builds", async || server.route(REPO).await).await?;
    choose("userns").await?;
    server.complete(&build).await?;
    let is_at_zero = |project: &BuildProject| phase(project) == Some(Phase::Idle) || is_degraded(project);
    server::until(&cluster, &farm.namespace, KEY, "at zero", is_at_zero).await?;
    is_refused(&server).await?;
    server::until(&cluster, &farm.namespace, KEY, "degraded at zero", is_degraded).await?;
    ensure!(json!(sets.get(&name).await?.spec)["replicas"] == 0, "a daemon was woken");

    binding.delete(&farm.namespace, &DeleteParams::default()).await?;
    eventually("a mended cluster builds", async || server.route(REPO).await).await?;
    let pod = Api::<Pod>::namespaced(cluster.client(), &farm.namespace).get(POD).await?;
    ensure!(json!(pod.spec)["hostUsers"] == false, "{:?}", pod.spec);
    Ok(())
}

pub(crate) async fn a_pod_that_has_lost_its_user_namespace_gets_no_build(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "weak-pod").await?;
    let binding = drop_host_users(&cluster, &farm.namespace, ("", "pods"), "/spec").await?;
    let pods = Api::<Pod>::namespaced(cluster.client(), &farm.namespace);
    let trial = serde_json::from_value(json!({"metadata": {"name": "trial"}, "spec": pod_spec()}))?;
    eventually("the policy takes effect", async || {
        ensure!(json!(pods.create(&DRY, &trial).await?.spec)["hostUsers"].is_null());
        Ok(())
    })
    .await?;
    let server =
        Server::start(&cluster, &farm.flags(&["--route-wait=1h", "--default-security-profile=userns"])).await?;
    is_refused(&server).await?;
    server::until(&cluster, &farm.namespace, KEY, "degraded", is_degraded).await?;
    binding.delete(&farm.namespace, &DeleteParams::default()).await?;
    Ok(())
}
