//! An Incus that ends, that others use too, or that lacks something.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context as _, ensure};
use bko_testkit::held::Held;
use bko_testkit::host::{Farm, Who, cached, printed};
use bko_testkit::in_time;
use bko_testkit::incus::{Incus, Lack, move_to};
use rustix::process::{Pid, Signal, kill_process};

use super::{HASTY, OTHER, REPO, address, ask, held_build, networks, reaches, to_zero};
use crate::farm::Machine;
use crate::farm::steps::outside::{HOST, Outside, Service};

pub(crate) async fn a_build_outlives_incus_and_a_dead_instance_comes_back(machine: Arc<Machine>) -> anyhow::Result<()> {
    let (outside, here) = (Outside::new()?, Service::here(HOST)?);
    let incus = Incus::start(&machine.tools).await?;
    let mut farm = incus.farm(&machine.tools, &HASTY)?;
    farm.start().await?;
    let (routed, held) = (farm.route(REPO)?, Held::new());
    let (build, before) = (held_build(&farm, &routed, &held).await?, incus.instance(&farm, &routed.key)?);

    incus.kill()?;
    farm.build(&routed.endpoint, "incus-away").await?;
    let (status, said) = ask(&farm, OTHER, false)?;
    ensure!(status >= 500 && farm.said().contains("cannot reach Incus"), "{status} {said}\n{}", farm.said());
    incus.start_again().await?;
    held.release().await;
    printed(build.wait_with_output().await?).with_context(|| farm.said())?;
    ensure!(incus.instance(&farm, &routed.key)? == before, "{}", farm.said());
    reaches(&farm, &routed, &[(outside.address, outside.port)], &[(HOST, here.port)]).await?;
    farm.until("the other project starts", |farm| Ok(farm.route(OTHER).is_ok())).await?;

    // Killed, and stopped by the operator.
    let pid = Pid::from_raw(before.pid.context("no process")?.try_into()?).context("no process")?;
    kill_process(pid, Signal::KILL)?;
    let mut gone = before;
    for stops in [true, false] {
        farm.until("it is there again", |farm| {
            Ok(incus.instance(farm, &routed.key).is_ok_and(|new| new.pid != gone.pid))
        })
        .await?;
        ensure!(cached(&farm.build(&routed.endpoint, "incus-away").await?));
        gone = incus.instance(&farm, &routed.key)?;
        if stops {
            // `up` may delete it before Incus has answered.
            let _ = incus.run(&["stop", &gone.name]);
        }
    }

    // A daemon that goes to zero while Incus is away is deleted later.
    incus.kill()?;
    farm.complete(&routed)?;
    farm.until("it cannot be removed", |farm| Ok(farm.said().contains("an instance cannot be removed"))).await?;
    incus.start_again().await?;
    farm.until("it is deleted", |_| Ok(incus.instances()?.iter().all(|left| left.name != gone.name))).await
}

pub(crate) async fn two_farms_share_an_incus_and_nothing_else(machine: Arc<Machine>) -> anyhow::Result<()> {
    let incus = Incus::start(&machine.tools).await?;
    let (mut first, mut second) = (incus.farm(&machine.tools, &HASTY)?, incus.farm(&machine.tools, &HASTY)?);
    first.start().await?;
    let (routed, held) = (first.route(REPO)?, Held::new());
    first.build(&routed.endpoint, "incus-two").await?;
    let (build, kept) = (held_build(&first, &routed, &held).await?, incus.instance(&first, &routed.key)?);
    let bridges = networks(&incus)?;

    second.start().await?;
    let same = second.route(REPO)?;
    ensure!(same.key == routed.key && !cached(&second.build(&same.endpoint, "incus-two").await?));
    let outside = Outside::new()?;
    reaches(&second, &same, &[(outside.address, outside.port)], &[(address(&kept)?, first.ports.daemon)]).await?;
    second.kill()?;
    second.start().await?;
    let name = incus.instance(&second, &same.key)?.name;
    to_zero(&incus, &mut second, &same).await?;

    // Somebody takes the very name of its instance.
    incus.run(&["create", "--empty", &name])?;
    let stranger = incus.get(&format!("/1.0/instances/{name}"))?;
    let (status, said) = ask(&second, REPO, false)?;
    ensure!(status >= 500, "{status} {said}");
    second.stop().await?;
    ensure!(incus.get(&format!("/1.0/instances/{name}"))? == stranger, "{}", second.said());

    ensure!(incus.instance(&first, &routed.key)? == kept && networks(&incus)? == bridges, "{}", second.said());
    held.release().await;
    printed(build.wait_with_output().await?).map(drop)
}

pub(crate) async fn the_host_is_closed_by_iptables_too(machine: Arc<Machine>) -> anyhow::Result<()> {
    let (outside, here) = (Outside::new()?, Service::here(HOST)?);
    let incus = Incus::start_without(&machine.tools, Some(Lack::Programs(&["nft"]))).await?;
    ensure!(incus.get("/1.0")?["environment"]["firewall"] == "xtables");
    let mut farm = incus.farm(&machine.tools, &[])?;
    farm.start().await?;
    let routed = farm.route(REPO)?;
    reaches(&farm, &routed, &[(outside.address, outside.port)], &[(HOST, here.port)]).await?;
    farm.complete(&routed)?;
    farm.stop().await
}

/// `up` ends at once, with a hint and these words.
async fn refuses(farm: &Farm, words: &[&str]) -> anyhow::Result<()> {
    let mut up = tokio::process::Command::from(farm.up_command());
    let output = in_time(&format!("up ends for {words:?}"), up.kill_on_drop(true).output()).await??;
    let said = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.code() == Some(1) && said.contains("hint: "), "{words:?}: {}\n{said}", output.status);
    ensure!(words.iter().all(|word| said.contains(word)), "not all of {words:?}:\n{said}");
    Ok(())
}

pub(crate) async fn what_a_host_lacks_is_named_with_its_cure(machine: Arc<Machine>) -> anyhow::Result<()> {
    let tools = &machine.tools;
    for (who, words) in [(Who::Root, ["no-incus.socket", "install Incus"]), (Who::Ordinary, ["needs root", "as root"])]
    {
        let mut farm = Farm::new(tools, who, &[])?;
        move_to(tools, Path::new("/run/bko/no-incus.socket"), &mut farm)?;
        refuses(&farm, &words).await?;
    }

    for (lack, words) in [
        (Lack::Pool, ["no storage pool", "incus storage create"]),
        (Lack::Ids, ["uid/gid", "usermod --add-subuids"]),
        (Lack::Programs(&["dnsmasq"]), ["dnsmasq", "dnsmasq-base"]),
        (Lack::Programs(&["nft", "iptables"]), ["firewall", "install nftables"]),
    ] {
        let incus = Incus::start_without(tools, Some(lack)).await?;
        refuses(&incus.farm(tools, &[])?, &words).await.with_context(|| format!("{lack:?}"))?;
        let left = (incus.instances()?, networks(&incus)?);
        ensure!(left.0.is_empty() && left.1.is_empty(), "{lack:?} leaves {left:?}");
    }

    let incus = Incus::start(tools).await?;
    refuses(&incus.farm(tools, &["--incus-storage-pool=fast"])?, &["no storage pool \"fast\"", "default"]).await?;
    let socket = format!("--incus-socket={}", incus.socket().display());
    let farm = Farm::new(tools, Who::Root, &["--runtime=incus", &socket, "--incus-image=absent"])?;
    refuses(&farm, &["no image \"absent\"", "incus image list"]).await
}
