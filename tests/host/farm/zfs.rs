//! Caches that are datasets, with the real commands of `zfs-fuse`.

pub(crate) mod boot;
pub(crate) mod faults;
pub(crate) mod found;

use std::sync::Arc;

use anyhow::{Context as _, ensure};
use bko_farm::host::layout::Layout;
use bko_farm::host::store::Store;
use bko_testkit::host::{Farm, Who, cached, printed};
use bko_testkit::zfs::{below, pool, property, zfs};

use crate::farm::Machine;

const REPO: &str = "github.com/acme/shop";

const FLAGS: [&str; 6] = [
    "--allow-unisolated-forks",
    "--seed-forks=true",
    "--snapshot-every-seconds=1",
    "--keep-snapshots=2",
    "--cache-volume-gi=1",
    "--api-rate-limit=0",
];

/// A farm that does not run yet, whose caches are below `NAME/bko` in a new pool.
async fn farm_on(machine: &Machine, name: &str, bytes: u64) -> anyhow::Result<Farm> {
    pool(&machine.tools, name, bytes).await?;
    Farm::new(&machine.tools, Who::Root, &[&FLAGS[..], &[&format!("--zfs-dataset={name}/bko")]].concat())
}

/// One build; the key that it had, and whether its step was cached.
async fn build(farm: &Farm, name: &str, untrusted: bool) -> anyhow::Result<(String, bool)> {
    let routed = farm.route_as(REPO, untrusted)?;
    let printed = farm.build(&routed.endpoint, name).await?;
    farm.complete(&routed)?;
    Ok((routed.key, cached(&printed)))
}

/// The seconds of the snapshots that count for retention.
fn kept(parent: &str) -> anyhow::Result<Vec<String>> {
    let all = zfs(&format!("list -H -o name,defer_destroy -t snapshot -r {parent}"))?;
    let seconds = all.lines().filter_map(|line| line.strip_suffix("\toff")?.split_once("@bko-"));
    let mut seconds: Vec<_> = seconds.map(|(_, second)| second.to_owned()).collect();
    seconds.sort();
    Ok(seconds)
}

/// Stops a daemon, and returns the snapshot that this makes.
async fn snapshot(farm: &mut Farm, parent: &str, key: &str) -> anyhow::Result<String> {
    let before = kept(parent)?.pop();
    printed(farm.run("stop", &[key])?)?;
    farm.until("a new snapshot is there", |_| Ok(kept(parent)?.pop() > before)).await?;
    kept(parent)?.pop().context("no snapshot")
}

/// Restarts the farm with a project whose next cache is made from a snapshot.
async fn restore(farm: &mut Farm, key: &str, second: &str) -> anyhow::Result<()> {
    farm.stop().await?;
    let (mut store, mut records) = Store::open(&Layout::new(farm.state.clone())?)?;
    let mut record = Arc::unwrap_or_clone(records.remove(key).context("no record")?);
    record.project.spec.restore_from_snapshot = Some(second.to_owned());
    store.write(&[(key.to_owned(), Some(Arc::new(record)))])?;
    store.fold()?;
    drop(store);
    farm.start().await
}

pub(crate) async fn a_fork_is_a_clone_that_outlives_its_projects_dataset(machine: Arc<Machine>) -> anyhow::Result<()> {
    let mut farm = farm_on(&machine, "story", 1 << 30).await?;
    farm.start().await?;
    farm.until("it says how caches are kept", |farm| Ok(farm.said().contains("caches: zfs"))).await?;
    ensure!(farm.said().contains("snapshotter native, because this ZFS does not support"), "{}", farm.said());
    let (key, _) = build(&farm, "dataset", false).await?;
    let dataset = format!("story/bko/{key}");
    ensure!(property("refquota", &dataset)? == (1 << 30).to_string());
    let configuration = std::fs::read_to_string(Layout::new(farm.state.clone())?.configuration(&key))?;
    ensure!(configuration.contains("snapshotter = \"native\""), "{configuration}");

    let (fork, is_cached) = build(&farm, "dataset", true).await?;
    ensure!(is_cached && farm.daemons().len() == 2, "the fork did not begin with the cache of a running daemon");
    ensure!(property("origin", &format!("story/bko/{fork}"))?.starts_with(&format!("{dataset}@")));
    snapshot(&mut farm, "story/bko", &key).await?;

    printed(farm.run("rm", &[&key])?)?;
    ensure!(kept("story/bko")?.is_empty() && !farm.state.join("caches").join(&key).exists(), "rm left a part");
    boot::comes_up("story/bko")?;
    ensure!(build(&farm, "dataset", true).await?.1, "the fork lost its cache with its project");
    printed(farm.run("rm", &["--cut-builds", &fork])?)?;
    ensure!(below("story/bko")? == ["_pool"], "{:?}", below("story/bko")?);
    farm.stop().await
}

pub(crate) async fn retention_takes_only_our_snapshots_and_one_is_restored(
    machine: Arc<Machine>,
) -> anyhow::Result<()> {
    let mut farm = farm_on(&machine, "kept", 1 << 30).await?;
    farm.start().await?;
    let (key, _) = build(&farm, "kept-first", false).await?;
    let dataset = format!("kept/bko/{key}");
    zfs(&format!("snapshot {dataset}@daily"))?;
    let first = snapshot(&mut farm, "kept/bko", &key).await?;
    zfs(&format!("clone {dataset}@bko-{first} kept/theirs"))?;
    ensure!(build(&farm, "kept-first", false).await?.1);
    let second = snapshot(&mut farm, "kept/bko", &key).await?;
    build(&farm, "kept-later", false).await?;
    let third = snapshot(&mut farm, "kept/bko", &key).await?;
    let last = [second.clone(), third];
    farm.until("the oldest snapshot is given up", |_| Ok(kept("kept/bko")? == last)).await?;
    ensure!(below("kept/bko")?.contains(&format!("{key}@daily")), "an administrator's snapshot was pruned");
    ensure!(property("origin", "kept/theirs")? == format!("{dataset}@bko-{first}"), "a clone lost its origin");

    // Snapshots outlive their cache.
    printed(farm.run("prune", &["--unused-for=0s"])?)?;
    ensure!(kept("kept/bko")? == last && property("mounted", &dataset)? == "no");
    restore(&mut farm, &key, &second).await?;
    ensure!(build(&farm, "kept-first", false).await?.1, "the snapshot did not come back");
    ensure!(!build(&farm, "kept-later", false).await?.1, "another snapshot came back");
    ensure!(property("origin", &format!("{dataset}.1"))? == format!("{dataset}@bko-{second}"));
    boot::comes_up("kept/bko")?;

    // As the manual has it.
    let fourth = snapshot(&mut farm, "kept/bko", &key).await?;
    build(&farm, "kept-regretted", false).await?;
    snapshot(&mut farm, "kept/bko", &key).await?;
    zfs(&format!("rollback -r {dataset}.1@bko-{fourth}"))?;
    ensure!(build(&farm, "kept-later", false).await?.1 && !build(&farm, "kept-regretted", false).await?.1);

    printed(farm.run("rm", &["--cut-builds", &key])?)?;
    ensure!(below("kept/bko")? == ["_pool".to_owned(), key.clone(), format!("{key}@bko-{first}")]);
    farm.stop().await?;
    zfs("unmount kept/theirs")?;
    farm.until("the clone is destroyed", |_| Ok(zfs("destroy kept/theirs").is_ok())).await?;
    farm.start().await?;
    ensure!(below("kept/bko")? == ["_pool"], "{:?}", below("kept/bko")?);
    farm.stop().await
}

pub(crate) async fn a_saturated_project_builds_on_a_clone(machine: Arc<Machine>) -> anyhow::Result<()> {
    pool(&machine.tools, "fanout", 1 << 30).await?;
    let flags = ["--zfs-dataset=fanout/bko", "--fanout=1", "--api-rate-limit=0"];
    let mut farm = Farm::up(&machine.tools, Who::Root, &flags).await?;
    let (key, _) = build(&farm, "fanned", false).await?;
    let routes = (0..64).map(|_| farm.route(REPO)).collect::<anyhow::Result<Vec<_>>>()?;
    let clone = format!("c1{key}");
    farm.until("the clone is ready", |farm| Ok(farm.project(&clone)?.summary.ready)).await?;
    ensure!(build(&farm, "fanned", false).await? == (clone.clone(), true), "the clone began without a cache");
    ensure!(property("origin", &format!("fanout/bko/{clone}"))?.starts_with(&format!("fanout/bko/{key}@")));
    routes.iter().try_for_each(|routed| farm.complete(routed))?;
    farm.stop().await
}

pub(crate) async fn a_quota_stops_a_step_but_not_its_project(machine: Arc<Machine>) -> anyhow::Result<()> {
    let mut farm = farm_on(&machine, "quota", 3 << 30).await?;
    farm.start().await?;
    let (key, _) = build(&farm, "quota", false).await?;
    let quota = || property("refquota", &format!("quota/bko/{key}"));
    let routed = farm.route(REPO)?;
    let step = "/bin/busybox dd if=/dev/zero of=/large bs=1M count=1500";
    let output = tokio::process::Command::from(farm.buildctl_step(&routed.endpoint, "large", step)?).output().await?;
    let said = String::from_utf8_lossy(&output.stderr).to_lowercase();
    ensure!(!output.status.success() && said.contains("quota exceeded"), "{said}");
    let full = farm.daemons();
    farm.complete(&routed)?;
    farm.until("the daemon has restarted", |farm| Ok(farm.daemons().first().is_some_and(|new| *new != full[0])))
        .await?;
    ensure!(farm.said().contains("a cache has reached its quota"), "{}", farm.said());
    build(&farm, "quota-after", false).await?;
    farm.until("the quota is as before", |_| Ok(quota()? == (1 << 30).to_string())).await?;

    farm.stop().await?;
    farm.set_flags(&["--cache-volume-gi=2"]);
    farm.start().await?;
    ensure!(build(&farm, "quota-after", false).await?.1, "without its flag the farm forgot its datasets");
    ensure!(quota()? == (2_u64 << 30).to_string(), "the quota did not follow the flag");
    farm.stop().await
}
