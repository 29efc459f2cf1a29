//! `bko-install exec` while the routing API asks its clients to wait.

use std::process::Stdio;
use std::time::Duration;

use bko_farm_core::provisioner::ProvisionError;

use super::farm::{Farm, KEY, Running};
use crate::router::memory::Step;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs root and BuildKit; run make test"]
async fn a_command_keeps_its_route_while_a_renewal_has_to_wait() {
    let farm = Farm::start().await;
    let script = "echo command-started >&2; read -r line; exit 7";
    let mut command = farm.verb("exec", &["--renew-interval=1s", "--", "/bin/sh", "-c", script]);
    command.stdin(Stdio::piped());
    let mut exec = Running::start(command);
    exec.until("command-started").await;

    let busy = || ProvisionError::Unavailable { message: "busy".into(), retry_after: Duration::from_secs(1) };
    farm.memory.fail(Step::Begin, busy);
    let calls = farm.memory.seen().calls[&Step::Begin];
    exec.runs_until(farm.memory.until(|seen| seen.calls[&Step::Begin] >= calls + 2)).await;
    let held = farm.memory.seen().projects[KEY].inflight.clone();
    assert_eq!(held.len(), 1);

    farm.memory.mend(Step::Begin);
    exec.runs_until(farm.memory.until(|seen| !seen.projects[KEY].inflight.contains(&held[0]))).await;
    assert_ne!(farm.inflight(), 0, "the old route was released without a new one");
    assert_ne!(farm.memory.seen().renewals, 0, "the renewal did not name the route that it replaces");

    drop(exec.child.stdin.take());
    let (code, printed) = exec.ends().await;
    assert_eq!(code, Some(7), "{printed}");
    assert!(!printed.contains("could not renew"), "{printed}");
    farm.memory.until(|seen| seen.projects[KEY].inflight.is_empty()).await;
    farm.is_clean();
}
