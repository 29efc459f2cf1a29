//! Looks at what a project's namespace holds, and removes what ends with the app. Shell.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;

use bko_apps_addons_core::dump::{SEED_SECRET, listing};
use bko_apps_core::api::{LogDrain, Volume, label};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::credentials::{Login, SECRET as CREDENTIALS};
use bko_apps_core::{project, public_ports, root};
use bko_workload::fields::MetadataExt as _;
use k8s_openapi::api::core::v1::{Namespace, PersistentVolumeClaim, Secret};
use k8s_openapi::api::rbac::v1::RoleBinding;
use kube::ResourceExt as _;
use kube::api::{Api, DeleteParams, ListParams, ObjectMeta};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::parts::Found;
use super::patch_namespace;
use crate::ops::context::{Context, Kind, Outcome, ask, unless, unless_unknown};
use crate::ops::{addons, cache, credentials};

/// All that the namespace shows without its App.
pub(super) async fn find(ctx: &Context, namespace: &Namespace) -> Outcome<Found> {
    let (secrets, claims) = (list::<Secret>(ctx).await?, list::<PersistentVolumeClaim>(ctx).await?);
    let config = ctx.get::<Secret>(&project::config_secret(&ctx.name)).await?.and_then(|secret| secret.data);
    let mut volumes = BTreeSet::from_iter(names(&list::<Volume>(ctx).await?));
    volumes.extend(claims.iter().filter_map(|claim| claim.label(label::VOLUME)).map(str::to_owned));
    let addons = addons(ctx).await?;
    let mut addon_data = BTreeSet::from_iter(secrets.iter().chain(&claims).filter_map(addon_of));
    addon_data.retain(|name| !addons.contains(name));
    let name_of = |login: &Login| format!("{} {}", login.kind.name(), login.host());
    Ok(Found {
        has_id: cache::kept_id(ctx).await?.is_some(),
        config_vars: config.into_iter().flat_map(BTreeMap::into_keys).collect(),
        volumes: volumes.into_iter().collect(),
        addons,
        addon_data: addon_data.into_iter().collect(),
        has_backup_key: names(&secrets).iter().any(|name| name == SEED_SECRET),
        secrets: names(secrets.iter().filter(|secret| is_other_secret(ctx, secret))),
        role_bindings: role_bindings(ctx).await?,
        drains: names(&list::<LogDrain>(ctx).await?),
        credentials: credentials::stored(ctx).await?.iter().map(name_of).collect(),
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
    let grants = Vec::from_iter(namespace.labels().keys().filter(|key| public_ports::is_label(key)));
    if !grants.is_empty() {
        let labels = Value::from_iter(grants.into_iter().map(|key| (key.clone(), Value::Null)));
        patch_namespace(ctx, json!({"labels": labels})).await?;
    }
    if may_be_root(namespace) {
        patch_namespace(ctx, json!({"labels": {root::ENFORCE: "restricted", root::WARN: "restricted"}})).await?;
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
    let mut all = Vec::new();
    for kind in AddonKind::ALL {
        let objects = list_at(ctx, addons::api(ctx, kind), kind.plural()).await?;
        all.extend(names(&objects).iter().map(|name| format!("{kind} {name}")));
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
