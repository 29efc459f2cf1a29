//! Answers searches of the log store, on every replica. Failures are plain text. IO: the API server and the store.
//!
//! A caller names an app and presents that project's token. The app's UID is read from the cluster and never from the
//! request, so no request can name the lines of another app, or of an earlier app of the same name.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::{Path, Query, State};
use axum::routing::get;
use axum::{Json, Router};
use bko_apps_core::api::App;
use bko_apps_core::project::{self, PUSH_SECRET};
use bko_apps_core::validate;
use bko_runtime::http::{Bounds, Timeouts};
use http::{HeaderMap, StatusCode};
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client};
use serde::Deserialize;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio_util::sync::CancellationToken;

use super::record::Record;
use super::wire::{Found, Search, StoredLine, TOKEN_HEADER};
use super::{Store, context, query};

const MAX_CONCURRENT_SEARCHES: usize = 4;
/// The most bytes that are read from the store for one search.
pub(super) const MAX_ANSWER_BYTES: usize = 4 << 20;

struct Searcher {
    client: Client,
    store: Arc<Store>,
    slots: Semaphore,
}

type Refusal = (StatusCode, String);

#[derive(Deserialize)]
struct Parameters {
    /// A [`Search`] in JSON.
    search: String,
}

/// Serves `GET /apps/{app}/logs` until `shutdown`.
pub(crate) async fn serve(listener: TcpListener, client: Client, store: Arc<Store>, shutdown: CancellationToken) {
    let searcher = Arc::new(Searcher { client, store, slots: Semaphore::new(MAX_CONCURRENT_SEARCHES) });
    let routes = Router::new().route("/apps/{app}/logs", get(answer)).with_state(searcher);
    let bounds = Bounds::new("search", Timeouts::new(Duration::from_secs(30)), 128);
    bko_runtime::http::run(listener, routes, bounds, None, shutdown).await;
}

async fn answer(
    State(searcher): State<Arc<Searcher>>,
    Path(name): Path<String>,
    Query(parameters): Query<Parameters>,
    headers: HeaderMap,
) -> Result<Json<Found>, Refusal> {
    let app_uid = authorize(&searcher.client, &name, &headers).await?;
    let invalid = |why: String| (StatusCode::BAD_REQUEST, why);
    let search = bko_base::json::from_slice::<Search>(parameters.search.as_bytes());
    let search = search.map_err(|error| invalid(format!("the search is not valid: {error}")))?;
    search.validate().map_err(invalid)?;
    let _slot = searcher.slots.acquire().await;
    let found = find(&searcher.store, &app_uid, &search).await;
    found.map(Json).map_err(|error| (StatusCode::BAD_GATEWAY, error.root_cause().to_string()))
}

/// Returns the app's UID, if the caller has the token with which the app's sources are uploaded.
async fn authorize(client: &Client, name: &str, headers: &HeaderMap) -> Result<String, Refusal> {
    let unauthorized = || (StatusCode::UNAUTHORIZED, "the request lacks this project's token".to_owned());
    let presented = headers.get(TOKEN_HEADER).and_then(|token| token.to_str().ok());
    let presented =
        presented.filter(|token| !token.is_empty() && validate::name(name).is_ok()).ok_or_else(unauthorized)?;
    let namespace = project::namespace(name);
    let secrets = Api::<Secret>::namespaced(client.clone(), &namespace);
    let apps = Api::<App>::namespaced(client.clone(), &namespace);
    let (secret, app) =
        tokio::try_join!(secrets.get_opt(PUSH_SECRET), apps.get_metadata_opt(name)).map_err(unreadable)?;
    let token = secret.and_then(|secret| secret.data?.remove("token")).ok_or_else(unauthorized)?;
    // Comparing digests takes a time that says nothing about the token.
    let digest = |token: &str| project::keyed(b"log search", token.trim());
    if digest(presented) != digest(&String::from_utf8_lossy(&token.0)) {
        return Err(unauthorized());
    }
    app.and_then(|app| app.metadata.uid).ok_or_else(unauthorized)
}

fn unreadable(error: kube::Error) -> Refusal {
    match error {
        // The same Role opens the project's logs, so nothing of this app has been stored either.
        kube::Error::Api(status) if status.code == 403 => {
            (StatusCode::CONFLICT, "the forwarder has no access to this project".into())
        }
        error => (StatusCode::BAD_GATEWAY, format!("the forwarder cannot read the app: {error}")),
    }
}

async fn find(store: &Store, app_uid: &str, search: &Search) -> anyhow::Result<Found> {
    let (lines, dropped) = (query::lines(app_uid, search), query::dropped(app_uid, search));
    let limit = search.max_matches();
    // One line more than the limit shows whether older lines match.
    let ((mut records, is_cut), (sums, _)) =
        tokio::try_join!(store.select(&lines, limit + 1, MAX_ANSWER_BYTES), store.select(&dropped, 1, 1024))?;
    records.sort_by_cached_key(Record::order);
    let excess = records.len().saturating_sub(limit as usize);
    records.drain(..excess);
    let (records, has_left_out) = if search.has_context() {
        context::surround(store, app_uid, search, records).await?
    } else {
        (records.into_iter().map(|record| (record, false)).collect(), false)
    };
    let line = |(Record { time, text, raw, instance, pod, .. }, context)| StoredLine {
        time,
        instance,
        pod,
        text: if raw.is_empty() { text } else { raw },
        context,
    };
    Ok(Found {
        lines: records.into_iter().map(line).collect(),
        has_more: is_cut || excess > 0 || has_left_out,
        // The sum of no rows is NaN.
        dropped: sums.first().and_then(|sum| sum.dropped.parse().ok()).unwrap_or(0),
    })
}

#[cfg(test)]
mod tests;
