//! Caches that were there before: buildkit-operator's datasets, and folders.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;

use anyhow::ensure;
use bko_farm_core::key::Project;
use bko_testkit::host::{Farm, PROGRAMS, Who, context, printed};
use bko_testkit::process::Process;
use bko_testkit::zfs::{below, pool, property, zfs};
use bko_testkit::{DEADLINE, sandbox};
use serde_json::json;

use super::{FLAGS, REPO, build, farm_on, kept, snapshot};
use crate::farm::Machine;

const ARCH: &str = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
const THEIRS: &str = "--addr=unix:///run/theirs.sock";

/// As a privileged container has it: root's daemon, with the dataset bound at `/var/lib/buildkit` in its own mounts.
async fn their_daemon(dataset: &Path) -> anyhow::Result<Process> {
    let line = format!(
        "mkdir -p /var/lib/buildkit && mount --bind {} /var/lib/buildkit && printf '%s\\n' \
         'otel.socketPath = \"/run/theirs.otel\"' 'worker.oci.defaultCgroupParent = \"/{}/theirs\"' >/run/theirs.toml && \
         exec {PROGRAMS}/buildkitd --root /var/lib/buildkit --config /run/theirs.toml --containerd-worker=false {THEIRS}",
        dataset.display(),
        sandbox::cgroup()
    );
    let mut command = Command::new("unshare");
    command.args(["--mount", "sh", "-c", &line]);
    let daemon = Process::spawn("their-buildkitd", command)?;
    daemon.wait_until(DEADLINE, async || their_client(&["debug", "workers"]).is_ok()).await?;
    Ok(daemon)
}

fn their_client(arguments: &[&str]) -> anyhow::Result<String> {
    printed(Command::new(Path::new(PROGRAMS).join("buildctl")).arg(THEIRS).args(arguments).output()?)
}

pub(crate) async fn datasets_of_buildkit_operator_are_taken_over_warm(machine: Arc<Machine>) -> anyhow::Result<()> {
    let mut farm = farm_on(&machine, "theirs", 1 << 30).await?;
    let key = Project::new(REPO, "", "", ARCH, false)?.key().to_string();
    let (dataset, unasked) = (format!("theirs/bko/{key}"), "theirs/bko/p0123456789abcdef");
    zfs(&format!("create -p {dataset}"))?;
    zfs(&format!("create -p {unasked}"))?;
    let point = property("mountpoint", &dataset)?;
    let daemon = their_daemon(Path::new(&point)).await?;
    let folder = context("theirs", 0.1)?;
    let [files, dockerfile] = ["context", "dockerfile"].map(|part| format!("--local={part}={}", folder.display()));
    their_client(&["build", "--frontend=dockerfile.v0", &files, &dockerfile])?;
    zfs(&format!("snapshot {dataset}@bko-1700000000"))?;
    zfs(&format!("snapshot {dataset}@bko-1700000060"))?;
    zfs(&format!("clone {dataset}@bko-1700000000 theirs/bko/fork{key}"))?;
    let planted = Path::new(&property("mountpoint", &format!("theirs/bko/fork{key}"))?).join("planted");
    std::fs::write(&planted, "by an untrusted build")?;

    farm.start().await?;
    let (status, body) = farm.post("/route", &json!({"repo": REPO, "arch": ARCH}))?;
    ensure!(status == 503 && body.contains(&format!("incus stop buildkitd-{key}")), "{status}: {body}");
    ensure!(property("bko:cache", &dataset)? == "-" && property("mountpoint", &dataset)? == point, "it was touched");

    daemon.kill()?;
    farm.until("it is taken over", |farm| Ok(farm.route(REPO).and_then(|routed| farm.complete(&routed)).is_ok()))
        .await?;
    ensure!(build(&farm, "theirs", false).await?.1, "the cache that was taken over is cold");
    ensure!(Path::new(&property("mountpoint", &dataset)?) == farm.state.join("caches").join(&key));
    ensure!(property("refquota", &dataset)? == (1 << 30).to_string());
    let (fork, is_cached) = build(&farm, "theirs", true).await?;
    ensure!(is_cached && !farm.state.join("caches").join(&fork).join("planted").exists(), "their fork became ours");
    let last = ["1700000060".to_owned(), snapshot(&mut farm, "theirs/bko", &key).await?];
    farm.until("their oldest snapshot is given up", |_| Ok(kept("theirs/bko")? == last)).await?;

    for key in [&fork, &key] {
        printed(farm.run("rm", &["--cut-builds", key])?)?;
    }
    ensure!(planted.exists() && property("mounted", unasked)? == "yes" && property("bko:cache", unasked)? == "-");
    ensure!(!build(&farm, "theirs", false).await?.1, "a cache that was removed came back");
    farm.stop().await
}

pub(crate) async fn auto_picks_zfs_and_caches_that_are_folders_stay(machine: Arc<Machine>) -> anyhow::Result<()> {
    let top = pool(&machine.tools, "older", 1 << 30).await?;
    let mut farm = Farm::at(&machine.tools, Who::Root, &[&FLAGS[..], &["--storage=dir"]].concat(), top.join("s"))?;
    farm.start().await?;
    let (key, _) = build(&farm, "older", false).await?;
    let folder = farm.state.join("snapshots").join(&key);
    let snapshots = || {
        let names = std::fs::read_dir(&folder).into_iter().flatten().flatten().map(|entry| entry.file_name());
        names.filter(|name| !name.to_string_lossy().starts_with('.')).count()
    };
    printed(farm.run("stop", &[&key])?)?;
    farm.until("a snapshot is there", |_| Ok(snapshots() == 1)).await?;
    farm.stop().await?;

    farm.set_flags(&FLAGS);
    farm.start().await?;
    farm.until("auto picks ZFS", |farm| Ok(farm.said().contains("caches: zfs"))).await?;
    ensure!(build(&farm, "older", false).await?.1, "the folder was left behind");
    ensure!(build(&farm, "older", true).await?.1, "a fork did not begin with the folder's snapshot");
    printed(farm.run("stop", &[&key])?)?;
    farm.until("it has both snapshots", |_| Ok(snapshots() == 2)).await?;
    ensure!(!below("older")?.iter().any(|name| name.contains(&key)), "{:?}", below("older")?);

    farm.until("the folder is pruned", |farm| {
        printed(farm.run("prune", &["--unused-for=0s"])?)?;
        Ok(!farm.state.join("caches").join(&key).exists())
    })
    .await?;
    build(&farm, "older", false).await?;
    ensure!(below("older")?.iter().any(|name| name.ends_with(&format!("/{key}"))) && snapshots() == 2);
    printed(farm.run("rm", &["--cut-builds", &key])?)?;
    ensure!(!folder.exists() && !below("older")?.iter().any(|name| name.contains(&key)), "rm left a part");
    farm.stop().await
}
