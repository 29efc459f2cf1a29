//! Looks at what a project's namespace holds, and removes what ends with the app. Shell.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use bko_apps_core::api::{LogDrain, Volume, label};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::credentials::{Login, SECRET as CREDENTIALS};
use bko_apps_core::grants::GRANTED_TO;
use bko_apps_core::{project, public_ports, root};
use bko_apps_data_core::dump::{SEED_SECRET, listing};
use bko_workload::fields::MetadataExt as _;
use futures::future::join_all;
use k8s_openapi::api::core::v1::{Namespace, PersistentVolumeClaim, Secret};
use k8s_openapi::api::rbac::v1::RoleBinding;
use kube::ResourceExt as _;
use kube::api::{Api, DeleteParams, ListParams, ObjectMeta};
use serde::de::DeserializeOwned;
use serde_json::json;

use super::parts::Found;
use super::patch_namespace;
use crate::data::ops::objects;
use crate::deploy::ops::cache;
use crate::ops::context::{Context, Kind, Outcome, ask, unless, unless_unknown};
use crate::projects::ops::grants;
use crate::repositories::ops::credentials;

/// All that the namespace shows without its App. It reads four things at a time, since each request that is under way
/// needs a connection of its own.
pub(super) async fn find(ctx: &Context, namespace: &Namespace) -> Outcome<Found> {
    let config_secret = project::config_secret(&ctx.name);
    // These futures are large, and without the boxes each caller would copy all of them onto its stack.
    let (secrets, claims, config, volumes) = tokio::join!(
        Box::pin(list::<Secret>(ctx)),
        Box::pin(list::<PersistentVolumeClaim>(ctx)),
        Box::pin(ctx.get::<Secret>(&config_secret)),
        Box::pin(list::<Volume>(ctx)),
    );
    let (secrets, claims, config) = (secrets?, claims?, config?.and_then(|secret| secret.data));
    let mut volumes = BTreeSet::from_iter(names(&volumes?));
    volumes.extend(claims.iter().filter_map(|claim| claim.label(label::VOLUME)).map(str::to_owned));
    let addons = addons(ctx).await?;
    let mut addon_data = BTreeSet::from_iter(secrets.iter().chain(&claims).filter_map(addon_of));
    addon_data.retain(|name| !addons.contains(name));
    let (id, bindings, drains, logins) = tokio::join!(
        Box::pin(cache::kept_id(ctx)),
        Box::pin(role_bindings(ctx)),
        Box::pin(list::<LogDrain>(ctx)),
        Box::pin(credentials::stored(ctx)),
    );
    let name_of = |login: &Login| format!("{} {}", login.kind.name(), login.host());
    Ok(Found {
        has_id: id?.is_some(),
        config_vars: config.into_iter().flat_map(BTreeMap::into_keys).collect(),
        volumes: volumes.into_iter().collect(),
        addons,
        addon_data: addon_data.into_iter().collect(),
        has_backup_key: names(&secrets).iter().any(|name| name == SEED_SECRET),
        secrets: names(secrets.iter().filter(|secret| is_other_secret(ctx, secret))),
        role_bindings: bindings?,
        drains: names(&drains?),
        credentials: logins?.iter().map(name_of).collect(),
        may_be_root: may_be_root(namespace),
        ports: public_ports::grants(&namespace.metadata).keys().map(ToString::to_string).collect(),
        ..Found::default()
    })
}

/// Removes what the App's deletion does not, or not at once: root, granted ports, drains and credentials.
pub(super) async fn end(ctx: &Context, namespace: &Namespace) -> Outcome {
    for name in names(&list::<LogDrain>(ctx).await?) {
        delete::<LogDrain>(ctx, &name).await?;
    }
    let ends = |secret: &&ObjectMeta| {
        let is_of_drain = secret.owner_references.iter().flatten().any(|owner| owner.kind == "LogDrain");
        is_of_drain || secret.name.as_deref() == Some(CREDENTIALS)
    };
    for name in names(list::<Secret>(ctx).await?.iter().filter(ends)) {
        delete::<Secret>(ctx, &name).await?;
    }
    let labels = grants::withdrawal(namespace);
    if !labels.is_empty() || namespace.annotations().contains_key(GRANTED_TO) {
        patch_namespace(ctx, json!({"labels": labels, "annotations": {GRANTED_TO: null}})).await?;
    }
    Ok(())
}

fn may_be_root(namespace: &Namespace) -> bool {
    root::Offer::new(namespace.labels(), "", false).allowed
}

/// Those that are not being deleted. An earlier installation does not serve every kind.
async fn list<K: Kind>(ctx: &Context) -> Outcome<Vec<ObjectMeta>> {
    list_at(ctx, ctx.api::<K>(), &K::plural(&())).await
}

async fn list_at<K: Clone + Debug + DeserializeOwned>(
    ctx: &Context,
    api: Api<K>,
    plural: &str,
) -> Outcome<Vec<ObjectMeta>> {
    let what = format!("list {plural} in {}", ctx.namespace);
    let all = ask(what, unless(404, unless_unknown(plural, api.list_metadata(&ListParams::default())))).await?;
    Ok(all
        .flatten()
        .into_iter()
        .flatten()
        .map(|one| one.metadata)
        .filter(|one| one.deletion_timestamp.is_none())
        .collect())
}

async fn delete<K: Kind>(ctx: &Context, name: &str) -> Outcome {
    let (api, what) = (ctx.api::<K>(), format!("delete {} {name}", K::kind(&())));
    ask(what, unless(404, api.delete(name, &DeleteParams::background()))).await.map(drop)
}

async fn addons(ctx: &Context) -> Outcome<Vec<String>> {
    let requests = AddonKind::ALL.map(|kind| list_at(ctx, objects::api(ctx, kind.into()), kind.plural()));
    let lists = join_all(requests).await;
    let mut all = Vec::new();
    for (kind, objects) in AddonKind::ALL.into_iter().zip(lists) {
        all.extend(names(&objects?).iter().map(|name| format!("{kind} {name}")));
    }
    Ok(all)
}

/// Those that are not the platform's. The console may not list them.
async fn role_bindings(ctx: &Context) -> Outcome<Vec<String>> {
    let (api, what) = (ctx.api::<RoleBinding>(), format!("list rolebindings in {}", ctx.namespace));
    let all = ask(what, unless(403, api.list_metadata(&ListParams::default()))).await?;
    // CloudNativePG makes one for each database.
    let ours = [label::APP, label::POSTGRES];
    let others =
        all.into_iter().flatten().filter(|binding| !ours.iter().any(|key| binding.labels().contains_key(*key)));
    Ok(others.map(|binding| binding.name_any()).collect())
}

fn names<'a>(objects: impl IntoIterator<Item = &'a ObjectMeta>) -> Vec<String> {
    objects.into_iter().filter_map(|object| object.name.clone()).collect()
}

/// Such as `Postgres db`.
fn addon_of(object: &ObjectMeta) -> Option<String> {
    AddonKind::ALL.iter().find_map(|kind| Some(format!("{kind} {}", object.label(kind.label())?)))
}

/// Whether a Secret stays, and belongs to no other part of the list.
fn is_other_secret(ctx: &Context, secret: &ObjectMeta) -> bool {
    let (name, config) = (secret.name.as_deref().unwrap_or_default(), project::config_secret(&ctx.name));
    let is_known =
        [config.as_str(), project::PULL_SECRET, project::PUSH_SECRET, SEED_SECRET, listing::SECRET].contains(&name);
    !is_known && addon_of(secret).is_none() && secret.owner_references.iter().flatten().next().is_none()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use http::{StatusCode, Uri};
    use tokio::time::{sleep, timeout};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_namespace_is_read_in_three_rounds_and_each_list_keeps_its_kind() {
        let answer = |uri: Uri| async move {
            sleep(Duration::from_secs(1)).await;
            match uri.path().rsplit_once("/app-shop/").unwrap().1 {
                one if one.contains('/') => {
                    (StatusCode::NOT_FOUND, json!({"code": 404, "reason": "NotFound"}).to_string())
                }
                plural => {
                    (StatusCode::OK, json!({"metadata": {}, "items": [{"metadata": {"name": plural}}]}).to_string())
                }
            }
        };
        let ctx =
            Context::new(kube::Client::new(axum::Router::<()>::new().fallback(answer), ""), "shop", drop).unwrap();
        let found = timeout(Duration::from_millis(3500), find(&ctx, &Namespace::default())).await.unwrap().unwrap();
        assert_eq!(found.addons, AddonKind::ALL.map(|kind| format!("{kind} {}", kind.plural())));
        let lists = [found.volumes, found.secrets, found.role_bindings, found.drains];
        assert_eq!(lists, [["volumes"], ["secrets"], ["rolebindings"], ["logdrains"]]);
    }
}
