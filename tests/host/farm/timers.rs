//! Settings of the host's timers take effect.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, ensure};
use bko_farm_core::settings::Settings;
use bko_testkit::host::{Farm, Who};
use rustix::process::{Pid, Signal, kill_process};

use crate::farm::Machine;

/// By default this daemon would be restarted for its memory, and its crash would not count as a failed start.
pub(crate) async fn a_daemon_is_judged_no_sooner_than_it_is_set(machine: Arc<Machine>) -> anyhow::Result<()> {
    let flags = ["--max-idle-memory=1Mi", "--memory-settle-seconds=3600", "--min-uptime-seconds=3600"];
    let mut farm = Farm::up(&machine.tools, Who::Ordinary, &flags).await?;
    let routed = farm.route("a.example/a/timers")?;
    farm.build(&routed.endpoint, "timers").await?;
    farm.complete(&routed)?;
    let before = farm.daemons();
    tokio::time::sleep(Settings::default().memory_settle + Duration::from_secs(3)).await;
    ensure!(farm.daemons() == before && !farm.said().contains("above --max-idle-memory"), "{}", farm.said());

    let (pid, _) = before.first().context("no daemon")?;
    kill_process(Pid::from_raw(i32::try_from(*pid)?).context("no process")?, Signal::KILL)?;
    farm.until("its start has failed", |farm| Ok(farm.said().contains("the daemon did not start"))).await
}
