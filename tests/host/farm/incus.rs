//! `up --runtime incus` on a real Incus.

pub(crate) mod caches;
pub(crate) mod faults;
pub(crate) mod forks;
pub(crate) mod machines;

use std::net::TcpStream;
use std::path::Path;
use std::process::Stdio;
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use bko_testkit::held::Held;
use bko_testkit::host::{Farm, ROOM, Routed, cached};
use bko_testkit::incus::{Incus, Instance};
use serde_json::json;
use tokio::process::{Child, Command};

use crate::farm::Machine;
use crate::farm::steps::attack;
use crate::farm::steps::outside::{HOST, Outside, Service};

const REPO: &str = "github.com/acme/shop";
const OTHER: &str = "github.com/acme/other";

/// A daemon goes to zero as soon as no build holds it.
const HASTY: [&str; 2] = ["--idle-seconds=1", "--adaptive-idle-max-seconds=0"];

/// A line of a Dockerfile that runs a line of shell.
fn run(shell: &str) -> String {
    format!("RUN {}", json!(["/bin/busybox", "sh", "-c", shell]))
}

/// Asks for a route; status and body.
fn ask(farm: &Farm, repo: &str, untrusted: bool) -> anyhow::Result<(u16, String)> {
    let arch = if cfg!(target_arch = "aarch64") { "arm64" } else { "amd64" };
    farm.post("/route", &json!({"repo": repo, "arch": arch, "untrusted": untrusted}))
}

/// Starts a build, and returns when its step runs.
async fn held_build(farm: &Farm, routed: &Routed, held: &Held) -> anyhow::Result<Child> {
    let mut command = Command::from(farm.buildctl_step(&routed.endpoint, "incus-held", &held.step())?);
    let build = command.stdout(Stdio::null()).kill_on_drop(true).spawn()?;
    held.reached().await;
    Ok(build)
}

/// Releases a build, and returns when its project has no instance.
async fn to_zero(incus: &Incus, farm: &mut Farm, routed: &Routed) -> anyhow::Result<()> {
    let name = incus.instance(farm, &routed.key)?.name;
    farm.complete(routed)?;
    farm.until("the instance is deleted", |_| Ok(incus.instances()?.iter().all(|left| left.name != name))).await
}

/// A step connects to each of `open` and to none of `closed`. This host connects to all, so something listens.
async fn reaches(farm: &Farm, routed: &Routed, open: &[(&str, u16)], closed: &[(&str, u16)]) -> anyhow::Result<()> {
    let attempt = |(address, port): &(&str, u16)| format!("tcp {address} {port}");
    for to in open.iter().chain(closed) {
        TcpStream::connect(to).with_context(|| format!("nothing listens at {to:?}"))?;
    }
    let all: Vec<_> = open.iter().chain(closed).map(attempt).collect();
    let (printed, attempts) = attack(farm, &routed.endpoint, "incus-reach", &all).await?;
    for (addresses, is_open) in [(open, true), (closed, false)] {
        for to in addresses {
            let how = attempts.get(&attempt(to)).with_context(|| format!("{to:?} was not tried:\n{printed}"))?;
            ensure!((how == "done") == is_open, "{to:?}: {how}\n{printed}");
        }
    }
    Ok(())
}

/// This host's address on the bridge of an instance.
fn gateway(instance: &Instance) -> anyhow::Result<String> {
    Ok(format!("{}.1", address(instance)?.rsplit_once('.').context("no IPv4")?.0))
}

fn address(instance: &Instance) -> anyhow::Result<&str> {
    instance.address.as_deref().with_context(|| format!("{instance:?} has no address"))
}

/// The names of all bridges and ACLs that Incus keeps.
fn networks(incus: &Incus) -> anyhow::Result<Vec<String>> {
    let mut all = incus.get("/1.0/networks?recursion=1")?.as_array().cloned().context("no networks")?;
    all.retain(|network| network["managed"] == true);
    all.extend(incus.get("/1.0/network-acls?recursion=1")?.as_array().cloned().unwrap_or_default());
    Ok(all.iter().filter_map(|object| object["name"].as_str().map(str::to_owned)).collect())
}

pub(crate) async fn projects_build_apart_in_containers_and_outlive_a_kill(machine: Arc<Machine>) -> anyhow::Result<()> {
    let incus = Incus::start(&machine.tools).await?;
    let mut farm = incus.farm(&machine.tools, &[&HASTY[..], &["--incus-cpus=1", "--incus-memory=512Mi"]].concat())?;
    // It has this farm's marks, as a copy of one of its instances would.
    let marks = [format!("--config=user.bko.state={}", farm.state.display()), "--config=user.bko.project=p1".into()];
    incus.run(&["create", "--empty", "bko-00000000-p1", &marks[0], &marks[1]])?;
    let stranger = incus.get("/1.0/instances/bko-00000000-p1")?;
    farm.start().await?;

    let (status, said) = ask(&farm, REPO, true)?;
    ensure!(status == 403 && said.contains("--allow-shared-kernel-forks"), "{status} {said}");

    let (shop, other) = (farm.route(REPO)?, farm.route(OTHER)?);
    ensure!(!cached(&farm.build(&shop.endpoint, "incus").await?));
    let held = Held::new();
    let mut build = held_build(&farm, &other, &held).await?;
    let instances = [incus.instance(&farm, &shop.key)?, incus.instance(&farm, &other.key)?];
    files_and_processes_are_apart(&incus, &instances)?;
    ports_are_apart(&farm, &shop, &instances).await?;
    limits_hold(&farm, &shop).await?;

    farm.kill()?;
    ensure!(!build.wait().await?.success(), "the build went on without the gateway");
    farm.start().await?;
    ensure!(cached(&farm.build(&shop.endpoint, "incus").await?));
    let found = [incus.instance(&farm, &shop.key)?, incus.instance(&farm, &other.key)?];
    ensure!(found == instances, "{found:?} are not {instances:?}\n{}", farm.said());

    to_zero(&incus, &mut farm, &shop).await?;
    let woken = farm.build(&shop.endpoint, "incus").await?;
    ensure!(cached(&woken), "the cache did not outlive its instance:\n{woken}");

    farm.complete(&other)?;
    farm.stop().await?;
    let (left, networks) = (incus.instances()?, networks(&incus)?);
    ensure!(left.len() == 1 && networks.is_empty(), "{left:?} {networks:?}\n{}", farm.said());
    ensure!(incus.get("/1.0/instances/bko-00000000-p1")? == stranger, "the stranger's instance has changed");
    Ok(())
}

/// Looks as the root of each container, who sees all that its steps see and more. The second runs a held step.
fn files_and_processes_are_apart(incus: &Incus, instances: &[Instance; 2]) -> anyhow::Result<()> {
    std::fs::write(Path::new(ROOM).join("file-of-the-host"), "")?;
    let look = "ps; find / -path /proc -prune -o -path /sys -prune -o -path /dev -prune -o -print";
    let mut roots = Vec::new();
    for (instance, holds) in instances.iter().zip([false, true]) {
        let seen = incus.run(&["exec", &instance.name, "--", "sh", "-c", look])?;
        let (process, file) = (seen.contains("touch /held-"), seen.contains("/fs/held-"));
        ensure!((process, file) == (holds, holds), "{instance:?}: the held step {process}, its file {file}");
        ensure!(seen.contains("buildkitd --config") && seen.contains("/usr/bin/buildkitd\n"), "{seen}");
        for word in ["bko-install up", "incusd", "file-of-the-host", "state.redb"] {
            ensure!(!seen.contains(word), "{instance:?} sees {word}");
        }
        let map = std::fs::read_to_string(format!("/proc/{}/uid_map", instance.pid.context("no process")?))?;
        roots.push(map.split_whitespace().nth(1).context("no map")?.parse::<u32>()?);
    }
    ensure!(!roots.contains(&0) && roots[0].abs_diff(roots[1]) >= 65_536, "their roots are {roots:?} on this host");
    Ok(())
}

async fn ports_are_apart(farm: &Farm, routed: &Routed, [own, other]: &[Instance; 2]) -> anyhow::Result<()> {
    let (outside, here, gateway) = (Outside::new()?, Service::here("0.0.0.0")?, gateway(own)?);
    let closed = [("127.0.0.1", here.port), (HOST, here.port), (&gateway, here.port)];
    let closed = [&closed[..], &[(address(other)?, farm.ports.daemon)]].concat();
    reaches(farm, routed, &[(outside.address, outside.port)], &closed).await
}

async fn limits_hold(farm: &Farm, routed: &Routed) -> anyhow::Result<()> {
    let take = "for n in 32 768; do dd if=/dev/zero of=/dev/null bs=${n}M count=1; echo \"$n MiB: $?\"; done";
    let step = run(&format!("echo processors: $(nproc); {take}"));
    let printed = farm.build_steps(&routed.endpoint, "incus-limits", &step).await?;
    for line in [" processors: 1\n", " 32 MiB: 0\n", " 768 MiB: 137\n"] {
        ensure!(printed.contains(line), "no {line:?}:\n{printed}");
    }
    Ok(())
}
