//! The console's paths. They know no listener, so others can be merged with them.

use std::sync::Arc;

use axum::Router;
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse as _, Response};
use axum::routing::get;
use bko_base::dns;
use serde::Deserialize;

use crate::account::Account;
use crate::metrics::Metrics;
use crate::pages::{self, is_browser};
use crate::waking::{Outcome, Waker};

/// What the handlers share.
#[derive(Clone)]
pub(crate) struct Console {
    pub(crate) waker: Arc<Waker>,
    pub(crate) account: Account,
    pub(crate) metrics: Metrics,
}

pub(crate) fn router(console: Console) -> Router {
    Router::new()
        .route("/.well-known/acme-challenge/{token}", get(challenge))
        .route("/edge/wake", get(wake))
        .route("/edge/maintenance", get(maintenance))
        .fallback(async |headers: HeaderMap| pages::NOT_FOUND.answer(None, &headers))
        .with_state(console)
}

async fn challenge(State(console): State<Console>, Path(token): Path<String>, headers: HeaderMap) -> Response {
    let Some(answer) = console.account.answer(&token) else { return pages::NOT_FOUND.answer(None, &headers) };
    console.metrics.challenges.inc();
    ([(header::CONTENT_TYPE, "text/plain")], pages::ALWAYS, answer).into_response()
}

#[derive(Deserialize)]
struct Check {
    /// No other check follows in the chain.
    #[serde(default)]
    last: bool,
}

/// Traefik goes on after 200, and gives any other answer to its client.
async fn wake(State(console): State<Console>, Query(Check { last }): Query<Check>, headers: HeaderMap) -> Response {
    let Some(host) = checked_host(&headers) else { return pages::NOT_FOUND.answer(None, &headers) };
    // A page that reloads itself would lose what a form has sent.
    let can_reload = is_browser(&headers) && headers.get("x-forwarded-method").is_none_or(|method| method == "GET");
    let outcome = console.waker.check(&host, can_reload).await;
    console.metrics.checked(outcome.as_str());
    let page = match outcome {
        Outcome::Passed => return StatusCode::OK.into_response(),
        Outcome::Late | Outcome::Unreachable if !last => return StatusCode::OK.into_response(),
        Outcome::Page => pages::WAKING,
        Outcome::Late => pages::LATE,
        Outcome::Unreachable => pages::UNREACHABLE,
        Outcome::Crowded => pages::CROWDED,
        Outcome::Unknown => pages::UNKNOWN,
    };
    page.answer(Some(&host), &headers)
}

async fn maintenance(headers: HeaderMap) -> Response {
    let Some(host) = checked_host(&headers) else { return pages::NOT_FOUND.answer(None, &headers) };
    pages::MAINTENANCE.answer(Some(&host), &headers)
}

/// The host that Traefik asks about, as an Ingress spells it. A visitor's own request to the console has none: there
/// both headers name the console.
fn checked_host(headers: &HeaderMap) -> Option<String> {
    let host = |header: &str| {
        let name = headers.get(header)?.to_str().ok()?.split(':').next()?;
        Some(name.strip_suffix('.').unwrap_or(name).to_ascii_lowercase())
    };
    host("x-forwarded-host").filter(|name| dns::is_name(name) && Some(name) != host("host").as_ref())
}

#[cfg(test)]
mod tests;
