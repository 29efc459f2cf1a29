//! An API server that lists, one object a page, and annotates Releases.

use std::collections::HashMap;
use std::sync::{Arc, Mutex};

use axum::extract::{Path, Query, State};
use axum::routing::{get, patch};
use axum::{Json, Router};
use bko_apps_core::api::{App, Build, BuildPhase, Release};
use http::StatusCode;
use serde_json::{Value, json};

#[derive(Default)]
pub(crate) struct Objects {
    pub(crate) apps: Vec<App>,
    pub(crate) builds: Vec<Build>,
    pub(crate) releases: Vec<Release>,
    /// A Release that appears once Releases have been listed to their end.
    pub(crate) late: Option<Release>,
    /// So many more pages are answered.
    pub(crate) pages_left: Option<usize>,
}

impl Objects {
    pub(crate) fn add_app(&mut self, id: &str) -> &mut App {
        let mut app = App::new("shop", Default::default());
        app.metadata.namespace = Some(id.into());
        app.status.get_or_insert_default().project_id = Some(id.into());
        self.apps.push(app);
        self.apps.last_mut().unwrap()
    }

    pub(crate) fn add_build(&mut self, id: &str, phase: BuildPhase, digest: Option<&str>) {
        let mut build = Build::new("shop-b1", Default::default());
        build.metadata.namespace = Some(id.into());
        let status = build.status.get_or_insert_default();
        (status.phase, status.digest) = (Some(phase), digest.map(Into::into));
        self.builds.push(build);
    }
}

#[expect(clippy::disallowed_fields, reason = "a fixture sets the image")]
pub(crate) fn release(digest: &str) -> Release {
    let mut release = Release::new("shop-v1", Default::default());
    release.spec.image.reference = format!("registry.bko-apps.svc:5000/any@{digest}");
    release
}

pub(crate) type Cluster = Arc<Mutex<Objects>>;

/// Returns its objects, and a kubeconfig.
pub(crate) async fn start() -> (Cluster, String) {
    let (cluster, listener) = (Cluster::default(), tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap());
    let version = json!({
        "major": "1", "minor": "36", "gitVersion": "v1.36.0", "gitCommit": "", "gitTreeState": "", "buildDate": "",
        "goVersion": "", "compiler": "", "platform": "",
    });
    let routes = Router::new()
        .route("/version", get(|| async { Json(version) }))
        .route("/apis/shpyrd.io/v1alpha1/{plural}", get(list))
        .route("/apis/shpyrd.io/v1alpha1/namespaces/{namespace}/builds", get(one_build))
        .route("/apis/shpyrd.io/v1alpha1/namespaces/{namespace}/releases/{name}", patch(annotate))
        .with_state(cluster.clone());
    let kubeconfig = json!({
        "apiVersion": "v1", "kind": "Config", "current-context": "test",
        "clusters": [{"name": "test", "cluster": {"server": format!("http://{}", listener.local_addr().unwrap())}}],
        "users": [{"name": "test", "user": {}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
    });
    tokio::spawn(async { axum::serve(listener, routes).await });
    (cluster, kubeconfig.to_string())
}

async fn list(
    State(cluster): State<Cluster>,
    Path(plural): Path<String>,
    Query(query): Query<HashMap<String, String>>,
) -> Result<Json<Value>, StatusCode> {
    let objects = &mut *cluster.lock().unwrap();
    if let Some(left) = &mut objects.pages_left {
        *left = left.checked_sub(1).ok_or(StatusCode::FORBIDDEN)?;
    }
    let all = json!({"apps": objects.apps, "builds": objects.builds, "releases": objects.releases});
    let all = all[&plural].as_array().unwrap();
    let at = query.get("continue").map_or(0, |token| token.parse().unwrap());
    let next = if at + 1 < all.len() { (at + 1).to_string() } else { String::new() };
    if plural == "releases" && next.is_empty() {
        objects.releases.extend(objects.late.take());
    }
    Ok(Json(json!({"metadata": {"continue": next}, "items": Vec::from_iter(all.get(at))})))
}

async fn annotate(
    State(cluster): State<Cluster>,
    Path((_, name)): Path<(String, String)>,
    Json(change): Json<Value>,
) -> Json<Release> {
    let mut objects = cluster.lock().unwrap();
    let release = objects.releases.iter_mut().find(|release| release.metadata.name.as_ref() == Some(&name)).unwrap();
    release.metadata.annotations = bko_base::json::from_value(&change["metadata"]["annotations"]).unwrap();
    Json(release.clone())
}

async fn one_build(
    State(cluster): State<Cluster>,
    Path(namespace): Path<String>,
    Query(query): Query<HashMap<String, String>>,
) -> Result<Json<Value>, StatusCode> {
    let objects = cluster.lock().unwrap();
    let name = query["fieldSelector"].strip_prefix("metadata.name=");
    let is_it = |build: &&Build| {
        build.metadata.namespace.as_ref() == Some(&namespace) && build.metadata.name.as_deref() == name
    };
    let items: Vec<_> = objects.builds.iter().filter(is_it).collect();
    let list = json!({"metadata": {"resourceVersion": "1"}, "items": items});
    (objects.pages_left != Some(0)).then_some(Json(list)).ok_or(StatusCode::FORBIDDEN)
}
