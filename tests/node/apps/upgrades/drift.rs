//! Objects that somebody has deleted or edited are reported once, with a command that repairs them.

use anyhow::{Result, ensure};
use serde_json::Value;

use super::observe::Inbox;
use super::{Scene, init};
use crate::apps::unattended::within;
use bko_testkit::apps::world::{World, all, mentions, text};

const REPAIR_FLAG: &str = "--force-conflicts";
/// No request of the story passes these two Services.
const DAMAGE: &str = r#"kubectl -n bko-apps-edge delete service console
    kubectl -n bko-apps-edge patch service nothing -p '{"spec": {"selector": {"app.kubernetes.io/name": "nobody"}}}'"#;

pub(super) async fn is_reported_once(scene: &Scene<'_>) -> Result<()> {
    let (world, inbox) = (scene.world, Inbox::open(scene.hook)?);
    world.sh("", DAMAGE).await?;
    let reported = Box::pin(is_reported(world, &inbox)).await;
    all([reported, init(world, REPAIR_FLAG).await])?;
    compare_now(world).await?;
    await_states(&inbox, &["failing", "resolved"]).await.map(drop)
}

async fn is_reported(world: &World, inbox: &Inbox<'_>) -> Result<()> {
    compare_now(world).await?;
    let message = await_states(inbox, &["failing"]).await?.remove(0);
    mentions(
        text(&message["detail"]),
        &["bko-apps-edge/console was deleted", "bko-apps-edge/nothing: .spec.selector"],
    )?;
    ensure!(message["command"] == format!("bko-install cluster init {REPAIR_FLAG}"), "{message}");
    // A second comparison finds the same, which must not be reported again.
    compare_now(world).await
}

/// The console compares when it starts, and then only every five minutes.
async fn compare_now(world: &World) -> Result<()> {
    let script = "kubectl -n bko-console delete pods -l app.kubernetes.io/name=bko-console
        kubectl -n bko-console rollout status deployment/console";
    world.sh("", script).await.map(drop)
}

/// Waits until the messages about drift have exactly these states.
async fn await_states(inbox: &Inbox<'_>, states: &[&str]) -> Result<Vec<Value>> {
    within(8, &format!("the messages about drift are {states:?}"), async || {
        let messages = inbox.messages(|message| message["kind"] == "drift")?;
        ensure!(messages.iter().map(|message| text(&message["state"])).eq(states.iter().copied()), "{messages:#?}");
        Ok(messages)
    })
    .await
}
