//! A server in use: an app with three add-ons, the node's ports, a loss of power, and the loss of its domain.

use std::collections::BTreeSet;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::{ADDRESS, eventually, k3s};

use super::{first_packet, host};
use crate::apps::addons;
use crate::apps::server::{build, deploy, get, owner, page, servers};
use bko_testkit::apps::internet::DOMAIN;
use bko_testkit::apps::world::{World, all, mentions, name};

const APP: &str = "hello";
const GUESTBOOK: &str = "guestbook";
const ENTRY: &str = "written before the restart";

/// For a server that has an owner. It has no domain afterwards.
pub(super) async fn story(world: &World) -> Result<()> {
    let (hello, guestbook) = tokio::join!(
        world.stage("a deploy and its answer", deploy(world, APP)),
        world.stage("an app with three add-ons", async {
            addons::deploy(world, GUESTBOOK).await?;
            addons::sign(world, GUESTBOOK, ENTRY).await
        }),
    );
    all([hello, guestbook])?;
    let ports = world.stage("through the node's ports", ports_keep_the_client_and_open_inwards(world)).await;
    let filtered = first_packet::a_new_pod_is_filtered_and_admitted_from_its_start(world, GUESTBOOK);
    let filtered = world.stage("a new pod's first connections", filtered).await;
    world.stage("the restart", everything_comes_back(world)).await?;
    let (signed_in, built) = tokio::join!(
        world.stage("the owner signs in", owner::signs_in(world)),
        world.stage("a build after the restart", build(world, APP, "RUN echo again >/again", 0)),
    );
    let root =
        world.stage("an image that needs root", host::an_image_that_needs_root_names_the_consent(world, APP)).await;
    let pinned = host::our_image_is_pinned(world).await;
    host::remove_our_image(world).await?;
    let again = world.stage("init again, without a domain", names_need_no_domain(world)).await;
    let reloaded = host::our_image_is_pinned(world).await;
    all([ports, filtered, signed_in, built.map(drop), root, pinned, again, reloaded])
}

/// It also replaces the edge's pod, whose successor needs the same ports.
async fn names_need_no_domain(world: &World) -> Result<()> {
    let line = world.server_line("--unset apps.routing.domain --set edge.uploadSeconds=601");
    let printed = world.ends(0, "", &owner::at_a_terminal(&line)).await?;
    ensure!(!printed.contains("/auth/owner") && !printed.contains("owner-link"), "there is an owner:\n{printed}");
    let domain = format!("{}.sslip.io", ADDRESS.replace('.', "-"));
    mentions(&printed, &[&domain])?;
    let call = format!("curl -fsS --insecure --resolve {APP}.{domain}:443:{ADDRESS} https://{APP}.{domain}");
    eventually("the app answers", async || mentions(&world.sh("", &call).await?, &[APP])).await
}

async fn ports_keep_the_client_and_open_inwards(world: &World) -> Result<()> {
    let client = get(world.internet.visitor()?.build()?, format!("https://{APP}.{DOMAIN}/cgi-bin/client")).await?;
    ensure!(client.trim() == ADDRESS, "the app takes its visitor for {client}");
    let pod = world.pods(GUESTBOOK, "web").await?.pop().context("no pod")?;
    let host = format!("{GUESTBOOK}.{DOMAIN}");
    let call = format!("curl -sS --insecure --max-time 20 --resolve {host}:443:{ADDRESS} https://{host}");
    mentions(&world.node.exec(&format!("app-{GUESTBOOK}"), name(&pod), ["sh", "-c", &call]).await?, &[ENTRY])
}

async fn everything_comes_back(world: &World) -> Result<()> {
    let before = servers(world).await?;
    k3s::restart(&world.node).await?;
    eventually("every server is ready in a new container", async || {
        let now = servers(world).await?;
        ensure!(now.is_disjoint(&before), "{:#?} are from before", now.intersection(&before).collect::<Vec<_>>());
        let pods = |all: &BTreeSet<(String, String)>| all.iter().map(|(pod, _)| pod.clone()).collect::<BTreeSet<_>>();
        let missing = &pods(&before) - &pods(&now);
        ensure!(missing.is_empty(), "{missing:#?} are not ready");
        Ok(())
    })
    .await?;
    eventually("the app answers", async || mentions(&page(world, APP).await?, &[APP])).await?;
    let kept = format!("row: {ENTRY}\ncounter: 1\nobject: {ENTRY}\n");
    eventually("the data is there", async || mentions(&page(world, GUESTBOOK).await?, &[&kept])).await
}
