//! Grants and revokes the public TCP and UDP ports of a project, which are labels of its namespace. Shell.

use bko_apps_core::api::App;
use bko_apps_core::grants::are_for;
use bko_apps_core::preview;
use bko_apps_core::public_ports::{self, MARKER, Port, holders};
use k8s_openapi::api::core::v1::Namespace;
use kube::Api;
use kube::api::{ListParams, Patch, PatchParams};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::ops::context::{Context, Failure, Outcome, ask, refused, timestamp, unless, usage, uuid};
use crate::ops::update::annotate_app;
use crate::projects::ops::grants;
use crate::projects::ops::lifecycle::check_owner;

/// The annotation of an App whose change starts a pass. The controller watches no namespace.
const CHANGED: &str = "shpyrd.io/ports-changed";

/// The ports that a project has been granted.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct GrantedPorts {
    /// Each as `1883` or `53/udp`.
    pub(crate) ports: Vec<String>,
}

/// Grants a port that no other project has. Repeating it changes nothing.
pub(crate) async fn grant(ctx: &Context, port: Port) -> Outcome<GrantedPorts> {
    let (app, namespace) = project(ctx).await?;
    if preview::parent(&namespace.metadata).is_some() {
        return Err(refused(format!("{} is a preview, and previews have no public ports", ctx.name)));
    }
    if let Some(reservation) = port.reservation(&ctx.config().await?) {
        let hint = format!("choose another port, and give it \"target: {}\" in publicPorts", port.number);
        return Err(usage(reservation).hint(hint));
    }
    let (api, params) = (Api::<Namespace>::all(ctx.client.clone()), ListParams::default().labels(MARKER));
    let all = ask("list namespaces", unless(403, api.list(&params))).await?.ok_or_else(|| denied(ctx))?;
    let all = Vec::from_iter(all.items.into_iter().map(|namespace| namespace.metadata));
    match holders::find(&all).get(&port) {
        Some(holder) if *holder == ctx.name && are_for(&namespace.metadata, &app) => Ok(granted(&namespace)),
        Some(holder) if *holder != ctx.name => Err(refused(format!("port {port} is granted to the app {holder}"))
            .hint(format!("choose another port, or run `bko-install app revoke-port {port} --app {holder}`"))),
        _ => {
            let labels = json!({MARKER: "true", port.label(): timestamp().as_second().to_string()});
            change(ctx, grants::patch(&namespace, &app, labels)).await
        }
    }
}

/// Withdraws a grant, if the project has it.
pub(crate) async fn revoke(ctx: &Context, port: Port) -> Outcome<GrantedPorts> {
    let (app, namespace) = project(ctx).await?;
    change(ctx, grants::patch(&namespace, &app, json!({port.label(): null}))).await
}

/// An app that exists, and its namespace.
async fn project(ctx: &Context) -> Outcome<(App, Namespace)> {
    let app = ctx.app().await?;
    let (api, name) = (Api::<Namespace>::all(ctx.client.clone()), &ctx.namespace);
    let found = ask(format!("read namespace {name}"), unless(403, api.get(name))).await?.ok_or_else(|| denied(ctx))?;
    check_owner(ctx, &found)?;
    Ok((app, found))
}

async fn change(ctx: &Context, metadata: Value) -> Outcome<GrantedPorts> {
    let (api, name) = (Api::<Namespace>::all(ctx.client.clone()), &ctx.namespace);
    let (params, patch) = (PatchParams::default(), Patch::Merge(json!({"metadata": metadata})));
    let labelled = ask(format!("label namespace {name}"), unless(403, api.patch(name, &params, &patch))).await?;
    let labelled = labelled.ok_or_else(|| denied(ctx))?;
    annotate_app(&ctx.api(), &ctx.name, &[(CHANGED, Some(uuid()?))]).await?;
    Ok(granted(&labelled))
}

fn granted(namespace: &Namespace) -> GrantedPorts {
    GrantedPorts { ports: public_ports::grants(&namespace.metadata).keys().map(Port::to_string).collect() }
}

fn denied(ctx: &Context) -> Failure {
    refused(format!("you do not have permission to change namespace {}", ctx.namespace))
        .hint("ask an administrator to run this command")
}
