//! The daemon's memory, seen from another process namespace.

use tokio::process::Command;

use super::fixture::{Buildkitd, Companion, output};
use crate::until;

async fn probe(daemon: &Buildkitd) -> bool {
    let mut command = Command::new(crate::executable());
    command.args(["companion", "started", "--buildkit-addr", &daemon.address(), "--control-socket"]);
    command.arg(daemon.path("control/control.sock"));
    output(command).await.status.success()
}

#[tokio::test]
async fn the_startup_probe_shows_the_memory_of_a_daemon_in_another_namespace() {
    let mut daemon = Buildkitd::on_disk().await;
    assert!(!probe(&daemon).await, "there is no companion yet");
    let companion = Companion::apart(&daemon).await;
    let memory = async || companion.json("/builds").await["memoryBytes"].as_u64();
    companion.until("/readyz", 200).await;
    companion.usage().await;
    assert_eq!(memory().await, None);

    until("the probe passes", async || probe(&daemon).await).await;
    until("the memory is told", async || memory().await > Some(5 << 20)).await;
    daemon.kill().await;
    assert!(!probe(&daemon).await, "there is no daemon");
    until("a dead daemon has no memory", async || memory().await.is_none()).await;
    daemon.restart().await;
    until("the probe passes again", async || probe(&daemon).await).await;
    until("the new daemon's memory is told", async || memory().await > Some(5 << 20)).await;
}
