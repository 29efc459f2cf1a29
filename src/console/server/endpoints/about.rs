//! What the console says about itself and about its caller.

use axum::http::{Method, header};
use axum::response::IntoResponse as _;
use bko_api::{Call, Caller, Content, Endpoint, Need, Outcome, Right, Route};
use futures::{FutureExt as _, future};
use schemars::{JsonSchema, json_schema};
use serde::Serialize;

use crate::console::Console;

pub(super) fn endpoints() -> Vec<Endpoint> {
    let get = |path, id, need, summary| Route::new(Method::GET, path, id, need, summary);
    let (anybody, viewer) = (Need::Nothing, Need::Platform(Right::ViewPlatform));
    vec![
        get("/api/healthz", "getHealth", anybody, "Reports that the console is running.").gives(health),
        get("/api/config", "getConfig", anybody, "Lists the available ways to sign in.").gives(config),
        get("/api/openapi.json", "getOpenApi", anybody, "Returns this document.").with(
            Content::Nothing,
            Content::Json(|_| json_schema!({"type": "object"})),
            |call, _| {
                let kind = [(header::CONTENT_TYPE, "application/json")];
                future::ready(call.state::<Console>().map(|it| (kind, it.document.clone()).into_response())).boxed()
            },
        ),
        get("/api/me", "getMe", Need::SignIn, "Shows the caller, with its teams and roles.").gives(me),
        get(
            "/api/cluster",
            "getCluster",
            viewer,
            "Shows the version, the installed families and the state of the database.",
        )
        .gives(cluster),
    ]
}

/// That the console answers. It says nothing about the database.
#[derive(Serialize, JsonSchema)]
struct Health {
    /// Always `ok`.
    status: &'static str,
}

/// How one can sign in.
#[derive(Serialize, JsonSchema)]
struct Config {
    /// The console's public address, which may be empty.
    url: String,
    /// Whether people can sign in with a local password.
    passwords: bool,
    /// Whether they can with an OpenID provider.
    oidc: bool,
    /// Tells this console from that of another cluster: the uid of the admin token's Secret.
    instance: String,
}

/// The installation.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct Cluster {
    /// The console's version.
    version: &'static str,
    /// The families that are installed.
    families: Vec<String>,
    /// The state of the control-plane database.
    database: DatabaseState,
    /// Why it is not ready.
    #[serde(skip_serializing_if = "Option::is_none")]
    database_error: Option<String>,
}

/// Whether the control-plane database can be used.
#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum DatabaseState {
    /// It has just answered.
    Ready,
    /// It is away, or not migrated.
    Unavailable,
    /// None is configured.
    Absent,
}

async fn health(_: Call) -> Outcome<Health> {
    Ok(Health { status: "ok" })
}

async fn config(call: Call) -> Outcome<Config> {
    let Console { settings, has_database, callers, .. } = &*call.state::<Console>()?;
    let (passwords, oidc) = (*has_database && settings.passwords, *has_database && settings.oidc.is_some());
    Ok(Config { url: settings.url.clone(), passwords, oidc, instance: callers.admin_token.uid() })
}

async fn me(call: Call) -> Outcome<Caller> {
    Ok(call.caller)
}

async fn cluster(call: Call) -> Outcome<Cluster> {
    let console = call.state::<Console>()?;
    let database_error = console.store.workspace().await.err().map(|problem| problem.error);
    let database = match database_error {
        None => DatabaseState::Ready,
        Some(_) if console.has_database => DatabaseState::Unavailable,
        Some(_) => DatabaseState::Absent,
    };
    // That part is about all families, and is none itself.
    let families = console.settings.parts.keys().filter(|name| *name != "installation").cloned().collect();
    Ok(Cluster { version: env!("CARGO_PKG_VERSION"), families, database, database_error })
}
