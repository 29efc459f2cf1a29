//! The edge needs neither controller nor console to serve an app that is awake.

use anyhow::{Result, ensure};
use bko_testkit::eventually;

use super::project::{Project, ask};
use super::protocols::PLAIN;
use super::{Length, rollouts};
use bko_testkit::apps::world::{World, all, items, name, ready, text};

/// Namespace and Deployment of each.
const OURS: [(&str, &str); 2] = [("bko-apps", "bko-apps"), ("bko-console", "console")];

/// It stops what all projects need, so it runs alone.
pub(crate) async fn without_controller_and_console(
    world: &World,
    work: impl Future<Output = Result<()>>,
) -> Result<()> {
    let app = Project { world, name: PLAIN };
    let told = async {
        app.stage("controller and console end", scale(world, 0)).await?;
        Box::pin(work).await
    };
    all([told.await, app.stage("controller and console return", scale(world, 1)).await])
}

pub(crate) async fn public_apps_serve(world: &World, length: Length) -> Result<()> {
    let app = Project { world, name: PLAIN };
    let served = app.stage("without controller and console", async {
        ask(world.internet.visitor()?.build()?.get(app.url("/"))).await?;
        a_moved_pod_serves(app).await?;
        if length == Length::Long {
            rollouts::replace_the_edge(world).await?;
        }
        app.serves(&app.host()).await
    });
    served.await
}

/// Returns when each has so many pods, all ready, and none that is ending.
async fn scale(world: &World, replicas: usize) -> Result<()> {
    for (namespace, deployment) in OURS {
        world.sh("", &format!("kubectl -n {namespace} scale deployment/{deployment} --replicas {replicas}")).await?;
    }
    for (namespace, deployment) in OURS {
        eventually(&format!("{deployment} has {replicas} pods"), async || {
            let list = world.get(&format!("/api/v1/namespaces/{namespace}/pods")).await?;
            let pods: Vec<_> = items(&list["items"]).iter().filter(|pod| name(pod).starts_with(deployment)).collect();
            ensure!(pods.len() == replicas, "it has {}", pods.len());
            ensure!(pods.iter().all(|pod| ready(pod)["status"] == "True"), "one is not ready");
            Ok(())
        })
        .await?;
    }
    Ok(())
}

async fn a_moved_pod_serves(app: Project<'_>) -> Result<()> {
    let (old, client) = (app.instances().await?, app.world.internet.visitor()?.build()?);
    app.kubectl("delete pods --all --grace-period=1").await?;
    let seen = eventually("an answer", async || ask(client.get(app.url("/"))).await).await?;
    ensure!(!old.iter().any(|pod| pod == text(&seen["pod"])), "the old pod has answered");
    Ok(())
}
