//! Hands the pod that stands by for a build its order, as soon as the Build has one.
//!
//! In: `GET /orders/APP/NUMBER`, with `?wait` to be held for a while. Out: the order, or 204. IO: a watch of that Build.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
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
use bko_runtime::lock;
use bko_runtime::watches::watch_object;
use futures::stream::BoxStream;
use futures::{StreamExt as _, TryStreamExt as _};
use kube::{Api, Client};
use tokio::sync::{OnceCell, Semaphore};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::token::caller;

/// Calls that are held at once. The other connections are for uploads and tokens.
const HELD: usize = 128;
/// For the first look at the Build.
const PATIENCE: Duration = Duration::from_secs(10);
/// How long the watch of a call waits for the same pod's next call.
const KEPT: Duration = Duration::from_secs(10);

type Answer = (StatusCode, String);
/// The order of a Build, at first and after each change.
type Watch = BoxStream<'static, Result<Option<String>, String>>;
/// The project's id, the app, and the build's number.
type Asker = (String, String, u32);

struct Orders {
    key: Arc<[u8]>,
    global: Global,
    client: OnceCell<Client>,
    held: Semaphore,
    watches: Watches,
    closing: CancellationToken,
}

pub(crate) fn routes(key: Arc<[u8]>, global: Global, closing: CancellationToken) -> Router {
    let held = Semaphore::new(HELD);
    let orders = Orders { key, global, client: OnceCell::new(), held, watches: Watches::default(), closing };
    Router::new().route("/orders/{app}/{number}", get(answer)).with_state(Arc::new(orders))
}

async fn answer(
    State(orders): State<Arc<Orders>>,
    Path((app, number)): Path<(String, u32)>,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Answer {
    let Some(User::Push(id)) = caller(&orders.key, &headers) else {
        let want = "expected the header X-Shpyrd-Token with the key \"token\" of this project's Secret bko-push\n";
        return (StatusCode::UNAUTHORIZED, want.into());
    };
    if validate::name(&app).is_err() {
        return (StatusCode::BAD_REQUEST, "expected /orders/APP/NUMBER, with the name of an app\n".into());
    }
    let permit = query.filter(|query| query == "wait").and_then(|_| orders.held.try_acquire().ok());
    match orders.closing.run_until_cancelled(orders.look(&id, &app, number, permit.is_some())).await {
        Some(Ok(Some(order))) => (StatusCode::OK, order),
        Some(Ok(None)) => (StatusCode::NO_CONTENT, String::new()),
        Some(Err(error)) => {
            tracing::warn!(app, error, "cannot watch a Build");
            (StatusCode::SERVICE_UNAVAILABLE, "the source store cannot read Builds; see its log\n".into())
        }
        None => (StatusCode::SERVICE_UNAVAILABLE, "the server is shutting down; try again\n".into()),
    }
}

impl Orders {
    async fn look(&self, id: &str, app: &str, number: u32, waits: bool) -> Result<Option<String>, String> {
        let client = self.client.get_or_try_init(|| connect_as(MANAGER, &self.global)).await;
        let client = client.map_err(|failure| failure.into_problem().line())?;
        let builds = Api::<Build>::namespaced(client.clone(), &project::namespace(app));
        let (asker, id, app) = ((id.to_owned(), app.to_owned(), number), id.to_owned(), app.to_owned());
        let new = watch_object(builds, &project::build(&app, number))
            .map_ok(move |build| build.and_then(|build| order_for(&id, &app, build)))
            .map_err(|error| error.to_string());
        self.watches.order(asker, new.boxed(), waits).await
    }
}

/// The watches of calls that have waited in vain, so that the next call costs no request. Each has the timer of its end.
#[derive(Clone, Default)]
struct Watches(Arc<Mutex<BTreeMap<Asker, Kept>>>);

type Kept = (Watch, AbortOnDropHandle<()>);

impl Watches {
    /// `new` is started only if no watch was kept.
    async fn order(&self, asker: Asker, mut new: Watch, waits: bool) -> Result<Option<String>, String> {
        let kept = if waits { lock(&self.0).remove(&asker).map(|(watch, _)| watch) } else { None };
        if kept.is_none() {
            let first = timeout(PATIENCE, new.try_next()).await.map_err(|_| "no response in time")??.flatten();
            if first.is_some() || !waits {
                return Ok(first);
            }
        }
        let mut watch = kept.unwrap_or(new);
        if let Ok(order) = timeout(LONGEST_POLL, next_order(&mut watch)).await {
            return order;
        }
        let (all, own) = (self.clone(), asker.clone());
        let end = tokio::spawn(async move {
            sleep(KEPT).await;
            lock(&all.0).remove(&own);
        });
        lock(&self.0).insert(asker, (watch, AbortOnDropHandle::new(end)));
        Ok(None)
    }
}

async fn next_order(watch: &mut Watch) -> Result<Option<String>, String> {
    while let Some(order) = watch.try_next().await? {
        if order.is_some() {
            return Ok(order);
        }
    }
    Ok(None)
}

/// To another project, a Build with an order looks like no Build at all.
fn order_for(id: &str, app: &str, build: Build) -> Option<String> {
    let is_theirs = |order: Order| order.repo == project::farm_repo(app, id);
    build.status?.order.filter(|text| serde_json::from_str(text).is_ok_and(is_theirs))
}

#[cfg(test)]
mod tests {
    use futures::channel::mpsc;
    use futures::stream;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_next_call_of_a_pod_goes_on_with_the_watch_of_its_last() {
        let (watches, asker) = (Watches::default(), |id: &str| (id.to_owned(), "shop".to_owned(), 2));
        let refused = || stream::iter([Err("a new watch".to_owned())]).boxed();
        let (changes, watch) = mpsc::unbounded();
        changes.unbounded_send(Ok(None)).unwrap();
        assert_eq!(watches.order(asker("a"), watch.boxed(), true).await, Ok(None));
        assert_eq!(watches.order(asker("a"), refused(), true).await, Ok(None));
        changes.unbounded_send(Ok(Some("order".into()))).unwrap();
        assert_eq!(watches.order(asker("b"), refused(), true).await, Err("a new watch".into()));
        assert_eq!(watches.order(asker("a"), refused(), true).await, Ok(Some("order".into())));

        let (changes, watch) = mpsc::unbounded();
        changes.unbounded_send(Ok(None)).unwrap();
        assert_eq!(watches.order(asker("a"), watch.boxed(), true).await, Ok(None));
        assert!(!changes.is_closed());
        sleep(2 * KEPT).await;
        assert!(changes.is_closed(), "a watch outlives the pod that asked");
    }
}
