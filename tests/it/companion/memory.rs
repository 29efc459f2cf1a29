//! The daemon's memory, seen from another process namespace.

use rustix::process::Signal;
use tokio::process::Command;

use super::fixture::{Buildkitd, Companion, output};
use crate::until;

async fn started(daemon: &Buildkitd) -> bool {
    let mut command = Command::new(crate::executable());
    command.args(["companion", "started", "--buildkit-addr", &daemon.address(), "--control-socket"]);
    command.arg(daemon.path("control/control.sock"));
    output(command).await.status.success()
}

#[tokio::test]
#[ignore = "needs root and BuildKit; run make test"]
async fn the_hook_shows_the_memory_of_a_daemon_in_another_namespace() {
    let mut daemon = Buildkitd::on_disk().await;
    let companion = Companion::apart(&daemon).await;
    let memory = async || companion.json("/builds").await["memoryBytes"].as_u64();
    companion.until("/readyz", 200).await;
    companion.usage().await;
    assert_eq!(memory().await, None);

    until("the hook passes", async || started(&daemon).await).await;
    until("the memory is told", async || memory().await > Some(5 << 20)).await;
    daemon.signal(Signal::STOP);
    assert!(started(&daemon).await, "a daemon that listens but does not answer holds up the kubelet");
    daemon.kill().await;
    assert!(!started(&daemon).await, "there is no daemon");
    until("a dead daemon has no memory", async || memory().await.is_none()).await;
    daemon.restart().await;
    until("the hook passes again", async || started(&daemon).await).await;
    until("the new daemon's memory is told", async || memory().await > Some(5 << 20)).await;
}

#[tokio::test]
#[ignore = "needs root and BuildKit; run make test"]
async fn a_daemon_has_started_only_after_its_hook_and_while_it_is_ready() {
    let mut daemon = Buildkitd::on_disk().await;
    let companion = Companion::ready(&daemon, &[]).await;
    assert_eq!(companion.get("/started").await, (200, "false".to_owned()), "the guard does not run yet");
    until("the hook passes", async || started(&daemon).await).await;
    until("it has started", async || companion.get("/started").await.1 == "true").await;
    daemon.kill().await;
    until("a dead daemon has not started", async || companion.get("/started").await.1 == "false").await;
}

#[tokio::test]
#[ignore = "needs root and BuildKit; run make test"]
async fn the_hook_does_not_wait_for_a_companion_that_the_kubelet_cannot_restart_meanwhile() {
    let daemon = Buildkitd::on_disk().await;
    until("the hook passes", async || started(&daemon).await).await;
}
