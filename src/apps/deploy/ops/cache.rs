//! An app's daemon and cache, which lie in the farm's namespace and are named after the app's id. Shell.

use std::collections::BTreeMap;

use bko_apps_core::api::{App, label};
use bko_apps_core::project;
use bko_base::names::INSTALLER_MANAGER;
use bko_workload::parts;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{ConfigMap, PersistentVolumeClaim, Pod};
use kube::api::{ApiResource, DeleteParams, DynamicObject, GroupVersionKind, ListParams, Patch, PatchParams};
use kube::{Api, Client, ResourceExt as _};

use crate::ops::context::{Context, Outcome, ask, unless};
use crate::ops::version;

/// The ConfigMap in which the id of a destroyed app waits for the next App of its namespace.
const KEPT: &str = "bko-app-id";
const FARM_GROUP: &str = "buildkit-operator.socialgouv.github.io";

/// The `spec.id` of the App that this namespace had before, if it had one.
pub(crate) async fn kept_id(ctx: &Context) -> Outcome<Option<String>> {
    let (maps, what) = (ctx.api::<ConfigMap>(), format!("read ConfigMap {}/{KEPT}", ctx.namespace));
    let kept = ask(what, unless(403, maps.get_opt(KEPT))).await?.flatten();
    Ok(kept.and_then(|kept| kept.data?.remove("id")))
}

/// Deletes the App, and keeps its cache for the next one or deletes that too. Whoever lacks the rights for the cache
/// can still destroy the app, and is told what is left.
pub(crate) async fn delete_app(ctx: &Context, with_data: bool) -> Outcome {
    let kept = if with_data { Ok(()) } else { keep(ctx).await };
    version::delete::<App>(ctx, "delete the App", &ctx.name, DeleteParams::background()).await?;
    // Only now, or a build would bring the daemon back.
    let (outcome, left) = if with_data {
        let repos = repos(ctx);
        (delete(ctx).await, format!("the daemons and caches of the BuildProjects of {repos}* were not deleted"))
    } else {
        (kept, "if the app is created again, it starts with an empty build cache".into())
    };
    ctx.warn_of_rest(outcome, &left);
    Ok(())
}

async fn keep(ctx: &Context) -> Outcome {
    let app = ctx.app().await?;
    let metadata = parts::metadata(&ctx.namespace, KEPT, &[(label::APP, &ctx.name)]);
    let data = app.spec.id.or(app.metadata.uid).map(|id| parts::string_map(&[("id", &id)]));
    let map = ConfigMap { metadata, data, ..ConfigMap::default() };
    let (maps, params) = (ctx.api::<ConfigMap>(), PatchParams::apply(INSTALLER_MANAGER).force());
    ask(format!("apply ConfigMap {KEPT}"), maps.patch(KEPT, &params, &Patch::Apply(&map))).await.map(drop)
}

/// How the repository begins that the farm gives the builds of this namespace, whatever id its App has had.
fn repos(ctx: &Context) -> String {
    format!("apps/{}/{}", ctx.namespace, project::build_account(""))
}

fn build_projects(client: &Client, namespace: &str) -> Api<DynamicObject> {
    let kind = ApiResource::from_gvk(&GroupVersionKind::gvk(FARM_GROUP, "v1alpha1", "BuildProject"));
    Api::namespaced_with(client.clone(), namespace, &kind)
}

/// The app that each daemon of the farm's namespace builds, by the daemon's key.
pub(crate) async fn owners(client: &Client, namespace: &str) -> Outcome<BTreeMap<String, String>> {
    let (projects, prefix) = (build_projects(client, namespace), format!("apps/{}", project::namespace("")));
    let all = ask(format!("list BuildProjects in {namespace}"), projects.list(&ListParams::default())).await?;
    let owners = all.iter().filter_map(|one| {
        let (app, _) = one.data["spec"]["repo"].as_str()?.strip_prefix(&prefix)?.split_once('/')?;
        Some((one.name_any(), app.to_owned()))
    });
    Ok(owners.collect())
}

async fn delete(ctx: &Context) -> Outcome {
    let Some(namespace) = ctx.config().await?.farm_namespaces.pop() else { return Ok(()) };
    let projects = build_projects(&ctx.client, &namespace);
    let claims = Api::<PersistentVolumeClaim>::namespaced(ctx.client.clone(), &namespace);
    let (repos, params) = (repos(ctx), DeleteParams::background());
    let all = ask(format!("list BuildProjects in {namespace}"), projects.list(&ListParams::default())).await?;
    let is_own = |one: &&DynamicObject| one.data["spec"]["repo"].as_str().is_some_and(|repo| repo.starts_with(&repos));
    for key in all.iter().filter(is_own).map(DynamicObject::name_any) {
        // The claim first, since only its BuildProject tells whose it is. It stays until the daemon has ended.
        let claim = format!("cache-buildkitd-{key}-0");
        ask(format!("delete claim {namespace}/{claim}"), unless(404, claims.delete(&claim, &params))).await?;
        ask(format!("delete BuildProject {namespace}/{key}"), unless(404, projects.delete(&key, &params))).await?;
        stop(ctx, &namespace, &format!("buildkitd-{key}")).await?;
    }
    Ok(())
}

/// A daemon waits up to an hour for its running builds, and this one has nothing left to save.
async fn stop(ctx: &Context, namespace: &str, daemon: &str) -> Outcome {
    let sets = Api::<StatefulSet>::namespaced(ctx.client.clone(), namespace);
    let pods = Api::<Pod>::namespaced(ctx.client.clone(), namespace);
    let (pod, params) = (format!("{daemon}-0"), DeleteParams::background());
    // First, or it would make the pod and the claim again.
    ask(format!("delete StatefulSet {namespace}/{daemon}"), unless(404, sets.delete(daemon, &params))).await?;
    let what = format!("delete pod {namespace}/{pod}");
    ask(what, unless(404, pods.delete(&pod, &params.grace_period(1)))).await.map(drop)
}
