//! One rented server: the story of its guide, and what the other stories of such a server share.

pub(crate) mod guide;
mod notes;
pub(crate) mod owner;
pub(crate) mod phases;
mod release;
mod setup;

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Result, ensure};
use bko_testkit::installation::BUILDS;
use bko_testkit::{eventually, k3s};
use reqwest::Client;
use serde_json::json;

use crate::apps::load::Load;
use bko_testkit::apps::internet::DOMAIN;
use bko_testkit::apps::world::{World, all, items, mentions, name, ready, text, write};

/// A request that takes longer has failed.
const PATIENCE: Duration = Duration::from_secs(20);

/// Each ready pod that is meant to last, with the ids of its containers. Those of builds come and go.
pub(crate) async fn servers(world: &World) -> Result<BTreeSet<(String, String)>> {
    let (pods, mut found) = (world.get("/api/v1/pods").await?, BTreeSet::new());
    for pod in items(&pods["items"]) {
        let (metadata, namespace) = (&pod["metadata"], text(&pod["metadata"]["namespace"]));
        let lasts = pod["spec"]["restartPolicy"] == "Always" && metadata["deletionTimestamp"].is_null();
        if lasts && namespace != BUILDS && ready(pod)["status"] == "True" {
            let ids = items(&pod["status"]["containerStatuses"]).iter().map(|status| text(&status["containerID"]));
            found.extend(ids.map(|id| (format!("{namespace}/{}", name(pod)), id.to_owned())));
        }
    }
    Ok(found)
}

/// Creates, builds and deploys a small app of the default size, and waits for its answer over HTTPS.
pub(crate) async fn deploy(world: &World, app: &str) -> Result<()> {
    world.sh("", &format!("bko-install app create {app}")).await?;
    build(world, app, "", 0).await?;
    eventually("the app answers", async || mentions(&page(world, app).await?, &[app])).await
}

/// Deploys that app with this further step in its Dockerfile. The command must end with this code.
pub(crate) async fn build(world: &World, app: &str, step: &str, code: i32) -> Result<String> {
    let dockerfile = format!(
        "FROM busybox:1.37\nCOPY --chmod=755 client /site/cgi-bin/\nRUN echo {app} >/site/index.html\n{step}\nUSER 1000\n"
    );
    write(&format!("{app}/Dockerfile"), dockerfile)?;
    write(
        &format!("{app}/client"),
        "#!/bin/sh\nprintf 'Content-Type: text/plain\\r\\n\\r\\n%s' $HTTP_X_FORWARDED_FOR\n",
    )?;
    write(&format!("{app}/Procfile"), "web: trap 'exit 0' TERM; httpd -f -p $PORT -h /site & wait\n")?;
    write(&format!("{app}/shpyrd.yaml"), json!({"name": app, "rollout": {"watch": "0s"}}).to_string())?;
    world.ends(code, app, "bko-install app deploy --working-tree 2>&1").await
}

/// Asks an app once, through the node's port 443.
pub(crate) async fn page(world: &World, app: &str) -> Result<String> {
    get(world.internet.visitor()?.build()?, format!("https://{app}.{DOMAIN}")).await
}

pub(crate) async fn get(client: Client, url: String) -> Result<String> {
    Ok(client.get(url).timeout(PATIENCE).send().await?.error_for_status()?.text().await?)
}

/// Sends requests to an app while `work` runs. None may fail, and no server may lose its container.
pub(crate) async fn unharmed(world: &World, app: &str, work: impl Future<Output = Result<()>>) -> Result<()> {
    let (before, client) = (servers(world).await?, world.internet.visitor()?.build()?);
    let url = format!("https://{app}.{DOMAIN}");
    let load = Load::start(move |_| get(client.clone(), url.clone()));
    let (mut work, mut ticks) = (Box::pin(work), tokio::time::interval(Duration::from_millis(500)));
    let (mut memory, mut free_disk) = (0, u64::MAX);
    let worked = loop {
        let now = k3s::usage()?;
        (memory, free_disk) = (now.memory.max(memory), now.free_disk.min(free_disk));
        tokio::select! {
            worked = &mut work => break worked,
            _ = ticks.tick() => {}
        }
    };
    eprintln!(
        "at most {} MiB of memory were held, and at least {} MiB of the disk free",
        memory >> 20,
        free_disk >> 20
    );
    let answered = load.stop().await.map(drop);
    let stayed = async {
        let lost = &before - &servers(world).await?;
        ensure!(lost.is_empty(), "these containers have ended or are not ready: {lost:#?}");
        let events = world.sh("", "kubectl get events -A --field-selector reason=EvictionThresholdMet -o name").await?;
        ensure!(events.is_empty(), "the kubelet has begun to evict: {events}");
        Ok(())
    };
    all([worked, answered, stayed.await])
}
