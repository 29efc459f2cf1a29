//! The dashboard of this farm, and the calls of the control socket that give links, erase logs and report usage.

use std::sync::Arc;

use axum::extract::{Path, Query};
use axum::http::StatusCode;
use axum::routing::{get, post};
use axum::{Json, Router};
use bko_api::Endpoint;
use bko_dashboard::Section;
use bko_dashboard::host::{Config, Dashboard, LINK_LIFETIME};
use bko_farm_dashboard::{Backend, State, erase_log};
use bko_farm_history_core::question::Question;
use bko_farm_history_core::usage::UsageQuery;
use serde::Deserialize;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::control::{Info, Link};
use crate::layout::Layout;

static SECTIONS: [Section; 2] = [("farm", &bko_farm_dashboard::PAGES), ("host", &bko_farm_dashboard::host::PAGES)];

fn endpoints() -> Vec<Endpoint> {
    [bko_farm_dashboard::endpoints(), bko_farm_dashboard::host::endpoints()].concat()
}

/// Serves it until `closing`. A failure only leaves the farm without one.
pub(super) fn start(
    listener: TcpListener,
    backend: Arc<dyn Backend>,
    (layout, info): (&Layout, &Info),
    tasks: &TaskTracker,
    closing: &CancellationToken,
) -> Option<Dashboard> {
    let failed = |error: String| tracing::warn!("not serving the dashboard: {error}");
    let config = Config {
        endpoints: endpoints(),
        state: Arc::new(State(backend)),
        sections: SECTIONS.into(),
        address: listener.local_addr().map_err(|error| failed(error.to_string())).ok()?,
        sessions: layout.sessions(),
        command: format!("bko-install dashboard{}", info.state_flag()),
    };
    let dashboard = Dashboard::new(config, closing.clone()).map_err(|error| failed(format!("{error:#}"))).ok()?;
    tasks.spawn(dashboard.clone().serve(listener));
    Some(dashboard)
}

pub(super) fn link(dashboard: &Dashboard) -> Result<Link, String> {
    let url = dashboard.link().map_err(|problem| problem.error)?;
    Ok(Link { url, expires_in_seconds: LINK_LIFETIME.as_secs() })
}

/// For the control socket, which only the farm's owner may open.
pub(super) fn calls(dashboard: Option<Dashboard>) -> Router {
    let Some(dashboard) = dashboard else { return Router::new() };
    let new_link =
        move || std::future::ready(link(&dashboard).map(Json).map_err(|why| (StatusCode::SERVICE_UNAVAILABLE, why)));
    Router::new().route("/dashboard/link", post(new_link))
}

#[derive(Deserialize)]
struct Erasure {
    because: String,
}

/// For the control socket too. A farm without a dashboard has a history all the same.
pub(super) fn erasures(backend: Arc<dyn Backend>) -> Router {
    let erase = move |Path(build): Path<String>, Query(Erasure { because }): Query<Erasure>| {
        let state = State(backend.clone());
        async move { Json(erase_log(&state, &build, &because).await) }
    };
    Router::new().route("/builds/{build}/erase", post(erase))
}

/// For the control socket too.
pub(super) fn usage(backend: Arc<dyn Backend>) -> Router {
    let report = move |Query(query): Query<UsageQuery>| {
        let backend = backend.clone();
        async move {
            let question = Question::Usage(query);
            Json(backend.ask(&question).await)
        }
    };
    Router::new().route("/history/usage", get(report))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_operation_that_a_page_names_exists() {
        let calls = bko_dashboard::calls(&SECTIONS).unwrap();
        let mut named = std::collections::BTreeSet::from_iter(calls.into_iter().map(|call| call.operation));
        assert!(!named.is_empty());
        named.retain(|operation| endpoints().iter().all(|endpoint| endpoint.route.id != operation));
        // One host has no apps, and a build's page stands without that read.
        assert_eq!(Vec::from_iter(named), ["getAppOverview"]);
    }
}
