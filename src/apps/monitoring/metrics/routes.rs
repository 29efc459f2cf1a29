//! What the server answers, and to whom. Failures are plain text. IO: the API server and Prometheus.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use axum::body::{Body, Bytes};
use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, Method, StatusCode, Uri, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{Json, Router};
use bko_apps_core::api::{App, Release};
use bko_apps_core::config::NAMESPACE;
use bko_apps_core::disk::{self, Report};
use bko_apps_core::project::{self, User};
use bko_apps_core::validate;
use bko_base::clock::Clock;
use bko_runtime::internal::{InternalToken, guarded};
use k8s_openapi::api::core::v1::{ConfigMap, Node, PersistentVolumeClaim, Pod};
use kube::api::ListParams;
use kube::{Api, Client};
use serde_json::Value;
use tokio::sync::Semaphore;

use crate::capacity::{self, Requested};
use crate::prometheus::Prometheus;
use crate::samples::Samples;
use crate::series::{Labels, Series, Window, label};
use crate::wire::{AppMetrics, Capacity, DiskUse, MetricsQuery, TOKEN_HEADER};
use crate::{disks, kills, queries, targets, usage};

/// Answers about apps that are worked out at once. Each may hold many samples.
pub(crate) const TURNS: usize = 4;

pub(crate) struct Server {
    pub(crate) client: Client,
    pub(crate) prometheus: Prometheus,
    /// The installation's key, from which the tokens of projects derive.
    pub(crate) key: Vec<u8>,
    /// Where our servers run. A pod elsewhere may have any labels.
    pub(crate) namespaces: Vec<String>,
    pub(crate) clock: Clock,
    pub(crate) turns: Semaphore,
}

struct Refusal(StatusCode, String);

impl<E: Into<anyhow::Error>> From<E> for Refusal {
    fn from(error: E) -> Self {
        Self(StatusCode::BAD_GATEWAY, format!("{:#}", error.into()))
    }
}

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        (self.0, self.1).into_response()
    }
}

type Shared = State<Arc<Server>>;

/// `token` opens all that belongs to no project.
pub(crate) fn routes(server: Arc<Server>, token: InternalToken) -> Router {
    let mut all = Router::new().route("/cluster", get(of_cluster)).route("/cluster/samples", get(samples));
    if !server.namespaces.is_empty() {
        all = all.route("/targets/servers", get(servers)).route("/targets/kubelets", get(kubelets));
        all = all.route("/api/v1/{*path}", get(pass_on).post(pass_on));
    }
    let all = guarded(Some(token), all.with_state(server.clone())).layer(axum::middleware::map_request(as_bearer));
    let of_projects = Router::new().route("/apps/{app}", get(of_app)).route("/apps/{app}/disks", get(of_disks));
    all.merge(of_projects.with_state(server))
}

async fn as_bearer(mut request: axum::extract::Request) -> axum::extract::Request {
    let token = request.headers().get(TOKEN_HEADER).and_then(|token| token.to_str().ok());
    if let Some(bearer) = token.and_then(|token| format!("Bearer {token}").parse().ok()) {
        request.headers_mut().insert(header::AUTHORIZATION, bearer);
    }
    request
}

impl Server {
    /// The App, if the caller has the token with which its sources are uploaded.
    async fn admit(&self, name: &str, headers: &HeaderMap) -> Result<App, Refusal> {
        let refusal = || Refusal(StatusCode::UNAUTHORIZED, "expected the token of this project".into());
        let token = headers.get(TOKEN_HEADER).and_then(|token| token.to_str().ok()?.split_once(':'));
        let user = token.and_then(|(user, password)| User::authenticate(&self.key, user, password));
        let user = user.filter(|_| validate::name(name).is_ok()).ok_or_else(refusal)?;
        let app = Api::<App>::namespaced(self.client.clone(), &project::namespace(name)).get_opt(name).await;
        app.context("cannot read the app")?.filter(|app| user == User::Push(project::id(app))).ok_or_else(refusal)
    }

    async fn nodes(&self) -> anyhow::Result<Vec<Node>> {
        let nodes = Api::<Node>::all(self.client.clone()).list(&ListParams::default().match_any()).await;
        let mut nodes = nodes.context("cannot list the nodes")?.items;
        nodes.sort_by(|one, other| one.metadata.name.cmp(&other.metadata.name));
        Ok(nodes)
    }

    async fn requested(&self) -> anyhow::Result<Requested> {
        let mut params = ListParams::default().fields("status.phase!=Succeeded,status.phase!=Failed").limit(500);
        let mut requested = Requested::default();
        loop {
            let page = Api::<Pod>::all(self.client.clone()).list(&params).await.context("cannot list the pods")?;
            page.items.iter().filter_map(|pod| pod.spec.as_ref()).for_each(|pod| requested.add(pod));
            params.continue_token = page.metadata.continue_.filter(|token| !token.is_empty());
            if params.continue_token.is_none() {
                return Ok(requested);
            }
        }
    }
}

async fn of_app(
    State(server): Shared,
    Path(name): Path<String>,
    Query(query): Query<MetricsQuery>,
    headers: HeaderMap,
) -> Result<Json<AppMetrics>, Refusal> {
    let app = server.admit(&name, &headers).await?;
    let _turn = server.turns.acquire().await?;
    let releases = Api::<Release>::namespaced(server.client.clone(), &project::namespace(&name));
    let releases = releases.list(&ListParams::default()).await.context("cannot list the releases")?.items;
    let made = app.metadata.creation_timestamp.map(|time| time.0).unwrap_or_default();
    let window = Window::new(query.range, server.clock.now(), made);
    let (counters, containers) = queries::of_app(&server.prometheus, &name, &window).await?;
    let ((traffic, points), usage) = (counters.figures(&window), containers.figures(&name, &releases, query, &window));
    let (step_seconds, releases) = (window.step / 1000, usage::marks(&releases, &window));
    let out_of_memory = kills::marks(&app.status.unwrap_or_default().exits, &window);
    Ok(Json(AppMetrics { query, step_seconds, traffic, points, usage, releases, out_of_memory }))
}

async fn of_disks(
    State(server): Shared,
    Path(name): Path<String>,
    headers: HeaderMap,
) -> Result<Json<BTreeMap<String, DiskUse>>, Refusal> {
    server.admit(&name, &headers).await?;
    let (used, capacity) = queries::of_disks(&server.prometheus, &name, server.clock.now().as_millisecond()).await?;
    let namespace = project::namespace(&name);
    let claims = Api::<PersistentVolumeClaim>::namespaced(server.client.clone(), &namespace);
    let claims = claims.list(&ListParams::default()).await.context("cannot list the claims")?;
    let (claims, mut figures) = (Samples::of_claims(&claims.items), disks::figures(&used, &capacity));
    figures.retain(|claim, disk| claims.is_own_file_system(&namespace, claim, disk.capacity_bytes));
    let map = Api::<ConfigMap>::namespaced(server.client.clone(), NAMESPACE).get_opt(disk::CONFIG_MAP).await;
    let report = map.context("cannot read the report on disks")?.as_ref().and_then(Report::from_config_map);
    figures.extend(disks::reported_disks(&report.unwrap_or_default(), &namespace));
    Ok(Json(figures))
}

async fn samples(State(server): Shared) -> Result<Json<Samples>, Refusal> {
    let mut samples = Samples::list(&server.client).await.context("cannot list the pods and claims")?;
    let now = server.clock.now().as_millisecond();
    let (memory, used, capacity) = queries::of_pods_and_claims(&server.prometheus, now).await?;
    let last = |series: &Series, labels: &Labels| series.get(labels)?.values().next_back().map(|bytes| *bytes as u64);
    for labels in memory.keys() {
        samples.measure_pod(label(labels, "namespace"), label(labels, "pod"), last(&memory, labels));
    }
    for labels in used.keys() {
        let (namespace, claim) = (label(labels, "namespace"), label(labels, "persistentvolumeclaim"));
        samples.measure_claim(namespace, claim, last(&used, labels), last(&capacity, labels));
    }
    Ok(Json(samples))
}

async fn of_cluster(State(server): Shared) -> Result<Json<Capacity>, Refusal> {
    let used = queries::of_nodes(&server.prometheus, server.clock.now().as_millisecond());
    let (nodes, requested, (cpu, memory)) = futures::try_join!(server.nodes(), server.requested(), used)?;
    Ok(Json(capacity::figures(&nodes, &requested, &cpu, &memory)))
}

async fn servers(State(server): Shared) -> Result<Json<Vec<Value>>, Refusal> {
    let params = ListParams::default().labels(&targets::selector()).fields("status.phase=Running").match_any();
    let pods = Api::<Pod>::all(server.client.clone()).list(&params).await?;
    Ok(Json(pods.items.iter().filter_map(|pod| targets::of_pod(pod, &server.namespaces)).collect()))
}

async fn kubelets(State(server): Shared) -> Result<Json<Vec<Value>>, Refusal> {
    Ok(Json(server.nodes().await?.iter().filter_map(targets::of_node).collect()))
}

/// The API of the bundled Prometheus, for the likes of Grafana. Its calls that write are switched off.
async fn pass_on(
    State(server): Shared,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Result<Response, Refusal> {
    let kind = |headers: &HeaderMap| {
        HeaderMap::from_iter(headers.get(header::CONTENT_TYPE).map(|kind| (header::CONTENT_TYPE, kind.clone())))
    };
    // Without this, `..` would lead to the calls that stop Prometheus.
    if uri.path().contains(['.', '%', '\\']) {
        return Err(Refusal(StatusCode::NOT_FOUND, "no such path".into()));
    }
    let request = server.prometheus.request(method, uri.path_and_query().map_or("", |it| it.as_str()))?;
    let answer = request.headers(kind(&headers)).body(body).timeout(Duration::from_secs(30)).send().await?;
    Ok((answer.status(), kind(answer.headers()), Body::from_stream(answer.bytes_stream())).into_response())
}
