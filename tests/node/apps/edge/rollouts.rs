//! No request fails while instances of an app, or of the edge, are replaced. The app ends at once on SIGTERM.

use std::collections::BTreeSet;

use anyhow::{Result, ensure};
use bko_apps_core::edge::{NAME, NAMESPACE, provided};
use bko_testkit::{eventually, https};
use reqwest::Client;
use serde_json::{Value, json};

use super::project::{Project, ask, post};
use super::protocols::PLAIN;
use super::{Length, traefik};
use crate::apps::load::Load;
use bko_testkit::apps::world::{World, all, name, text};

pub(super) async fn story(world: &World, length: Length) -> Result<()> {
    let app = Project { world, name: "rolling" };
    // On a busy machine the controller, Traefik and kube-proxy may each take seconds to learn that a pod is ending.
    let web = || json!({"replicas": 2, "healthCheck": {"shutdownDelay": "15s"}});
    app.start(web(), json!({})).await?;
    let mut told = vec![app.stage("connections are kept at rest", connections_are_kept(app)).await];
    for round in 0..if length == Length::Long { 2 } else { 1 } {
        let deploy = app.deploy(web(), json!({"ROUND": round.to_string()}));
        told.push(app.stage("a deploy under load", under_load(app, 2, deploy)).await);
        told.push(app.stage("a rollback under load", under_load(app, 2, app.app("rollback"))).await);
        let delete = async { app.kubectl(&format!("delete pod {} --wait=false", app.instances().await?[0])).await };
        told.push(app.stage("a deleted pod under load", under_load(app, 1, delete)).await);
    }
    all(told)
}

/// Two requests in a row reach the app from one port of the edge.
async fn connections_are_kept(app: Project<'_>) -> Result<()> {
    eventually("a connection is used twice", async || {
        let transport = traefik::transport(app.world, app.name).await?;
        ensure!(transport == provided::KEPT, "the transport is {transport}");
        for address in traefik::addresses(app.world).await? {
            let client = https::client(&app.world.internet.pebble.root, address)?.build()?;
            let (first, second) = (ask(client.get(app.url("/"))).await?, ask(client.get(app.url("/"))).await?);
            ensure!(first["peer"] == second["peer"], "they came from {} and {}", first["peer"], second["peer"]);
        }
        Ok(())
    })
    .await
}

/// 50 POSTs a second, each of which the app takes a tenth of a second for. So some are always under way.
fn posts(app: Project<'_>, client: Client) -> Load<Value> {
    let url = app.url("/?delay=100ms");
    Load::start(move |number| post(client.clone(), url.clone(), format!("request {number}\n").repeat(100)))
}

/// The change begins while connections are kept, and the load lasts until the instances that it `ends` are gone.
async fn under_load<T>(app: Project<'_>, ends: usize, change: impl Future<Output = Result<T>>) -> Result<()> {
    // Under load, another request would take the connection between those two.
    connections_are_kept(app).await?;
    let load = posts(app, app.world.internet.visitor()?.build()?);
    load.answered(10).await?;
    let old = app.instances().await?;
    Box::pin(change).await?;
    eventually("the old instances are gone", async || {
        let now = app.instances().await?;
        ensure!(now.len() == 2 && old.iter().filter(|pod| !now.contains(pod)).count() == ends, "{old:?}, now {now:?}");
        Ok(())
    })
    .await?;
    load.answered(10).await?;
    let answers = load.stop().await?;
    let pods: BTreeSet<_> = answers.iter().map(|seen| text(&seen["pod"]).to_owned()).collect();
    ensure!(old.iter().any(|pod| pods.contains(pod)), "the load has met none of {old:?}, only {pods:?}");
    Ok(())
}

/// Nor does a request fail in another way. It cuts the streams of all projects, so it runs alone.
pub(super) async fn a_new_edge_pod_answers_no_404(world: &World) -> Result<()> {
    let app = Project { world, name: PLAIN };
    app.stage("the edge is replaced under load", async {
        // A connection for each request, so that a new pod gets some in its first moment.
        let load = posts(app, world.internet.visitor()?.pool_max_idle_per_host(0).build()?);
        load.answered(10).await?;
        replace_the_edge(world).await?;
        let answers = load.stop().await?;
        let servers: BTreeSet<_> = answers.iter().map(|seen| text(&seen["headers"]["X-Forwarded-Server"][0])).collect();
        ensure!(servers.len() > 2, "only these have answered: {servers:?}");
        Ok(())
    })
    .await
}

/// Returns when the old pods are gone.
pub(super) async fn replace_the_edge(world: &World) -> Result<()> {
    let old = traefik::pods(world).await?;
    world.sh("", &format!("kubectl -n {NAMESPACE} rollout restart deployment/{NAME}")).await?;
    eventually("the edge has only new pods", async || {
        let now = traefik::pods(world).await?;
        ensure!(!now.iter().any(|pod| old.iter().any(|it| name(it) == name(pod))), "an old one is there");
        traefik::addresses(world).await.map(drop)
    })
    .await
}
