//! What the console says about itself and about its caller.

use axum::http::header;
use axum::response::{IntoResponse as _, Response};
use bko_api::console::{GET_CLUSTER, GET_CONFIG, GET_HEALTH, GET_ME, GET_OPEN_API};
use bko_api::{Call, Caller, Content, Endpoint, Outcome};
use bko_api_core::about::{Cluster, Config, DatabaseState, Health};
use schemars::json_schema;

use crate::console::Console;

pub(super) fn endpoints() -> Vec<Endpoint> {
    vec![
        GET_HEALTH.serve(health),
        GET_CONFIG.serve(config),
        GET_OPEN_API.respond(Content::Json(|_| json_schema!({"type": "object"})), document),
        GET_ME.serve(me),
        GET_CLUSTER.serve(cluster),
    ]
}

async fn health(_: Call) -> Outcome<Health> {
    Ok(Health { status: "ok" })
}

async fn config(call: Call) -> Outcome<Config> {
    let Console { settings, has_database, callers, .. } = &*call.state::<Console>()?;
    let (passwords, oidc) = (*has_database && settings.passwords, *has_database && settings.oidc.is_some());
    Ok(Config { url: settings.url.clone(), passwords, oidc, instance: callers.admin_token.uid() })
}

async fn document(call: Call) -> Outcome<Response> {
    Ok(([(header::CONTENT_TYPE, "application/json")], call.state::<Console>()?.document.clone()).into_response())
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
