//! A farm whose disk is small, or full.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use bko_testkit::file_system::mount;
use bko_testkit::host::{Farm, Routed, Who, printed};
use bko_testkit::{Part, eventually, repetitions};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use crate::farm::Machine;

const MB: u64 = 1_000_000;

/// A disk of its own, with a share that only root may write.
fn disk(name: &str, bytes: u64, reserved: &str) -> anyhow::Result<PathBuf> {
    mount(name, &["mkfs.ext4", "-q", "-m", reserved], bytes)
}

/// Gone, with all that is on it.
fn unmount(folder: &Path) -> anyhow::Result<()> {
    printed(Command::new("umount").arg(folder).output()?)?;
    std::fs::remove_file(folder.with_extension("img"))?;
    Ok(())
}

/// Bytes that can still be written.
fn free(folder: &Path) -> anyhow::Result<u64> {
    let stat = rustix::fs::statvfs(folder)?;
    Ok(stat.f_bavail * stat.f_frsize)
}

/// Writes into a file until so many bytes are free; to the last when 0. Root writes what is reserved, too.
fn fill(folder: &Path, name: &str, left: u64) -> anyhow::Result<()> {
    let file = folder.join(name);
    let stat = rustix::fs::statvfs(folder)?;
    let bytes = if left == 0 { u64::MAX } else { free(folder)?.saturating_sub(left) };
    let bytes = bytes.min(stat.f_bfree * stat.f_frsize);
    let count = format!("count={}", bytes.div_ceil(1 << 20) + u64::from(left == 0));
    let _ = Command::new("dd")
        .args(["if=/dev/zero", "bs=1M", "oflag=append", "conv=notrunc", &count])
        .arg(format!("of={}", file.display()))
        .output()?;
    Ok(())
}

/// A build that writes so many MB that nothing makes smaller, routed and released.
async fn build(farm: &Farm, repo: &str, name: &str, mb: u64) -> anyhow::Result<Routed> {
    let routed = farm.route(repo)?;
    let shell = format!("/bin/busybox dd if=/dev/urandom of=/layer bs=100000 count={}", mb * 10);
    let mut command = tokio::process::Command::from(farm.buildctl_step(&routed.endpoint, name, &shell)?);
    let built = printed(command.output().await?);
    let left = free(&farm.state)?;
    built.with_context(|| format!("{name} failed with {} MB free\n{}", left / MB, farm.said()))?;
    farm.complete(&routed)?;
    Ok(routed)
}

/// Keeps a daemon from answering for four seconds, from when the disk is about to need a prune.
async fn stall(farm: &Farm, key: &str) -> anyhow::Result<()> {
    let signal = |signal| {
        let own = farm.daemons().into_iter().filter(|(_, of)| of == key);
        own.filter_map(|(pid, _)| Pid::from_raw(pid.try_into().ok()?)).try_for_each(|pid| kill_process(pid, signal))
    };
    loop {
        // Sleep first: the route of the build blocks this task.
        tokio::time::sleep(Duration::from_millis(10)).await;
        if free(&farm.state)? < 400 * MB {
            break;
        }
    }
    signal(Signal::STOP)?;
    tokio::time::sleep(Duration::from_secs(4)).await;
    Ok(signal(Signal::CONT)?)
}

/// No build fails for room that idle caches hold: neither what two projects
/// write in turn, each nearly the whole disk, nor what comes faster than any
/// room could be made ahead.
pub(crate) async fn idle_caches_make_room_on_a_small_disk(machine: Arc<Machine>) -> anyhow::Result<()> {
    let folder = disk("small-disk", 1200 * MB, "5")?;
    let mut farm = Farm::at(&machine.tools, Who::Root, &["--cache-volume-gi=1"], folder.join("s"))?;
    farm.start().await?;
    // A soak goes on for minutes; otherwise each project writes once.
    let (minutes, least, prunes) = if Part::is_soak() { (repetitions(10), 6, 3) } else { (0, 2, 1) };
    let (begun, length) = (Instant::now(), Duration::from_secs(60 * u64::try_from(minutes)?));
    let mut builds = 0;
    while begun.elapsed() < length || builds < least {
        for (repo, mb) in [("one", 900), ("two", 900), ("three", 300)] {
            // The third is small: the next begins with room, and makes more while it writes.
            if repo == "three" && (builds % 5 != 2 || !Part::is_soak()) {
                continue;
            }
            build(&farm, &format!("github.com/acme/{repo}"), &format!("small-disk-{builds}"), mb).await?;
            builds += 1;
        }
    }
    farm.until("it tells of its prunes", |farm| Ok(farm.said().matches("nearly full: pruned").count() >= prunes))
        .await?;
    eprintln!("{builds} builds of 900 MB on a disk of 1.2 GB in {} s", begun.elapsed().as_secs());
    // A prune that takes longer than the next build needs to fill the disk.
    let slow = build(&farm, "github.com/acme/three", "small-disk-slow", 300).await?;
    // A daemon that is stalled before it has reported the end of its build counts as busy, and is not pruned.
    crate::farm::until_no_build(&mut farm, &slow.key).await?;
    let fast = build(&farm, "github.com/acme/one", "small-disk-fast", 900);
    tokio::try_join!(stall(&farm, &slow.key), fast)?;
    farm.stop().await?;
    // A cache whose daemon is at zero goes, too. A project keeps the idle time that it began with.
    farm.set_flags(&["--cache-volume-gi=1", "--idle-seconds=1", "--adaptive-idle-max-seconds=0"]);
    farm.start().await?;
    for (repo, mb) in [("four", 300), ("five", 900)] {
        let built = build(&farm, &format!("github.com/acme/{repo}"), &format!("small-disk-at-zero-{repo}"), mb).await?;
        farm.until("the daemon goes to zero", move |farm| Ok(farm.daemons().iter().all(|(_, key)| *key != built.key)))
            .await?;
    }
    ensure!(farm.said().contains("removed the cache of a stopped daemon"), "{}", farm.said());
    farm.stop().await?;
    unmount(&folder)
}

/// A number of `buildctl debug workers -v`, in bytes.
fn told(printed: &str, name: &str) -> anyhow::Result<f64> {
    let line = printed.lines().find_map(|line| line.trim().strip_prefix(name)).with_context(|| printed.to_owned())?;
    let text = line.trim();
    let unit = text.find(|c: char| c.is_ascii_alphabetic()).with_context(|| text.to_owned())?;
    let scale = match &text[unit..] {
        "B" => 1.0,
        "kB" => 1e3,
        "MB" => 1e6,
        "GB" => 1e9,
        other => anyhow::bail!("unit {other}"),
    };
    Ok(text[..unit].parse::<f64>()? * scale)
}

/// With the flags that everybody has, on a disk that is far smaller than they are for.
pub(crate) async fn garbage_collection_knows_the_disk_that_there_is(machine: Arc<Machine>) -> anyhow::Result<()> {
    // Nothing is reserved for root: BuildKit counts that as free.
    let folder = disk("smaller-than-asked", 1500 * MB, "0")?;
    let mut farm = Farm::at(&machine.tools, Who::Root, &[], folder.join("s"))?;
    farm.start().await?;
    ensure!(farm.said().contains("less than the 60 GiB that --cache-volume-gi"), "{}", farm.said());
    let repo = "github.com/acme/shop";
    let mut last = None;
    for n in 0..9 {
        last = Some(build(&farm, repo, &format!("default-flags-{n}"), 250).await?);
    }
    let routed = last.context("nothing was built")?;
    // What a daemon was told of it, as it says itself.
    let workers = printed(farm.asked(&routed.endpoint).args(["debug", "workers", "-v"]).output()?)?;
    let stat = rustix::fs::statvfs(&folder)?;
    #[expect(clippy::cast_precision_loss, reason = "compared by the hundredth")]
    let size = (stat.f_blocks * stat.f_frsize) as f64;
    let near = |bytes: f64, share: f64| (bytes / size - share).abs() < 0.02;
    let [floor, ceiling, margin] =
        ["Reserved space:", "Maximum used space:", "Minimum free space:"].map(|name| told(&workers, name));
    let (floor, ceiling, margin) = (floor?, ceiling?, margin?);
    ensure!(near(floor, 0.1) && near(ceiling, 0.85) && near(margin, 0.1), "{size}\n{workers}");
    ensure!(floor < ceiling && ceiling <= size - margin, "{workers}");

    // With less than the margin free, and no build anywhere, BuildKit trims by itself when it starts; not to nothing.
    crate::farm::until_no_build(&mut farm, &routed.key).await?;
    printed(farm.run("stop", &[&routed.key])?)?;
    farm.until("the daemon goes to zero", |farm| Ok(farm.daemons().is_empty())).await?;
    let before = farm.project(&routed.key)?.summary.cache.context("no cache")?.bytes_used;
    fill(&folder, "filler", 7 * (stat.f_blocks * stat.f_frsize) / 100)?;
    let short = free(&folder)?;
    printed(farm.asked(&routed.endpoint).args(["debug", "workers"]).output()?)?;
    let (there, needed) = (folder.clone(), margin);
    #[expect(clippy::cast_precision_loss, reason = "sizes of disks")]
    farm.until("BuildKit frees its margin", move |_| {
        let stat = rustix::fs::statvfs(&there)?;
        Ok((stat.f_bfree * stat.f_frsize) as f64 >= needed && free(&there)? > short)
    })
    .await?;
    let du = printed(farm.asked(&routed.endpoint).arg("du").output()?)?;
    let left = told(&du, "Total:")?;
    ensure!(left >= 100e6, "everything went, {left} of {before} are left:\n{du}");
    farm.stop().await?;
    unmount(&folder)
}

/// Whatever fills it: builds are released, and the commands that free work.
pub(crate) async fn a_full_disk_can_be_freed_and_keeps_no_entry(machine: Arc<Machine>) -> anyhow::Result<()> {
    let folder = disk("full-disk", 400 * MB, "5")?;
    let mut farm = Farm::at(&machine.tools, Who::Root, &["--cache-volume-gi=1"], folder.join("s"))?;
    farm.start().await?;
    let idle = build(&farm, "github.com/acme/idle", "full-disk-idle", 50).await?;
    let held: Vec<_> = (0..3).map(|_| farm.route("github.com/acme/held")).collect::<Result<_, _>>()?;
    // What idle caches give is taken at once, until they have nothing to give.
    let mut full_since = Instant::now();
    eventually("the disk stays full", async || {
        if free(&folder)? > 0 {
            fill(&folder, "filler", 0)?;
            full_since = Instant::now();
        }
        ensure!(full_since.elapsed() >= Duration::from_secs(3), "room was made a moment ago");
        Ok(())
    })
    .await?;
    let body = json!({"repo": "github.com/acme/shop", "arch": "amd64"});
    let (status, said) = farm.post("/route", &body)?;
    ensure!(status == 503 && said.contains("No space left on device"), "{status} {said}");
    ensure!(said.contains("bko-install prune"), "{said}");
    for routed in &held {
        farm.complete(routed).context("a build could not be released")?;
        ensure!(!farm.is_registered(routed)?, "an entry is left");
    }
    let listed = farm.run("ps", &["--all"])?;
    let warned = String::from_utf8_lossy(&listed.stderr).into_owned();
    printed(listed)?;
    ensure!(warned.contains("nearly full") && warned.contains("bko-install prune"), "{warned}");
    printed(farm.run("stop", &[&held[0].key])?)?;
    let stopped = held[0].key.clone();
    farm.until("the daemon goes", move |farm| Ok(farm.daemons().iter().all(|(_, key)| *key != stopped))).await?;
    printed(farm.run("prune", &["--unused-for=0s"])?)?;
    printed(farm.run("rm", &[&idle.key])?)?;
    ensure!(farm.projects()?.projects.iter().all(|project| project.key != idle.key), "it is still there");
    std::fs::remove_file(folder.join("filler"))?;
    let after = farm.route("github.com/acme/shop")?;
    farm.kill()?;
    farm.start().await?;
    ensure!(farm.is_registered(&after)?, "{after:?} is lost");
    for routed in &held {
        ensure!(!farm.is_registered(routed)?, "{routed:?} is back");
    }
    farm.stop().await?;
    unmount(&folder)
}
