//! Whether an app may run as root: the level of Pod Security in its namespace. Shell.

use bko_apps_core::api::annotation;
use bko_apps_core::root::{self, ENFORCE, WARN};
use k8s_openapi::api::core::v1::Namespace;
use kube::Api;
use kube::api::{Patch, PatchParams};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::json;

use super::grants;
use super::lifecycle::check_owner;
use crate::ops::context::{Context, Outcome, ask, ready, refused, unless, uuid};
use crate::ops::update::annotate_app;

/// What follows from a new level.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) enum Effect {
    /// Instances that run as root go on, but no new one can start.
    RootCannotStart,
    /// A deploy that waited for the consent goes on.
    DeployResumes,
    /// Root gets its capabilities with the next release.
    NeedsRelease,
}

/// The level at which root is allowed, or is not.
pub(crate) fn level(allowed: bool) -> &'static str {
    if allowed { "baseline" } else { "restricted" }
}

/// Lets the app's images run as root, or takes that back.
pub(crate) async fn allow(ctx: &Context, allowed: bool) -> Outcome<Option<Effect>> {
    let (name, space, app) = (&ctx.name, &ctx.namespace, ctx.app().await?);
    let (namespaces, params) = (Api::<Namespace>::all(ctx.client.clone()), PatchParams::default());
    let denied = || {
        let command = root::consent(name) + if allowed { "" } else { " --revoke" };
        refused(format!("you do not have permission to change namespace {space}"))
            .hint(format!("ask an administrator to run `{command}`"))
    };
    let found = ask(format!("read namespace {space}"), unless(403, namespaces.get(space))).await?.ok_or_else(denied)?;
    check_owner(ctx, &found)?;
    let levels = json!({ENFORCE: level(allowed), WARN: level(allowed)});
    let labels = Patch::Merge(json!({"metadata": grants::patch(&found, &app, levels)}));
    let labelled = unless(403, namespaces.patch(space, &params, &labels));
    ask(format!("label namespace {space}"), labelled).await?.ok_or_else(denied)?;
    let status = app.status.unwrap_or_default();
    let waits = ready(&status.conditions).0 == "RootImage";
    if waits {
        // The controller watches no namespace.
        annotate_app(&ctx.api(), name, &[(annotation::REQUEST, Some(uuid()?))]).await?;
    }
    let live = ctx.release(status.live_release).await?.map(|release| release.spec).unwrap_or_default();
    let mut users = live.run_as.iter().chain(live.resolved.values().filter_map(|process| process.run_as.as_ref()));
    Ok(if !allowed {
        users.any(|user| user.allowed).then_some(Effect::RootCannotStart)
    } else if waits {
        Some(Effect::DeployResumes)
    } else {
        users.any(|user| user.uid == 0 && !user.allowed).then_some(Effect::NeedsRelease)
    })
}
