//! Daemons that hold too much memory.

use std::sync::Arc;

use anyhow::ensure;
use bko_testkit::held::Held;
use bko_testkit::host::{Farm, Routed, Who, cached};

use crate::farm::Machine;

fn pid(farm: &Farm, routed: &Routed) -> Option<u32> {
    farm.daemons().into_iter().find(|(_, key)| *key == routed.key).map(|(pid, _)| pid)
}

pub(crate) async fn an_idle_daemon_above_its_bound_is_recycled_and_stays_warm(
    machine: Arc<Machine>,
) -> anyhow::Result<()> {
    let mut farm =
        Farm::up(&machine.tools, Who::Ordinary, &["--max-idle-memory=1Mi", "--memory-settle-seconds=1"]).await?;
    // These would be due first, but for a route, a build that nobody registered, and never having built.
    let (routed, busy, fresh) =
        (farm.route("a.example/a/routed")?, farm.route("a.example/a/busy")?, farm.route("a.example/a/fresh")?);
    farm.build(&routed.endpoint, "recycled").await?;
    farm.complete(&busy)?;
    farm.complete(&fresh)?;
    let held = Held::new();
    let command = farm.buildctl_step(&busy.endpoint, "unrecycled", &held.step())?;
    let mut build = tokio::process::Command::from(command).kill_on_drop(true).spawn()?;
    held.reached().await;
    let spared = |farm: &Farm| [&routed, &busy, &fresh].map(|project| pid(farm, project));
    let before = spared(&farm);

    let idle = farm.route("a.example/a/idle")?;
    let first = pid(&farm, &idle);
    farm.build(&idle.endpoint, "recycled").await?;
    farm.complete(&idle)?;
    farm.until("it is stopped", |farm| Ok(farm.said().contains("above --max-idle-memory"))).await?;
    farm.until("it runs again", |farm| Ok(![None, first].contains(&pid(farm, &idle)))).await?;
    let again = farm.build(&farm.route("a.example/a/idle")?.endpoint, "recycled").await?;
    ensure!(cached(&again), "{again}");
    ensure!(spared(&farm) == before && !before.contains(&None) && build.try_wait()?.is_none(), "{}", farm.said());
    Ok(())
}
