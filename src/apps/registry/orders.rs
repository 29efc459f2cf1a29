//! Hands the pod that stands by for a build its order, as soon as the Build has one.
//!
//! In: `GET /orders/APP/NUMBER`, with `?wait` to be held for a while. Out: the order, or 204. IO: a watch of that Build.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Path, RawQuery, State};
use axum::http::{HeaderMap, StatusCode};
use axum::routing::get;
use bko_apps_core::api::{Build, MANAGER};
use bko_apps_core::job::{LONGEST_POLL, Order};
use bko_apps_core::project::{self, User};
use bko_apps_core::validate;
use bko_engine::cli::Global;
use bko_engine::cli::connect::connect_as;
use futures::TryStreamExt as _;
use kube::runtime::watcher::watch_object;
use kube::{Api, Client};
use tokio::sync::{OnceCell, Semaphore};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::token::caller;

/// Calls that are held at once. The other connections are for uploads and tokens.
const HELD: usize = 128;
/// For the first look at the Build.
const PATIENCE: Duration = Duration::from_secs(10);

type Answer = (StatusCode, String);

struct Orders {
    key: Arc<[u8]>,
    global: Global,
    client: OnceCell<Client>,
    held: Semaphore,
    closing: CancellationToken,
}

pub(crate) fn routes(key: Arc<[u8]>, global: Global, closing: CancellationToken) -> Router {
    let orders = Orders { key, global, client: OnceCell::new(), held: Semaphore::new(HELD), closing };
    Router::new().route("/orders/{app}/{number}", get(answer)).with_state(Arc::new(orders))
}

async fn answer(
    State(orders): State<Arc<Orders>>,
    Path((app, number)): Path<(String, u32)>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Answer {
    let Some(User::Push(id)) = caller(&orders.key, &headers) else {
        let want = "want the header X-Shpyrd-Token with the key \"token\" of this project's Secret bko-push\n";
        return (StatusCode::UNAUTHORIZED, want.into());
    };
    if validate::name(&app).is_err() {
        return (StatusCode::BAD_REQUEST, "want /orders/APP/NUMBER, with the name of an app\n".into());
    }
    let permit = query.filter(|query| query == "wait").and_then(|_| orders.held.try_acquire().ok());
    match orders.closing.run_until_cancelled(orders.look(&id, &app, number, permit.is_some())).await {
        Some(Ok(Some(order))) => (StatusCode::OK, order),
        Some(Ok(None)) => (StatusCode::NO_CONTENT, String::new()),
        Some(Err(error)) => {
            tracing::warn!(app, error, "cannot watch a Build");
            (StatusCode::SERVICE_UNAVAILABLE, "the source store cannot read Builds; see its log\n".into())
        }
        None => (StatusCode::SERVICE_UNAVAILABLE, "the server is ending; try again\n".into()),
    }
}

impl Orders {
    async fn look(&self, id: &str, app: &str, number: u32, waits: bool) -> Result<Option<String>, String> {
        let client = self.client.get_or_try_init(|| connect_as(MANAGER, &self.global)).await;
        let client = client.map_err(|failure| failure.error.map(|error| format!("{error:#}")).unwrap_or_default())?;
        let builds = Api::<Build>::namespaced(client.clone(), &project::namespace(app));
        let orders = watch_object(builds, &project::build(app, number))
            .map_ok(|build| build.and_then(|build| order_for(id, app, build)))
            .map_err(|error| error.to_string());
        let mut orders = pin!(orders);
        let first = timeout(PATIENCE, orders.try_next()).await.map_err(|_| "no answer in time")??.flatten();
        if first.is_some() || !waits {
            return Ok(first);
        }
        let mut later = pin!(orders.try_filter_map(|order| std::future::ready(Ok(order))));
        timeout(LONGEST_POLL, later.try_next()).await.unwrap_or(Ok(None))
    }
}

/// To another project, a Build with an order looks like no Build at all.
fn order_for(id: &str, app: &str, build: Build) -> Option<String> {
    let is_theirs = |order: Order| order.repo == project::farm_repo(app, id);
    build.status?.order.filter(|text| serde_json::from_str(text).is_ok_and(is_theirs))
}
