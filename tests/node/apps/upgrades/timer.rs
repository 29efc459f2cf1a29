//! Runs the command of the installed timer, since the node has no systemd. Each run writes `upgrade-NN.log`.

use std::os::unix::process::ExitStatusExt as _;
use std::process::ExitStatus;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::ROOT;
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::Value;
use tokio::time::timeout;

use super::releases::INSTALLED;
use bko_testkit::apps::world::{HOME, World, text};

/// `cluster verify` runs twice in an upgrade, and takes longer than all the rest.
pub(super) const SKIP_VERIFY: &str = "--skip-verify";

const UNIT: &str = "/etc/systemd/system/bko-upgrade.service";
const RUN_TIMEOUT: Duration = Duration::from_secs(45 * 60);

static RUNS: AtomicU32 = AtomicU32::new(0);

/// A run that has ended.
pub(super) struct Run {
    status: ExitStatus,
    /// Its last line of JSON, if it has printed one.
    outcome: Value,
    printed: String,
}

impl Run {
    pub(super) fn was_killed(&self) -> bool {
        self.status.signal() == Some(Signal::KILL.as_raw())
    }

    /// Such as `upgraded`. Empty if it has none.
    pub(super) fn result(&self) -> &str {
        text(&self.outcome["result"])
    }

    /// Requires this exit code and result, and these words in the result's message.
    pub(super) fn has_ended(&self, code: i32, result: &str, words: &str) -> Result<()> {
        let Self { status, outcome, printed } = self;
        ensure!(
            status.code() == Some(code) && self.result() == result && text(&outcome["message"]).contains(words),
            "the timer's command ended with {status}; want {code}, {result:?} and {words:?}:\n{printed}"
        );
        Ok(())
    }
}

/// The command line in the unit that `cluster prepare` has written.
pub(super) fn command() -> Result<String> {
    let unit = std::fs::read_to_string(UNIT).with_context(|| format!("cannot read {UNIT}"))?;
    let line = unit.lines().find_map(|line| line.strip_prefix("ExecStart="));
    line.map(str::to_owned).with_context(|| format!("{UNIT} has no command:\n{unit}"))
}

pub(super) async fn run(world: &World, flags: &str) -> Result<Run> {
    run_until(world, flags, std::future::pending()).await
}

/// Runs the command of an owner instead of the timer's.
pub(super) async fn run_by_hand(world: &World, flags: &str) -> Result<Run> {
    run_line(world, &format!("{INSTALLED} cluster upgrade --yes --json {flags}"), std::future::pending()).await
}

/// Ends the run and its children by SIGKILL when `moment` comes, unless it has ended by then.
pub(super) async fn run_until(world: &World, flags: &str, moment: impl Future<Output = Result<()>>) -> Result<Run> {
    run_line(world, &format!("{} --json {flags}", command()?), moment).await
}

async fn run_line(world: &World, line: &str, moment: impl Future<Output = Result<()>>) -> Result<Run> {
    let log = format!("{ROOT}/logs/upgrade-{:02}.log", RUNS.fetch_add(1, Ordering::Relaxed) + 1);
    // A server trusts the authority of its own certificates, which here is Pebble.
    let script = format!("export SSL_CERT_FILE={HOME}/roots.pem; cd /; exec {line} >{log} 2>&1");
    let mut child = world.shell("", &script)?.process_group(0).spawn()?;
    let group = child.id().and_then(|id| Pid::from_raw(i32::try_from(id).ok()?)).context("it has no process ID")?;
    let reached = tokio::select! {
        _ = child.wait() => None,
        reached = timeout(RUN_TIMEOUT, Box::pin(moment)) => Some(reached),
    };
    if reached.is_some() {
        kill_process_group(group, Signal::KILL)?;
    }
    let (status, printed) = (child.wait().await?, std::fs::read_to_string(&log)?);
    eprintln!("{:>17}  {log} ends with: {}", "", printed.lines().last().unwrap_or_default());
    if let Some(reached) = reached {
        reached.with_context(|| format!("the timer's command hangs:\n{printed}"))??;
    }
    let outcome = printed.lines().rev().find_map(|line| serde_json::from_str::<Value>(line).ok());
    Ok(Run { status, outcome: outcome.unwrap_or_default(), printed })
}
