//! Notifications from the controller's pod, about the disk that the real kubelet measures.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::receivers::{Https, Mode};
use bko_testkit::{Node, ROOT, eventually};
use serde_json::Value;

use bko_testkit::apps::world::{World, mentions, text};

const CHECK: &str = "bko-install cluster check || true";

pub(crate) async fn a_filling_disk_is_told_once_and_so_is_its_end(node: Arc<Node>) -> Result<()> {
    World::tell(node, async |world| {
        let told = story(world).await;
        if told.is_err() {
            let script = "set +e; bko-install cluster notify list; kubectl -n bko-apps get configmap bko-notify -o yaml
                kubectl -n bko-apps logs deployment/bko-apps --tail=30; true";
            eprintln!("{}", world.sh("", script).await?);
        }
        told
    })
    .await
}

async fn story(world: &World) -> Result<()> {
    world.install_small("--set notify.diskPercent=1 --set notify.diskSeconds=5 --set notify.delaySeconds=1").await?;
    mentions(&world.sh("", CHECK).await?, &["no receiver is configured", "cluster notify add"])?;
    let hook = Https::start(Mode::Take).await?;
    let add =
        format!("echo {}/canary | bko-install cluster notify add ops --webhook --ca-file {ROOT}/pki/ca.crt", hook.url);
    mentions(&world.stage("a test message", world.sh("", &add)).await?, &["was delivered to ops"])?;

    let first = world.stage("the disk is told", disks(&hook, &["failing"])).await?.remove(0);
    mentions(text(&first["text"]), &["The disk of the node", "is nearly full", "% is used", "Run: "])?;
    let checked = world.sh("", CHECK).await?;
    ensure!(checked.contains("notifications go to ops") && !checked.contains("are not measured"), "{checked}");
    // Neither the receivers nor the ledger are drift.
    world.sh("", "bko-install cluster status").await?;

    let restart = "kubectl -n bko-apps delete pods -l app.kubernetes.io/name=bko-apps
        kubectl -n bko-apps rollout status deployment/bko-apps; bko-install cluster notify test";
    world.stage("a new controller", world.sh("", restart)).await?;
    let higher = world.init("--set notify.diskPercent=100 --set prometheus.kubeletInsecureTls=true");
    world.stage("init keeps the receiver and the ledger", higher).await?;
    let end = world.stage("the end is told", disks(&hook, &["failing", "resolved"])).await?.remove(1);
    ensure!(end["fault"] == first["id"], "{end}");
    Ok(())
}

/// Waits until the messages about the node's disk have these states.
async fn disks(hook: &Https, states: &[&str]) -> Result<Vec<Value>> {
    eventually("the messages have come", async || {
        let mut all = hook.records()?;
        all.retain(|message| text(&message["title"]).contains("The disk of the node"));
        ensure!(all.iter().map(|message| text(&message["state"])).eq(states.iter().copied()), "{all:#?}");
        Ok(all)
    })
    .await
}
