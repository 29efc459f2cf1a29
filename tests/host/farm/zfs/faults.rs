//! A full pool, kills, a reboot, and hosts that lack something.

use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::ensure;
use bko_testkit::host::{Farm, PROGRAMS, ROOM, Who, printed};
use bko_testkit::zfs::{below, property, zfs};
use serde_json::json;

use super::{REPO, build, farm_on, kept, restore, snapshot};
use crate::farm::Machine;

pub(crate) async fn a_full_pool_is_told_and_loses_no_snapshot(machine: Arc<Machine>) -> anyhow::Result<()> {
    let mut farm = farm_on(&machine, "full", 256 << 20).await?;
    farm.start().await?;
    let (key, _) = build(&farm, "full", false).await?;
    let second = snapshot(&mut farm, "full/bko", &key).await?;
    farm.stop().await?;
    zfs("create full/others")?;
    let mut filler = std::fs::File::create(Path::new(ROOM).join("full/others/filler"))?;
    while filler.write_all(&vec![1; 1 << 17]).is_ok() {}
    drop(filler);

    farm.start().await?;
    let arch = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
    let (status, body) = farm.post("/route", &json!({"repo": "github.com/acme/other", "arch": arch}))?;
    ensure!(status == 503 && body.contains("are free on the pool of") && body.contains("prune"), "{status}: {body}");
    let table = printed(farm.run("ps", &["--all"])?)?;
    ensure!(table.contains("the pool of \"full/bko\" is nearly full") && table.contains("shop"), "{table}");
    ensure!(kept("full/bko")? == [second.clone()], "a snapshot was lost");

    zfs("unmount full/others")?;
    farm.until("the room is given back", |_| Ok(zfs("destroy full/others").is_ok())).await?;
    restore(&mut farm, &key, &second).await?;
    ensure!(build(&farm, "full", false).await?.1, "the cache did not come back");
    farm.stop().await
}

/// A `zfs` that kills its caller after as many changes as the file `left` says.
const KILLER: &str = r#"#!/bin/sh
/tmp/hostpath_pv/bin/zfs "$@" || exit
left=$(cat "${0%/*}/left" 2>/dev/null) && [ "$1" != get ] || exit 0
echo $((left - 1)) >"${0%/*}/left"
[ "$left" != 1 ] || kill -9 $PPID
"#;

/// A `zfs` that returns late from a snapshot, so that the cache stays held.
const LINGERER: &str = r#"#!/bin/sh
/tmp/hostpath_pv/bin/zfs "$@" || exit
[ "$1" != snapshot ] || sleep 3
"#;

/// Makes a script the farm's `zfs`, and returns its folder.
fn replace_zfs(farm: &mut Farm, name: &str, script: &str) -> anyhow::Result<PathBuf> {
    let folder = Path::new(ROOM).join(name);
    std::fs::create_dir(&folder)?;
    std::fs::write(folder.join("zfs"), script)?;
    std::fs::set_permissions(folder.join("zfs"), std::fs::Permissions::from_mode(0o755))?;
    let path = format!("{}:{PROGRAMS}:/usr/bin:/bin:/usr/sbin:/sbin", folder.display());
    farm.set_env(&[("PATH", Path::new(&path))]);
    Ok(folder)
}

pub(crate) async fn a_prune_waits_for_a_snapshot(machine: Arc<Machine>) -> anyhow::Result<()> {
    let mut farm = farm_on(&machine, "held", 1 << 30).await?;
    replace_zfs(&mut farm, "lingerer", LINGERER)?;
    farm.start().await?;
    let (key, _) = build(&farm, "held", false).await?;
    snapshot(&mut farm, "held/bko", &key).await?;
    let said = printed(farm.run("prune", &[&key])?)?;
    ensure!(said.contains("removed its cache"), "{said}");
    farm.stop().await
}

pub(crate) async fn a_kill_after_any_command_leaves_whole_caches(machine: Arc<Machine>) -> anyhow::Result<()> {
    let mut farm = farm_on(&machine, "killed", 1 << 30).await?;
    let folder = replace_zfs(&mut farm, "killer", KILLER)?;
    farm.start().await?;
    for commands in 1.. {
        let (key, _) = build(&farm, "killed", false).await?;
        let fork = format!("fork{key}");
        let remove = |farm: &Farm, key: &str| printed(farm.run("rm", &["--cut-builds", key])?);
        std::fs::write(folder.join("left"), commands.to_string())?;
        let forked = farm.route_as(REPO, true).and_then(|routed| farm.complete(&routed));
        let ended = forked.and_then(|()| remove(&farm, &key));
        std::fs::remove_file(folder.join("left"))?;
        if ended.is_err() {
            farm.until("up is killed", |farm| Ok(farm.ended()?.is_some())).await?;
            farm.start().await?;
        }
        ensure!(build(&farm, "killed", true).await?.1, "after {commands} commands the fork has no whole cache");
        build(&farm, "killed", false).await?;
        remove(&farm, &fork)?;
        remove(&farm, &key)?;
        ensure!(below("killed/bko")? == ["_pool"], "after {commands} commands: {:?}", below("killed/bko")?);
        if ended.is_ok() {
            ensure!(commands > 6, "only {commands} commands were seen");
            break;
        }
    }
    farm.stop().await
}

pub(crate) async fn after_a_reboot_nothing_is_written_into_a_mount_point(machine: Arc<Machine>) -> anyhow::Result<()> {
    let mut farm = farm_on(&machine, "boot", 1 << 30).await?;
    farm.start().await?;
    let (key, _) = build(&farm, "boot", false).await?;
    let (dataset, point) = (format!("boot/bko/{key}"), farm.state.join("caches").join(&key));
    let reboot = async |farm: &mut Farm| {
        farm.stop().await?;
        zfs(&format!("unmount {dataset}"))?;
        zfs("unmount boot/bko/_pool")?;
        std::fs::create_dir_all(&point)?;
        ensure!(std::fs::read_dir(&point)?.next().is_none(), "something was written beneath the dataset");
        Ok(())
    };
    reboot(&mut farm).await?;
    farm.start().await?;
    ensure!(build(&farm, "boot", false).await?.1, "the cache was not mounted");

    reboot(&mut farm).await?;
    std::fs::write(point.join("stray"), "")?;
    farm.start().await?;
    let refused = farm.route(REPO).unwrap_err().to_string();
    ensure!(refused.contains("move the files away") && property("mounted", &dataset)? == "no", "{refused}");
    farm.stop().await?;
    std::fs::remove_file(point.join("stray"))?;

    // Its state folder moves.
    zfs("unmount boot/bko/_pool")?;
    let moved = farm.state.with_extension("moved");
    std::fs::rename(&farm.state, &moved)?;
    farm.state = moved;
    farm.start().await?;
    ensure!(build(&farm, "boot", false).await?.1, "the cache did not move along");
    farm.stop().await
}

fn refuses(farm: &Farm, code: i32, words: &str) -> anyhow::Result<()> {
    let output = farm.up_command().output()?;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(
        output.status.code() == Some(code) && said.contains(words),
        "no \"{words}\" with {}: {said}",
        output.status
    );
    Ok(())
}

pub(crate) async fn what_a_host_lacks_is_named(machine: Arc<Machine>) -> anyhow::Result<()> {
    let mut farm = farm_on(&machine, "lacks", 1 << 30).await?;
    farm.start().await?;
    let routed = farm.route(REPO)?;
    farm.complete(&routed)?;
    let other = |who, flags: &[&str]| Farm::new(&machine.tools, who, flags);
    refuses(&other(Who::Root, &["--storage=zfs"])?, 1, "is not on ZFS; choose a parent dataset with --zfs-dataset")?;
    refuses(&other(Who::Root, &["--zfs-dataset=absent/bko"])?, 1, "there is no pool \"absent\"")?;
    refuses(&other(Who::Root, &["--zfs-dataset=lacks/bko"])?, 1, "give this farm its own parent dataset")?;
    refuses(&other(Who::Root, &["--zfs-dataset=/lacks/bko"])?, 2, "not a mount point")?;
    refuses(&other(Who::Root, &["--zfs-dataset=lacks/x", "--storage=dir"])?, 2, "for --storage zfs only")?;
    refuses(&other(Who::Ordinary, &["--zfs-dataset=lacks/x"])?, 1, "only root can mount datasets")?;
    // A machine's own program is found wherever `PATH` leads.
    if !["/usr/bin/zfs", "/usr/sbin/zfs", "/sbin/zfs"].iter().any(|file| Path::new(file).exists()) {
        let mut bare = other(Who::Root, &["--zfs-dataset=lacks/x", &format!("--buildkit={PROGRAMS}")])?;
        bare.set_env(&[("PATH", Path::new("/usr/bin:/bin"))]);
        refuses(&bare, 1, "apt-get install zfsutils-linux")?;
    }

    farm.stop().await?;
    for flag in ["--storage=dir", "--zfs-dataset=lacks/x"] {
        farm.set_flags(&[flag]);
        refuses(&farm, 1, "the caches of this state folder are datasets below \"lacks/bko\"")?;
    }
    farm.set_flags(&[]);
    farm.start().await?;
    printed(farm.run("rm", &["--cut-builds", &routed.key])?)?;
    farm.stop().await?;
    farm.set_flags(&["--storage=dir"]);
    farm.start().await?;
    ensure!(below("lacks")? == ["bko"], "{:?}", below("lacks")?);
    farm.stop().await
}
