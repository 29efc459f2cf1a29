//! Caches on the file systems that hosts have.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use anyhow::ensure;
use bko_testkit::file_system::mount;
use bko_testkit::host::{Farm, Who, cached, printed};

use crate::farm::Machine;

const REPO: &str = "github.com/acme/shop";

/// Whether the file system keeps what a step has found in a copied cache once only.
pub(crate) fn shares_blocks(cache: &Path) -> anyhow::Result<bool> {
    let found = printed(Command::new("find").arg(cache).args(["-path", "*/fs/bin/busybox", "-type", "f"]).output()?)?;
    let files: Vec<_> = found.lines().collect();
    ensure!(!files.is_empty(), "no layer in \"{}\"", cache.display());
    let mut shared = Vec::new();
    for file in &files {
        // `-s`: what is not written yet has no place.
        let extents = printed(Command::new("filefrag").args(["-s", "-v", file]).output()?)?;
        shared.push(extents.lines().any(|line| line.contains("shared")));
    }
    ensure!(shared.iter().all(|one| *one == shared[0]), "some of it only: {files:?} {shared:?}");
    Ok(shared[0])
}

pub(crate) async fn every_file_system_keeps_and_copies_caches(machine: Arc<Machine>) -> anyhow::Result<()> {
    let systems = [
        ("ext4", "dir", vec!["mkfs.ext4", "-q"]),
        ("xfs", "reflink", vec!["mkfs.xfs", "-q", "-m", "reflink=1"]),
        ("btrfs", "btrfs", vec!["mkfs.btrfs", "-q"]),
    ];
    for (name, kind, make) in systems {
        let folder = mount(name, &make, 600 << 20)?;
        let flags = [
            "--allow-unisolated-forks",
            "--seed-forks=true",
            "--idle-seconds=1",
            "--adaptive-idle-max-seconds=0",
            "--snapshot-every-seconds=1",
            "--keep-snapshots=2",
            "--cache-volume-gi=1",
        ];
        let mut farm = Farm::at(&machine.tools, Who::Root, &flags, folder.join("s"))?;
        farm.start().await?;
        let told = format!("caches: {kind}");
        farm.until("it says how caches are kept", |farm| Ok(farm.said().contains(&told))).await?;
        let key = {
            let routed = farm.route(REPO)?;
            farm.build(&routed.endpoint, "stored").await?;
            farm.complete(&routed)?;
            routed.key
        };
        let snapshots = farm.state.join("snapshots").join(&key);
        for round in 1..=3 {
            farm.until("the daemon goes to zero", |farm| Ok(farm.daemons().is_empty())).await?;
            let count = move |folder: &Path| std::fs::read_dir(folder).map_or(0, |entries| entries.flatten().count());
            let wanted = round.min(2);
            let snapshots = snapshots.clone();
            farm.until("a snapshot is there", move |_| Ok(count(&snapshots) == wanted)).await?;
            let routed = farm.route(REPO)?;
            ensure!(cached(&farm.build(&routed.endpoint, "stored").await?), "{name}");
            farm.complete(&routed)?;
        }
        // While the project's own daemon runs, too: from a snapshot, or a copy in one go.
        let own = farm.route(REPO)?;
        let fork = farm.route_as(REPO, true)?;
        ensure!(cached(&farm.build(&fork.endpoint, "stored").await?), "{name}: the fork began without a cache");
        let newest = std::fs::read_dir(&snapshots)?.flatten().map(|entry| entry.path()).max();
        for copy in newest.into_iter().chain([farm.state.join("caches").join(&fork.key)]) {
            ensure!(shares_blocks(&copy)? == (kind != "dir"), "{name}: whether \"{}\" shares blocks", copy.display());
        }
        farm.complete(&fork)?;
        farm.complete(&own)?;
        printed(farm.run("rm", &["--cut-builds", &key])?)?;
        ensure!(!snapshots.exists() && !farm.state.join("caches").join(&key).exists(), "{name}: rm left a part");
        farm.stop().await?;
        printed(Command::new("umount").arg(&folder).output()?)?;
    }
    Ok(())
}
