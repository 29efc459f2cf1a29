//! Caches that containers share with the other runtime, and with ZFS.

use std::sync::Arc;

use anyhow::ensure;
use bko_testkit::host::{Farm, Who, cached, printed};
use bko_testkit::incus::{Incus, move_to, state_on_disk};
use bko_testkit::zfs::{below, pool, property};

use super::{HASTY, REPO, ask, networks, run, to_zero};
use crate::farm::Machine;

/// The name of some layers, and the owner of a file in them.
type Layers = (&'static str, &'static str);

const FIRST: Layers = ("first", "7:8");
const SECOND: Layers = ("second", "9:10");

/// `zfs-fuse` refuses a container's root to give a file away.
const ROOTS: Layers = ("roots", "0:0");

/// Builds a new step on layers that replace a folder and delete a file, which overlayfs notes in one way for root and
/// in another within a user namespace. They come from the cache, or not.
async fn sees_the_layers(farm: &Farm, (name, owner): Layers, round: &str, are_cached: bool) -> anyhow::Result<()> {
    let steps = [
        format!("mkdir /{name}; touch /{name}/old /{name}-deleted /{name}-owned; chown {owner} /{name}-owned"),
        format!("rm -r /{name} /{name}-deleted; mkdir /{name}; touch /{name}/new"),
        format!("echo {round}: /{name}/* /{name}-* $(stat -c %u:%g /{name}-owned)"),
    ];
    let routed = farm.route(REPO)?;
    let printed = farm.build_steps(&routed.endpoint, "incus-layers", &steps.map(|step| run(&step)).join("\n")).await?;
    ensure!(printed.contains(&format!(" {round}: /{name}/new /{name}-owned {owner}\n")), "{printed}");
    let step = printed.lines().find(|line| line.contains("[3/4] RUN")).and_then(|line| line.split(' ').next());
    ensure!(step.is_some_and(|step| printed.contains(&format!("{step} CACHED")) == are_cached), "{printed}");
    farm.complete(&routed)
}

pub(crate) async fn a_cache_goes_from_one_runtime_to_the_other_and_back(machine: Arc<Machine>) -> anyhow::Result<()> {
    let incus = Incus::start(&machine.tools).await?;
    let mut farm = Farm::at(&machine.tools, Who::Root, &[], state_on_disk()?)?;
    farm.start().await?;
    sees_the_layers(&farm, FIRST, "process", false).await?;
    farm.kill()?;
    ensure!(farm.daemons().len() == 1);

    move_to(&machine.tools, &incus.socket(), &mut farm)?;
    farm.start().await?;
    sees_the_layers(&farm, FIRST, "incus", true).await?;
    sees_the_layers(&farm, SECOND, "incus", false).await?;
    ensure!(farm.daemons().is_empty(), "a process still writes to the cache\n{}", farm.said());
    farm.kill()?;
    ensure!(incus.instances()?.len() == 1);

    farm.set_flags(&[]);
    farm.start().await?;
    ensure!(incus.instances()?.is_empty() && networks(&incus)?.is_empty(), "{}", farm.said());
    sees_the_layers(&farm, FIRST, "back", true).await?;
    sees_the_layers(&farm, SECOND, "back", true).await?;
    farm.stop().await
}

/// A container's overlays on tmpfs know no replaced folder, so its files would be back.
pub(crate) async fn a_cache_that_a_container_would_misread_is_refused(machine: Arc<Machine>) -> anyhow::Result<()> {
    let incus = Incus::start(&machine.tools).await?;
    let mut farm = Farm::up(&machine.tools, Who::Root, &[]).await?;
    sees_the_layers(&farm, FIRST, "process", false).await?;
    farm.stop().await?;
    move_to(&machine.tools, &incus.socket(), &mut farm)?;
    farm.start().await?;
    let (status, said) = ask(&farm, REPO, false)?;
    ensure!(status >= 500 && farm.said().contains("cannot be converted"), "{status} {said}\n{}", farm.said());
    farm.stop().await?;
    farm.set_flags(&[]);
    farm.start().await?;
    sees_the_layers(&farm, FIRST, "back", true).await
}

/// `zfs-fuse` maps no ids and takes no overlay, as OpenZFS before 2.2.
pub(crate) async fn containers_build_on_datasets_and_their_clones(machine: Arc<Machine>) -> anyhow::Result<()> {
    let incus = Incus::start(&machine.tools).await?;
    pool(&machine.tools, "contained", 1 << 30).await?;
    let flags =
        ["--zfs-dataset=contained/bko", "--cache-volume-gi=1", "--allow-shared-kernel-forks", "--seed-forks=true"];
    let mut farm = incus.farm(&machine.tools, &[&HASTY[..], &flags].concat())?;
    farm.start().await?;
    let routed = farm.route(REPO)?;
    ensure!(!cached(&farm.build(&routed.endpoint, "incus-zfs").await?));
    sees_the_layers(&farm, ROOTS, "incus", false).await?;
    to_zero(&incus, &mut farm, &routed).await?;
    sees_the_layers(&farm, ROOTS, "woken", true).await?;

    let (routed, fork) = (farm.route(REPO)?, farm.route_as(REPO, true)?);
    let origin = property("origin", &format!("contained/bko/{}", fork.key))?;
    ensure!(origin.starts_with(&format!("contained/bko/{}@", routed.key)), "{origin}");
    ensure!(cached(&farm.build(&fork.endpoint, "incus-zfs").await?), "the clone is cold");
    // The project's container, which runs, must not hold the fork's dataset, nor the other way round.
    for key in [&fork.key, &routed.key] {
        printed(farm.run("rm", &["--cut-builds", key])?)?;
    }
    ensure!(below("contained/bko")? == ["_pool"], "{:?}\n{}", below("contained/bko")?, farm.said());

    sees_the_layers(&farm, ROOTS, "incus", false).await?;
    farm.stop().await?;
    farm.set_flags(&flags[..2]);
    farm.start().await?;
    sees_the_layers(&farm, ROOTS, "process", true).await?;
    farm.stop().await
}
