//! A cell that requires signatures, and a registry that misbehaves.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::http_proxy::{Fault, HttpProxy};
use bko_testkit::{Node, Part, eventually};
use serde_json::json;
use tokio::net::{TcpListener, TcpStream};

use crate::delivery::app::{App, WAIT};
use crate::delivery::world::{UNRELIABLE, World, write};

/// The node's open registry behind a proxy, where pods reach it.
async fn unreliable(node: &Node) -> Result<HttpProxy> {
    let proxy = HttpProxy::start(&format!("http://{}", node.registry_address()));
    let (listener, host) = (TcpListener::bind(UNRELIABLE).await?, proxy.host());
    tokio::spawn(async move {
        while let (Ok((mut pod, _)), Ok(mut proxy)) = (listener.accept().await, TcpStream::connect(&host).await) {
            tokio::spawn(async move { tokio::io::copy_bidirectional(&mut pod, &mut proxy).await });
        }
    });
    Ok(proxy)
}

pub(crate) async fn what_runs_goes_on_until_a_version_is_verified(node: Arc<Node>) -> Result<()> {
    let world = World::installed(node).await?;
    let (proxy, direct) = (unreliable(&world.node).await?, world.node.registry_address());
    let app = App { registry: UNRELIABLE.into(), ..App::new(world, "test-prod", "guarded") };
    let source = App { registry: direct.into(), ..app.clone() };
    let sign = async |digest: &str, key: &str| {
        world.sh(&format!("bko-install pkg sign {direct}/guarded@{digest} --key {key}")).await
    };
    let mut digests = Vec::new();
    for patch in 0..4 {
        digests.push(source.push(patch, "streaming", WAIT).await?);
    }
    write("other.key", rcgen::KeyPair::generate()?.serialize_pem())?;
    for (digest, key) in digests.iter().zip(["release.key", "other.key", "release.key"]) {
        sign(digest, key).await?;
    }
    app.deploy(0, json!({})).await?;
    let pod = app.pod(&digests[0]).await?;
    let is_held_back = async |patch, reason: &str| {
        app.deploy(patch, json!({})).await?;
        let status = app.reaches(reason).await?;
        ensure!(app.pod(&digests[0]).await? == pod && app.owned("ReplicaSet").await?.len() == 1, "{status}");
        Ok(())
    };

    is_held_back(1, "SignatureRefused").await?;
    proxy.set(|seen| match seen.path.contains("/referrers/") {
        true => Fault::Answer(429, vec![("retry-after", "1".into())], String::new()),
        false => Fault::None,
    });
    is_held_back(2, "SignatureLookupFailed").await?;
    proxy.set(|_| Fault::Disconnect);
    is_held_back(0, "PullFailed").await?;
    proxy.clear();
    is_held_back(3, "Unsigned").await?;
    let lookups = || proxy.seen().iter().filter(|seen| seen.path.contains("/referrers/")).count();
    let before = lookups();
    eventually("it looks for a signature again", async || (lookups() > before).then_some(()).context("it has not"))
        .await?;
    if Part::is_soak() {
        tokio::time::sleep(Duration::from_secs(60)).await;
    }
    is_held_back(3, "Unsigned").await?;

    sign(&digests[3], "release.key").await?;
    app.pod(&digests[3]).await?;
    ensure!(world.json(&app.verb("status")).await?[0]["verified"] == digests[3]);
    app.delete().await
}
