//! Reads and writes the object of a volume or an add-on, whatever its kind. Shell.

use bko_apps_core::api::AddonStatus;
use bko_apps_core::api::annotation::BACKUP_AT;
use bko_apps_core::data_kind::DataKind;
use bko_apps_data_core::postgres::upgrade;
use bko_base::{dns, json, printable};
use kube::api::{DynamicObject, Patch, PatchParams};
use kube::{Api, ResourceExt as _};
use serde_json::{Value, json};

use crate::ops::context::{Context, Failure, Outcome, Reason, ask, because, unless};

pub(crate) fn api(ctx: &Context, kind: DataKind) -> Api<DynamicObject> {
    Api::namespaced_with(ctx.client.clone(), &ctx.namespace, &kind.resource())
}

/// Sends one request, with a hint if the project's Roles are too old to allow it.
pub(super) async fn request<T>(ctx: &Context, what: String, call: impl Future<Output = kube::Result<T>>) -> Outcome<T> {
    ask(what, call).await.map_err(|failure| {
        let is_forbidden = failure.error.as_ref().is_some_and(|error| error.to_string().contains("forbidden: User "));
        let hint = format!("ask an administrator to update the Roles with `bko-install app create {}`", ctx.name);
        if is_forbidden { failure.hint(hint) } else { failure }
    })
}

pub(crate) async fn find(ctx: &Context, kind: DataKind, name: &str) -> Outcome<Option<DynamicObject>> {
    // Other text could lead to another path of the API server.
    if !dns::is_name(name) {
        return Ok(None);
    }
    request(ctx, format!("read {kind} {name}"), api(ctx, kind).get_opt(name)).await
}

pub(crate) async fn existing(ctx: &Context, kind: DataKind, name: &str) -> Outcome<DynamicObject> {
    find(ctx, kind, name).await?.ok_or_else(|| absent(kind, name))
}

/// The failure for an object that does not exist.
pub(crate) fn absent(kind: DataKind, name: &str) -> Failure {
    let (verb, name) = (kind.verb(), printable::line(name, 64));
    because(Reason::NotFound, format!("{kind} \"{name}\" does not exist"))
        .hint(format!("see `bko-install app {verb} list`, or create it with `bko-install app {verb} create`"))
}

/// The requests for a backup and for an upgrade that an object has, and that the controller has not begun.
pub(super) fn pending_requests(object: &DynamicObject) -> Vec<String> {
    let asked = object.metadata.annotations.as_ref().and_then(|all| all.get(BACKUP_AT));
    let backup = asked.filter(|request| object.data["status"]["observedBackupRequest"] != request.as_str());
    let upgrade = upgrade::Request::of(&object.metadata).map(|request| request.id);
    let upgrade = upgrade.filter(|id| upgrade::progress(&status(object), id).is_none());
    backup.cloned().into_iter().chain(upgrade).collect()
}

/// An object's phase and conditions. A volume's status has the same fields as an add-on's.
pub(super) fn status(object: &DynamicObject) -> AddonStatus {
    json::from_value(&object.data["status"]).unwrap_or_default()
}

/// Applies a merge patch.
pub(super) async fn patch(ctx: &Context, kind: DataKind, name: &str, patch: Value) -> Outcome<DynamicObject> {
    let (api, params, patch) = (api(ctx, kind), PatchParams::default(), Patch::Merge(patch));
    request(ctx, format!("change {kind} {name}"), api.patch(name, &params, &patch)).await
}

/// Applies a merge patch, or returns `None` if the object has changed since it was read.
pub(super) async fn patch_if_unchanged(
    ctx: &Context,
    kind: DataKind,
    object: &DynamicObject,
    mut patch: Value,
) -> Outcome<Option<()>> {
    patch["metadata"]["resourceVersion"] = object.resource_version().into();
    let (api, name, params, patch) = (api(ctx, kind), object.name_any(), PatchParams::default(), Patch::Merge(patch));
    Ok(request(ctx, format!("change {kind} {name}"), unless(409, api.patch(&name, &params, &patch))).await?.map(drop))
}

/// The merge patch that sets one annotation, or removes it.
pub(crate) fn annotation_patch(key: &str, value: Option<&str>) -> Value {
    json!({"metadata": {"annotations": {key: value}}})
}

pub(super) async fn annotate(ctx: &Context, kind: DataKind, name: &str, key: &str, value: Option<&str>) -> Outcome {
    patch(ctx, kind, name, annotation_patch(key, value)).await.map(drop)
}
