//! Creates and destroys an app, with its namespace. Shell.

use std::collections::BTreeMap;

use bko_api::{Caller, Reason, Right};
use bko_apps_core::api::{Access, App, AppSpec, label};
use bko_apps_core::config::{Config, RoutingMode};
use bko_apps_core::{edge, project, root};
use bko_apps_data_core::dump::SEED_SECRET;
use bko_apps_data_core::names::MANAGED_BY;
use bko_base::names::INSTALLER_MANAGER;
use bko_base::object::{Live, ObjectId};
use futures::future::join_all;
use k8s_openapi::api::core::v1::{Namespace, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use kube::api::{
    ApiResource, DeleteParams, DynamicObject, GroupVersionKind, ListParams, Patch, PatchParams, PostParams,
};
use kube::{Api, ResourceExt as _};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::kept::{self, Estate, Remains};
use crate::data::ops::addons::deletion;
use crate::deploy::ops::cache;
use crate::ops::context::{
    Context, Outcome, POLL_INTERVAL, SILENCE_TIMEOUT, ask, because, instant, no_app, ready, refused, unless, until,
    uuid,
};
use crate::ops::event::Event;
use crate::ops::version;
use crate::repositories::ops::credentials::Asker;
use crate::repositories::ops::webhook;

/// On a namespace: the limits of the project's own quota, in JSON.
pub(crate) const OWN_QUOTA: &str = "shpyrd.io/quota";
/// What deleting the data of an app must not take from others.
const PRECIOUS: [(&str, &str); 9] = [
    ("apps/v1", "Deployment"),
    ("apps/v1", "StatefulSet"),
    ("apps/v1", "DaemonSet"),
    ("apps/v1", "ReplicaSet"),
    ("batch/v1", "CronJob"),
    ("batch/v1", "Job"),
    ("v1", "Pod"),
    ("v1", "PersistentVolumeClaim"),
    ("v1", "Secret"),
];

/// What `create` has made.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Created {
    /// Otherwise the App existed already.
    pub is_new: bool,
    /// Where its images go.
    pub repository: String,
    /// Whether that is outside of the bundled registry.
    pub is_external: bool,
    /// What a destroyed app of its name has left to it, and under `ends` what was removed first.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub inherited: Option<Remains>,
}

fn dynamic(ctx: &Context, api_version: &str, kind: &str) -> Api<DynamicObject> {
    let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, version, kind));
    match kind {
        "Namespace" => Api::all_with(ctx.client.clone(), &resource),
        _ => Api::namespaced_with(ctx.client.clone(), &ctx.namespace, &resource),
    }
}

/// The project's namespace, if it is there. One that `create` has not made is refused.
pub(crate) async fn namespace(ctx: &Context) -> Outcome<Option<Namespace>> {
    let (all, name) = (Api::<Namespace>::all(ctx.client.clone()), &ctx.namespace);
    let found = ask(format!("read namespace {name}"), all.get_opt(name)).await?;
    found.iter().try_for_each(|found| check_owner(ctx, found))?;
    Ok(found)
}

/// The namespace of the project, which must exist.
pub(crate) async fn existing_namespace(ctx: &Context) -> Outcome<Namespace> {
    namespace(ctx).await?.ok_or_else(|| no_app(&ctx.name))
}

pub(crate) fn check_owner(ctx: &Context, namespace: &Namespace) -> Outcome {
    if namespace.labels().get(label::APP) != Some(&ctx.name) {
        let lacks = format!("it does not have the label {}={}", label::APP, ctx.name);
        return Err(refused(format!("namespace {} is not managed by this platform: {lacks}", ctx.namespace)));
    }
    Ok(())
}

/// Waits while the namespace of an earlier app of this name is being deleted.
pub(crate) async fn outlast_deletion(ctx: &Context) -> Outcome {
    let (start, space, mut is_reported) = (instant(), &ctx.namespace, false);
    while namespace(ctx).await?.is_some_and(|found| found.metadata.deletion_timestamp.is_some()) {
        if start.elapsed() > 5 * SILENCE_TIMEOUT {
            let hint = format!("see what blocks the deletion with `kubectl describe namespace {space}`");
            return Err(because(Reason::Unavailable, format!("namespace {space} is still being deleted")).hint(hint));
        }
        if !std::mem::replace(&mut is_reported, true) {
            ctx.emit(Event::Notice(format!("Waiting for namespace {space}, which is being deleted")));
        }
        tokio::time::sleep(2 * POLL_INTERVAL).await;
    }
    Ok(())
}

pub(crate) async fn apply(ctx: &Context, object: &Value) -> Outcome {
    let id = ObjectId::of(object)?;
    let (api, name) = (dynamic(ctx, &id.api_version(), &id.kind), &id.name);
    let params = PatchParams::apply(INSTALLER_MANAGER).force();
    ask(format!("apply {} {name}", id.kind), api.patch(name, &params, &Patch::Apply(object))).await.map(drop)
}

pub(crate) async fn patch_namespace(ctx: &Context, metadata: Value) -> Outcome {
    let (all, patch) = (Api::<Namespace>::all(ctx.client.clone()), Patch::Merge(json!({"metadata": metadata})));
    let (name, params) = (&ctx.namespace, PatchParams::default());
    ask(format!("change namespace {name}"), all.patch(name, &params, &patch)).await.map(drop)
}

/// Gives a project of an earlier version of the platform today's Roles. If the caller may not, whoever then lacks a
/// right says so.
pub(crate) async fn renew_roles(ctx: &Context) {
    for role in project::objects(&ctx.name, &Config::default()).iter().filter(|it| Live(it).kind() == Some("Role")) {
        drop(apply(ctx, role).await);
    }
}

pub(crate) fn own_quota(namespace: &Namespace) -> Option<BTreeMap<String, String>> {
    serde_json::from_str(namespace.annotations().get(OWN_QUOTA)?).ok()
}

/// Makes the namespace with its rights and limits, or mends them.
pub(crate) async fn furnish(ctx: &Context, config: &Config) -> Outcome {
    outlast_deletion(ctx).await?;
    // Running this again mends a project, and takes back no `app quota`, `app allow-root` or `app grant-port`.
    let found = namespace(ctx).await?.unwrap_or_default();
    let quota = own_quota(&found).unwrap_or_else(|| config.quota.clone());
    let allows_root = found.labels().get(root::ENFORCE).is_some_and(|level| level == "baseline");
    // The namespace comes first, and a binding needs its Role.
    let mut rounds: [Vec<Value>; 3] = Default::default();
    for mut object in project::objects(&ctx.name, &Config { quota, ..config.clone() }) {
        if allows_root && Live(&object).kind() == Some("Namespace") {
            [root::ENFORCE, root::WARN].iter().for_each(|key| object["metadata"]["labels"][key] = json!("baseline"));
        }
        if Live(&object).kind() == Some("Namespace") {
            for (key, value) in found.labels().iter().filter(|(key, _)| bko_apps_core::public_ports::is_label(key)) {
                object["metadata"]["labels"][key] = json!(value);
            }
        }
        let round = match Live(&object).kind() {
            Some("Namespace") => 0,
            Some("RoleBinding") => 2,
            _ => 1,
        };
        rounds[round].push(object);
    }
    for objects in &rounds {
        let requests = Vec::from_iter(objects.iter().map(|object| apply(ctx, object)));
        join_all(requests).await.into_iter().collect::<Outcome>()?;
    }
    Ok(())
}

/// Makes the app and its namespace, or mends them. With `wait`, until the controller has seen it.
pub async fn create(ctx: &Context, wait: bool) -> Outcome<Created> {
    let (name, config) = (&ctx.name, ctx.config().await?);
    if name == edge::CONSOLE_LABEL && config.routing.mode == RoutingMode::Edge {
        let host = project::host(name, &config);
        let cure = "add a custom domain, or choose another name";
        ctx.warn(format!("{host} is the console's host, so this app has no address: {cure}"));
    }
    furnish(ctx, &config).await?;
    let mut app = App::new(name, AppSpec { id: cache::kept_id(ctx).await?.or(Some(uuid()?)), ..AppSpec::default() });
    // The access is written into the App, so that another default later changes no app.
    app.spec.access = Some(config.default_access).filter(|access| *access != Access::Public);
    app.labels_mut().insert(label::APP.into(), name.clone());
    let inherited = match Estate::find(ctx, &config).await? {
        Some(estate) => Some(estate.hand_over(ctx, &mut app).await?),
        None => None,
    };
    let apps = ctx.api::<App>();
    let is_new = ask("create the App", unless(409, apps.create(&PostParams::default(), &app))).await?.is_some();
    kept::note_creation(ctx).await?;
    if wait {
        until_seen(ctx).await?;
    }
    let repository = project::repository(&config, &project::id(&ctx.app().await?));
    Ok(Created { is_new, repository, is_external: !config.external_registry.is_empty(), inherited })
}

/// Waits until the controller has seen the App.
pub(crate) async fn until_seen(ctx: &Context) -> Outcome {
    until(|| async {
        match ready(&ctx.app().await?.status.unwrap_or_default().conditions) {
            ("", _) => Ok(None),
            ("NoAccess", message) => Err(because(Reason::Unavailable, format!("NoAccess: {message}"))),
            _ => Ok(Some(())),
        }
    })
    .await
}

/// Deletes the app, and with `delete_data` its namespace. `caller` is the console's user, or `None` for a kubeconfig.
pub async fn destroy(ctx: &Context, caller: Option<&Caller>, delete_data: bool) -> Outcome {
    let space = &ctx.namespace;
    // The data of an app that was destroyed before can still be deleted.
    if !delete_data || namespace(ctx).await?.is_none() {
        ctx.app().await?;
    }
    if delete_data {
        let others = of_others(ctx).await?;
        if !others.is_empty() {
            let failure = refused(format!(
                "namespace {space} contains objects that the platform does not manage: {}",
                others.join(", ")
            ));
            return Err(failure.hint("nothing was deleted; move or delete those objects, or omit --delete-data"));
        }
    }
    if ctx.version.is_some() {
        version::check(ctx, &ctx.app().await?)?;
    }
    let app = ctx.get::<App>(&ctx.name).await?;
    // Who may only delete a kept project has no right to an app that was made there meanwhile.
    if app.is_some() && caller.is_some_and(|caller| !caller.may(Right::Manage, Some(&ctx.name))) {
        return Err(refused(format!("app {} has been created again, so nothing was deleted", ctx.name)));
    }
    if let Some(app) = &app {
        webhook::remove(ctx, app, if caller.is_some() { Asker::Console } else { Asker::CommandLine }).await;
    }
    if !delete_data && let Some(app) = &app {
        let left = "the app's user could not be saved, so backups of its volumes may lack files that only it can read";
        ctx.warn_of_rest(kept::note_user(ctx, app).await, left);
    }
    cache::delete_app(ctx, delete_data).await?;
    if let Some(app) = &app {
        kept::note_destruction(ctx, app, caller).await;
    }
    if delete_data {
        deletion::purge_buckets(ctx).await?;
        let had_backup_key = matches!(ctx.get::<Secret>(SEED_SECRET).await, Ok(Some(_)));
        let namespaces = Api::<Namespace>::all(ctx.client.clone());
        ask(format!("delete namespace {space}"), namespaces.delete(space, &DeleteParams::background())).await?;
        if had_backup_key {
            ctx.warn(kept::ORPHANED_BACKUPS.into());
        }
    }
    Ok(())
}

/// Workloads, claims and Secrets in the namespace that are not the app's.
async fn of_others(ctx: &Context) -> Outcome<Vec<String>> {
    let mut others = Vec::new();
    for (api_version, kind) in PRECIOUS {
        let api = dynamic(ctx, api_version, kind);
        for object in ask(format!("list each {kind}"), api.list_metadata(&ListParams::default())).await? {
            let ours = object.labels().get(label::APP) == Some(&ctx.name)
                // The Jobs and Secrets of a running rehearsal or volume backup lack the app's label.
                || object.labels().get(label::MANAGED_BY).is_some_and(|manager| manager == MANAGED_BY)
                // CloudNativePG hands on only this label.
                || object.labels().contains_key(label::POSTGRES)
                || (kind == "PersistentVolumeClaim" && object.labels().contains_key(label::VOLUME))
                || (kind == "Secret" && object.name_any() == project::config_secret(&ctx.name));
            let owned = object.owner_references().iter().any(|owner| stands_for(owner, kind));
            if !ours && !owned {
                others.push(format!("{kind} {}", object.name_any()));
            }
        }
    }
    Ok(others)
}

/// Whether an object of this kind is judged by its owner. A Cluster of CloudNativePG is by its claims, since its
/// certificates get none of its labels.
fn stands_for(owner: &OwnerReference, kind: &str) -> bool {
    PRECIOUS.iter().any(|(_, kind)| *kind == owner.kind)
        || (kind == "Secret" && owner.api_version == "postgresql.cnpg.io/v1")
}

#[cfg(test)]
mod tests {
    use std::sync::{Arc, Mutex};
    use std::time::Duration;

    use bko_runtime::lock;
    use http::{Method, StatusCode, Uri};

    use super::*;

    /// Furnishes a new project while each write takes a second, and those of the plural `forbidden` are refused.
    /// Returns the plurals of the writes, with the second in which each began.
    async fn furnished(forbidden: &'static str) -> (Outcome, Vec<(u64, String)>) {
        #[expect(clippy::disallowed_methods, reason = "the test's clock is paused")]
        let start = tokio::time::Instant::now();
        let writes = Arc::new(Mutex::new(Vec::new()));
        let log = writes.clone();
        let answer = move |method: Method, uri: Uri, body: String| {
            let log = log.clone();
            async move {
                if method == Method::GET {
                    return (StatusCode::NOT_FOUND, json!({"code": 404, "reason": "NotFound"}).to_string());
                }
                let plural = uri.path().rsplit('/').nth(1).unwrap().to_owned();
                let is_forbidden = plural == forbidden;
                lock(&log).push((start.elapsed().as_secs(), plural));
                tokio::time::sleep(Duration::from_secs(1)).await;
                if is_forbidden {
                    return (StatusCode::FORBIDDEN, json!({"code": 403, "message": "no"}).to_string());
                }
                (StatusCode::OK, body)
            }
        };
        let ctx =
            Context::new(kube::Client::new(axum::Router::<()>::new().fallback(answer), ""), "shop", drop).unwrap();
        let outcome = furnish(&ctx, &Config { network_policy: true, ..Config::default() }).await;
        let mut writes = lock(&writes).clone();
        writes.sort();
        writes.dedup();
        (outcome, writes)
    }

    #[tokio::test(start_paused = true)]
    async fn a_project_is_furnished_in_three_rounds_and_bindings_follow_their_roles() {
        let (outcome, writes) = furnished("none").await;
        outcome.unwrap();
        let want =
            [(0, "namespaces"), (1, "networkpolicies"), (1, "resourcequotas"), (1, "roles"), (2, "rolebindings")];
        assert_eq!(writes, want.map(|(second, plural)| (second, plural.to_owned())));
    }

    #[tokio::test(start_paused = true)]
    async fn a_refused_network_policy_fails_the_project_before_anything_is_bound() {
        let (outcome, writes) = furnished("networkpolicies").await;
        let error = outcome.unwrap_err().into_problem().error;
        assert!(error.starts_with("cannot apply NetworkPolicy bko.deny: "), "{error}");
        assert!(writes.iter().all(|(_, plural)| plural != "rolebindings"), "{writes:?}");
    }

    #[tokio::test]
    async fn the_jobs_of_a_rehearsal_or_a_volume_backup_do_not_block_deleting_the_data() {
        let list = |items: Value| {
            let body = json!({"metadata": {}, "items": items}).to_string();
            move || std::future::ready(body.clone())
        };
        let jobs = list(json!([
            {"metadata": {"name": "rehearsal", "labels": {label::REHEARSAL: "1", label::MANAGED_BY: MANAGED_BY}}},
            {"metadata": {"name": "backup", "labels": {label::DATA: "a", label::MANAGED_BY: MANAGED_BY}}},
            {"metadata": {"name": "foreign", "labels": {label::MANAGED_BY: "Helm"}}},
        ]));
        let router = axum::Router::<()>::new()
            .route("/apis/batch/v1/namespaces/app-shop/jobs", axum::routing::get(jobs))
            .fallback(list(json!([])));
        let ctx = Context::new(kube::Client::new(router, ""), "shop", drop).unwrap();
        assert_eq!(of_others(&ctx).await.unwrap(), ["Job foreign"]);
    }

    #[test]
    fn the_certificates_of_a_cluster_hold_up_no_destruction_and_the_claims_of_a_strangers_do() {
        let (api_version, kind) = ("postgresql.cnpg.io/v1".into(), "Cluster".into());
        let cluster = OwnerReference { api_version, kind, ..OwnerReference::default() };
        assert!(stands_for(&cluster, "Secret") && !stands_for(&cluster, "PersistentVolumeClaim"));
    }
}
