//! What the API server itself refuses, and what the controller may and may not do.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::project::ROLE;
use bko_engine::cluster::client::{ConnectOptions, connect};
use bko_testkit::{Cluster, Test, control_plane, eventually, in_time, test};
use http_body_util::BodyExt as _;
use kube::client::Body;
use serde_json::{Value, json};

use bko_testkit::apps::platform::{Platform, path};
use bko_testkit::apps::project::{Project, text};

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(the_schema_refuses_what_cannot_be),
        test!(a_project_without_the_role_waits_for_it).variant(),
        test!(more_watches_than_one_connection_takes_all_see_a_change).variant(),
        test!(a_refused_write_fails_the_rollout_and_is_told).variant(),
        test!(an_app_outside_its_namespace_is_told_so),
    ]
}

fn is_invalid(outcome: Result<Value>) -> Result<()> {
    let status = outcome.as_ref().err().and_then(|error| error.downcast_ref::<kube::Error>());
    ensure!(matches!(status, Some(kube::Error::Api(status)) if status.code == 422), "want a 422: {outcome:?}");
    Ok(())
}

async fn the_schema_refuses_what_cannot_be(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::running(&cluster, "schema", json!({})).await?;
    is_invalid(project.patch("Release", "schema-v1", json!({"spec": {"envSecret": "other"}})).await)?;
    let source = json!({"blob": {"sha256": "a".repeat(64)}});
    is_invalid(project.patch("App", "schema", json!({"spec": {"source": source}})).await)?;
    is_invalid(project.put("Postgres", "1st", json!({"spec": {}})).await)?;

    // Without an App, so that it takes no place in the queue.
    let bare = Project::named(&cluster, "schema-bare").await?;
    bare.grant(|kind| kind == "Namespace").await?;
    bare.put("Build", "b1", json!({"spec": {"app": "a", "number": 1, "basis": "x", "source": source}})).await?;
    is_invalid(bare.patch("Build", "b1", json!({"spec": {"basis": "y"}})).await)
}

async fn a_project_without_the_role_waits_for_it(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::named(&cluster, "closed").await?;
    project.grant(|kind| kind == "Namespace").await?;
    project.put("App", "closed", json!({"spec": {"image": project.image("1").await?}})).await?;
    let status = project.reaches("NoAccess").await?;
    ensure!(status["message"].to_string().contains("bko-install app create closed"), "{status}");
    let controller = control_plane::client(&Platform::account()).await?;
    for kind in ["Secret", "Pod"] {
        let answer = controller.request_text(http::Request::get(path(kind, "")).body(Vec::new())?).await;
        ensure!(matches!(answer, Err(kube::Error::Api(status)) if status.code == 403), "it may list each {kind}");
    }

    project.grant(|_| true).await?;
    project.live(1).await?;
    project.delete("RoleBinding", ROLE).await?;
    // The API server decides from a cache. A write that it refused in mid-rollout would fail the release.
    let is_denied = async || {
        let request = http::Request::get(path("Secret", &project.namespace)).body(Vec::new())?;
        let answer = controller.request_text(request).await;
        ensure!(matches!(answer, Err(kube::Error::Api(status)) if status.code == 403), "it may still list Secrets");
        Ok(())
    };
    eventually("the right is gone", is_denied).await?;
    project.configure("A", "1").await?;
    project.reaches("NoAccess").await?;
    project.grant(|_| true).await?;
    project.live(2).await.map(drop)
}

/// An API server allows 100 streams on a connection.
async fn more_watches_than_one_connection_takes_all_see_a_change(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::named(&cluster, "many-watches").await?;
    project.grant(|_| true).await?;
    let account = Platform::account();
    let options = ConnectOptions { kubeconfig: Some(&account), context: None, user_agent: "watcher", deadline: None };
    let client = connect(&options).await?;
    let is_granted = async || {
        let request = http::Request::get(path("Secret", &project.namespace)).body(Vec::new())?;
        client.request_text(request).await?;
        Ok(())
    };
    eventually("the right is there", is_granted).await?;

    // Without a version, the API server ends a watch if its cache has not caught up with etcd within three seconds.
    let query = "?watch=true&resourceVersion=0";
    let watch = |namespace: &str| http::Request::get(path("Secret", namespace) + query).body(Body::empty());
    let mut bodies = Vec::new();
    for _ in 0..120 {
        let answer = client.send(watch(&project.namespace)?).await?;
        ensure!(answer.status() == 200 && answer.version() == http::Version::HTTP_2, "{answer:?}");
        bodies.push(answer.into_body());
    }
    // The API server authorises each stream, and not the connection.
    let answer = client.send(watch("default")?).await?;
    ensure!(answer.status() == 403 && answer.version() == http::Version::HTTP_2, "{answer:?}");

    project.put("Secret", "news", json!({"stringData": {"A": "1"}})).await?;
    for mut body in bodies {
        let mut seen = String::new();
        while !seen.contains("\"news\"") {
            let frame = in_time("a watch reports the Secret", body.frame()).await?.context("a watch has ended")??;
            seen.push_str(&String::from_utf8_lossy(frame.data_ref().context("a watch has sent trailers")?));
        }
    }
    Ok(())
}

async fn a_refused_write_fails_the_rollout_and_is_told(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "refused").await?;
    project.put("ResourceQuota", "none", json!({"spec": {"hard": {"services": "0"}}})).await?;
    project.until("ResourceQuota", "none", "/status/used/services", json!("0")).await?;
    project.deploy(json!({"image": project.image("1").await?})).await?;
    let status = project.reaches("WriteRefused").await?;
    let message = text(&status["message"]);
    ensure!(message.contains("Service \"refused-web\"") && message.contains("exceeded quota"), "{status}");
    project.release_is(1, "RolledBack").await?;
    project.delete("ResourceQuota", "none").await?;
    project.deploy(json!({})).await?;
    project.live(2).await?;
    project.get("Service", "refused-web").await.map(drop)
}

async fn an_app_outside_its_namespace_is_told_so(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::named(&cluster, "host").await?;
    project.grant(|_| true).await?;
    project.put("App", "guest", json!({"spec": {"image": project.image("1").await?}})).await?;
    let app = project.until("App", "guest", "/status/phase", json!("Failed")).await?;
    ensure!(app["status"]["conditions"][0]["message"].to_string().contains("app-guest"), "{app}");
    ensure!(project.list("Release", "").await?.is_empty());
    Ok(())
}
