//! A host that boots from ZFS. No test boots: [`comes_up`] applies the rule of OpenZFS's initramfs to real datasets.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use bko_farm::host::storage::Pool;
use bko_testkit::host::{Farm, Who, printed};
use bko_testkit::zfs::{below, pool, property, zfs};

use super::{FLAGS, build, kept, snapshot};
use crate::farm::Machine;

/// Fails unless a boot from `root` would mount all that it tries to, each at a place of its own.
///
/// `mount_fs` of `contrib/initramfs/scripts/zfs` takes every file system below the root dataset. It skips only
/// `canmount=off` and the mount points `none` and `legacy`, and makes no folder.
pub(super) fn comes_up(root: &str) -> anyhow::Result<()> {
    let mut taken = BTreeSet::new();
    for line in zfs(&format!("list -H -t filesystem -o name,canmount,mountpoint -r {root}"))?.lines() {
        let [name, canmount, point] = line.split('\t').collect::<Vec<_>>()[..] else { anyhow::bail!("{line}") };
        if canmount != "off" && !["none", "legacy"].contains(&point) {
            ensure!(Path::new(point).is_dir(), "the boot stops at {name}, since {point} is missing");
            ensure!(taken.insert(point.to_owned()), "the boot mounts {name} over another dataset");
        }
    }
    Ok(())
}

/// A pool with the datasets `ROOT/debian`, which is no root dataset yet, and `var` below it. Returns where that is.
async fn system(machine: &Machine, name: &str) -> anyhow::Result<PathBuf> {
    let var = pool(&machine.tools, name, 1 << 30).await?.join("var");
    zfs(&format!("create -o mountpoint=none {name}/ROOT"))?;
    zfs(&format!("create -o canmount=noauto {name}/ROOT/debian"))?;
    zfs(&format!("create -o mountpoint={} {name}/ROOT/debian/var", var.display()))?;
    Ok(var)
}

/// Makes it a root dataset as OpenZFS's guides do. Nothing mounts it, since it has `canmount=noauto`.
fn install(root: &str) -> anyhow::Result<()> {
    zfs(&format!("set mountpoint=/ {root}")).map(drop)
}

fn parent_of(farm: &Farm) -> anyhow::Result<String> {
    Ok(Pool::read(&farm.state.join("caches"))?.context("the caches are folders")?.dataset)
}

pub(crate) async fn caches_leave_the_root_dataset_and_stay_warm(machine: Arc<Machine>) -> anyhow::Result<()> {
    let (var, root) = (system(&machine, "moved").await?, "moved/ROOT/debian");
    let mut farm = Farm::at(&machine.tools, Who::Root, &FLAGS, var.join("s"))?;
    farm.start().await?;
    let (before, record) = (parent_of(&farm)?, farm.state.join("caches/zfs.json"));
    let (key, _) = build(&farm, "moved", false).await?;
    let second = snapshot(&mut farm, &before, &key).await?;
    farm.stop().await?;

    // What 58f59f6 leaves: a removed cache with a snapshot, and a cache whose state folder was deleted.
    let (removed, lost) = (format!("{before}/p0"), format!("{root}/var/bko-00000000/p1"));
    zfs(&format!("create -o mountpoint=none {root}/var/bko-00000000"))?;
    for (dataset, mark, point) in [(&removed, "v1-removed", "s/caches/p0"), (&lost, "v1", "deleted/caches/p1")] {
        let point = var.join(point);
        zfs(&format!("create -o bko:cache={mark} -o canmount=noauto -o mountpoint={} {dataset}", point.display()))?;
    }
    zfs(&format!("snapshot {removed}@bko-1"))?;
    install(root)?;
    ensure!(before.starts_with(root) && comes_up(root).is_err(), "nothing is in the way of a boot");

    let stale = std::fs::read(&record)?;
    farm.start().await?;
    let parent = parent_of(&farm)?;
    ensure!(parent == before.replace("/ROOT/debian/var", ""), "{parent}\n{}", farm.said());
    ensure!(kept(&parent)?.contains(&second) && build(&farm, "moved", false).await?.1, "the cache was left behind");
    comes_up(root)?;
    comes_up(&parent)?;
    farm.stop().await?;

    // As after a kill between the move and its record.
    std::fs::write(&record, stale)?;
    farm.start().await?;
    ensure!(parent_of(&farm)? == parent && build(&farm, "moved", false).await?.1, "the cache was not found");
    farm.stop().await?;
    std::fs::rename(&farm.state, var.join("elsewhere"))?;
    comes_up(root)
}

pub(crate) async fn no_parent_is_chosen_below_the_root_dataset(machine: Arc<Machine>) -> anyhow::Result<()> {
    let (var, root) = (system(&machine, "fresh").await?, "fresh/ROOT/debian");
    install(root)?;
    let mut farm = Farm::at(&machine.tools, Who::Root, &FLAGS, var.join("s"))?;
    farm.start().await?;
    ensure!(parent_of(&farm)?.starts_with("fresh/bko-") && below(root)? == ["var"], "{:?}", below("fresh")?);
    farm.stop().await?;
    ensure!(!farm.said().contains("will not boot"), "{}", farm.said());

    // One that is named is obeyed.
    let (parent, flag) = (format!("{root}/bko"), format!("--zfs-dataset={root}/bko"));
    let mut named = Farm::at(&machine.tools, Who::Root, &[&FLAGS[..], &[&flag]].concat(), var.join("named"))?;
    named.start().await?;
    ensure!(parent_of(&named)? == parent && named.said().contains("this host will not boot if"), "{}", named.said());
    let (key, _) = build(&named, "named", false).await?;
    snapshot(&mut named, &parent, &key).await?;
    printed(named.run("prune", &["--unused-for=0s"])?)?;
    ensure!(property("bko:cache", &format!("{parent}/{key}"))? == "v1-removed");
    comes_up(root)?;
    build(&named, "named", false).await?;
    comes_up(root)?;
    named.stop().await
}
