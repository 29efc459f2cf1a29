//! Untrusted builds in containers.

use std::process::Command;
use std::sync::Arc;

use anyhow::ensure;
use bko_testkit::host::cached;
use bko_testkit::incus::Incus;
use bko_testkit::service::finish;

use super::{HASTY, OTHER, REPO, address, gateway, reaches, run, to_zero};
use crate::farm::Machine;
use crate::farm::steps::attack;
use crate::farm::steps::outside::{HOST, Names, Outside, Service};

/// Addresses for documentation, which no rule takes for private: one of this host, one of the other.
const PUBLIC_HERE: &str = "198.51.100.1";
const PUBLIC_THERE: &str = "198.51.100.2";

/// The other host in each private range that needs no address of a cloud's metadata.
const PRIVATE_THERE: [&str; 4] = ["192.168.77.2", "10.77.0.2", "172.20.0.2", "100.64.0.2"];

fn outside() -> anyhow::Result<Outside> {
    let outside = Outside::new()?;
    for there in PRIVATE_THERE[1..].iter().chain([&PUBLIC_THERE]) {
        let here = there.strip_suffix('2').unwrap();
        let add = format!("ip address add {here}1/24 dev beyond; ip -n outside address add {there}/24 dev inner");
        finish(Command::new("sh").args(["-ec", &add]))?;
    }
    Ok(outside)
}

pub(crate) async fn a_fork_reaches_public_addresses_and_no_private_one(machine: Arc<Machine>) -> anyhow::Result<()> {
    let (outside, here, allowed) = (outside()?, Service::here("0.0.0.0")?, Service::here("127.0.0.1")?);
    let incus = Incus::start(&machine.tools).await?;
    let host_port = format!("--host-port={}", allowed.port);
    let mut farm = incus.farm(&machine.tools, &["--allow-shared-kernel-forks", &host_port])?;
    farm.start().await?;
    ensure!(farm.said().contains("a kernel vulnerability"), "{}", farm.said());
    let (project, fork, second) = (farm.route(REPO)?, farm.route_as(REPO, true)?, farm.route_as(OTHER, true)?);
    let [of_project, of_fork, of_second] = [&project, &fork, &second].map(|routed| incus.instance(&farm, &routed.key));
    let (of_project, of_fork, of_second) = (of_project?, of_fork?, of_second?);

    let public = [(PUBLIC_THERE, outside.port), ("127.0.0.1", allowed.port)];
    let private = PRIVATE_THERE.map(|address| (address, outside.port));
    let bridges = [gateway(&of_project)?, gateway(&of_fork)?];
    let host = [HOST, PUBLIC_HERE, "127.0.0.1", &bridges[0], &bridges[1]].map(|address| (address, here.port));
    let daemons = [address(&of_project)?, address(&of_second)?].map(|address| (address, farm.ports.daemon));
    reaches(&farm, &fork, &public, &[&private[..], &host, &daemons].concat()).await?;
    reaches(&farm, &project, &[&public[..], &private].concat(), &[&host[..], &daemons[1..]].concat()).await?;

    let names = Names::answering(PUBLIC_THERE)?;
    let tried = [format!("name {}", names.name), "packets".to_owned(), "raw".to_owned()];
    let (printed, attempts) = attack(&farm, &fork.endpoint, "incus-name", &tried).await?;
    ensure!(attempts.get(&format!("address {}", names.name)).is_some_and(|ip| ip == PUBLIC_THERE), "{printed}");
    ensure!(tried[1..].iter().all(|raw| attempts.get(raw).is_some_and(|how| how != "done")), "{printed}");

    // The flag opens private networks to the daemon that is found again, and neither this host nor other daemons.
    farm.kill()?;
    farm.add_flag("--allow-fork-private-networks");
    farm.start().await?;
    reaches(&farm, &fork, &[&public[..], &private].concat(), &[&host[..], &daemons].concat()).await
}

pub(crate) async fn a_fork_begins_with_its_projects_layers_and_writes_to_its_own(
    machine: Arc<Machine>,
) -> anyhow::Result<()> {
    let incus = Incus::start(&machine.tools).await?;
    let mut farm =
        incus.farm(&machine.tools, &[&HASTY[..], &["--allow-shared-kernel-forks", "--seed-forks=true"]].concat())?;
    farm.start().await?;
    let with_mount = |shell| run(shell).replacen("RUN", "RUN --mount=type=cache,target=/kept", 1);
    let (write, read) = (with_mount("touch /kept/token"), with_mount("echo has $(ls /kept)."));
    let project = farm.route(REPO)?;
    farm.build(&project.endpoint, "incus-fork").await?;
    let printed = farm.build_steps(&project.endpoint, "incus-mount", &format!("{write}\n{read}")).await?;
    ensure!(printed.contains(" has token.\n"), "{printed}");
    to_zero(&incus, &mut farm, &project).await?;

    let fork = farm.route_as(REPO, true)?;
    let seeded = farm.build(&fork.endpoint, "incus-fork").await?;
    ensure!(cached(&seeded), "the fork began without the cache of its project:\n{seeded}");
    let printed = farm.build_steps(&fork.endpoint, "incus-mount", &read).await?;
    ensure!(printed.contains(" has .\n"), "the fork has the cache mounts of its project:\n{printed}");
    farm.build(&fork.endpoint, "incus-of-the-fork").await?;
    let apart = farm.build(&farm.route(REPO)?.endpoint, "incus-of-the-fork").await?;
    ensure!(!cached(&apart), "the fork wrote to the cache of its project:\n{apart}");
    Ok(())
}
