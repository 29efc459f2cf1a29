//! Daemons that have little: CPU, room, bandwidth.

use anyhow::{Context, ensure};
use bko_base::arch::Arch;
use bko_farm_core::api::BuildProject;
use bko_farm_core::key::{Project, Repo};
use bko_testkit::installation::{BUILDS, Installation, OPERATOR, Route};
use bko_testkit::{eventually, process, repetitions};
use futures::future::try_join_all;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{ListParams, Patch, PatchParams, PostParams};
use kube::{Api, ResourceExt};
use serde_json::{Value, json};

use super::{daemon, lasting, pod, pod_name, pods, projects, same_pod};
use crate::farm::installed::until;

/// Changes a project whose daemon nobody uses, and routes again when its pod has gone.
async fn changed(farm: &Installation<'_>, repo: &str, spec: Value) -> anyhow::Result<(Route, String)> {
    let (route, uid) = daemon(farm, repo).await?;
    farm.complete(&route).await?;
    projects(farm).patch(&route.key, &PatchParams::default(), &Patch::Merge(json!({"spec": spec}))).await?;
    let other = |pod: Option<&Pod>| pod.is_none_or(|pod| pod.uid().as_deref() != Some(uid.as_str()));
    until(&pods(farm), &pod_name(&route), "has gone", other).await?;
    daemon(farm, repo).await
}

/// A busy daemon answers late; that is no reason to restart it.
pub(crate) async fn a_twentieth_of_a_cpu(farm: &Installation<'_>) -> anyhow::Result<()> {
    let spec = json!({"resources": {"requests": {"cpu": "50m"}, "limits": {"cpu": "50m"}}});
    let (route, uid) = changed(farm, "starved", spec).await?;
    let limit =
        pod(farm, &route).await?.spec.and_then(|spec| spec.containers.into_iter().find(|c| c.name == "buildkitd"));
    let limit = limit.and_then(|container| container.resources?.limits?.remove("cpu"));
    ensure!(limit.as_ref().is_some_and(|limit| limit.0 == "50m"), "{limit:?}");
    let work = format!("end=$(($(date +%s) + {})); while [ $(date +%s) -lt $end ]; do :; done", lasting(180, 70));
    let (code, printed) = farm.step(&route.endpoint, None, "starved", &work)?.ends().await?;
    ensure!(code == Some(0) && printed.contains("ended starved"), "exit code {code:?}:\n{printed}");
    same_pod(farm, &route, &uid).await?;
    farm.complete(&route).await
}

/// A project whose volume is made with so many GiB.
async fn with_volume(farm: &Installation<'_>, repo: &str, gib: u64) -> anyhow::Result<Route> {
    let full = format!("github.com/acme/{repo}");
    let (repository, target) = (Repo::normalize(&full)?, "default".to_owned());
    let project = Project {
        repo: repository,
        name: String::new(),
        target,
        arch: Arch::Amd64,
        untrusted: false,
        pull_request: None,
        ids: None,
    };
    let key = project.key();
    let spec = json!({"key": key.as_str(), "repo": full, "arch": "amd64", "cacheVolumeGi": gib});
    let project = BuildProject::new(key.as_str(), serde_json::from_value(spec)?);
    projects(farm).create(&PostParams::default(), &project).await?;
    Ok(daemon(farm, repo).await?.0)
}

/// What the daemon itself says of its garbage collection: floor, ceiling and margin in MiB.
async fn told(farm: &Installation<'_>, route: &Route) -> anyhow::Result<[f64; 3]> {
    let printed = farm.node.exec(BUILDS, &pod_name(route), ["buildctl", "debug", "workers", "-v"]).await?;
    let mib = |name: &str| -> anyhow::Result<f64> {
        let line = printed.lines().find_map(|line| line.trim().strip_prefix(name)).with_context(|| printed.clone())?;
        let (number, unit) = line.trim().split_at(line.trim().find(char::is_alphabetic).context("no unit")?);
        let scale = match unit {
            "GB" => 1e9,
            "MB" => 1e6,
            other => anyhow::bail!("unit {other} in {line}"),
        };
        Ok(number.trim().parse::<f64>()? * scale / f64::from(1 << 20))
    };
    Ok([mib("Reserved space:")?, mib("Maximum used space:")?, mib("Minimum free space:")?])
}

/// Half as much again as the volume holds is built; BuildKit keeps the cache
/// below the ceiling that is derived from the volume's size, and above the floor.
pub(crate) async fn a_cache_that_is_filled(farm: &Installation<'_>) -> anyhow::Result<()> {
    let gib = u64::try_from(repetitions(5))?;
    let route = with_volume(farm, "filled", gib).await?;
    let ceiling = (gib << 10) * 85 / 100;
    let floor = (gib << 10) * 40 / 100;
    #[expect(clippy::cast_precision_loss, reason = "a few thousand")]
    for (told, percent) in told(farm, &route).await?.into_iter().zip([40.0, 85.0, 10.0]) {
        let wanted = (gib << 10) as f64 * percent / 100.0;
        ensure!((told - wanted).abs() < wanted / 100.0, "{told} MiB, not {wanted}");
    }
    for layer in 0..gib * 6 {
        // Random, so that nothing on the way makes it smaller.
        let work = "dd if=/dev/urandom of=/layer bs=1M count=256 2>/dev/null";
        let (code, printed) = farm.step(&route.endpoint, None, &format!("layer-{layer}"), work)?.ends().await?;
        ensure!(code == Some(0), "layer {layer}, exit code {code:?}:\n{printed}");
    }
    // It is trimmed a minute after the last build at the latest.
    let trimmed = async || {
        let used = cache_mib(farm, &route).await?;
        ensure!(used <= ceiling, "{used} MiB are more than {ceiling}");
        Ok(used)
    };
    let used = eventually("the cache is trimmed", trimmed).await?;
    ensure!(used >= floor, "{used} MiB: less than the {floor} that are always kept");
    eprintln!("a cache of {gib} GiB is kept at {used} MiB, below {ceiling}");
    farm.complete(&route).await
}

async fn cache_mib(farm: &Installation<'_>, route: &Route) -> anyhow::Result<u64> {
    // Empty folders of overlayfs are closed to it.
    let du = ["sh", "-c", "du -sm /home/user/.local/share/buildkit 2>/dev/null; true"];
    let printed = farm.node.exec(BUILDS, &pod_name(route), du).await?;
    printed.split_whitespace().next().context("no size")?.parse().map_err(Into::into)
}

/// 32 sessions over 1 Mbit/s to the gateway: none is lost.
pub(crate) async fn many_builds_over_a_slow_link(farm: &Installation<'_>) -> anyhow::Result<()> {
    let (route, uid) = daemon(farm, "slow-link").await?;
    let selector = ListParams::default().labels("app.kubernetes.io/component=gateway");
    let gateways = Api::<Pod>::namespaced(farm.node.client(), OPERATOR).list(&selector).await?;
    let mut links = Vec::new();
    for gateway in gateways {
        let address = gateway.status.and_then(|status| status.pod_ip).context("a gateway without an address")?;
        links.push(SlowLink::to(&address).await?);
    }
    let builds = (0..32).map(async |i| {
        let name = format!("narrow-{i}");
        farm.step(&route.endpoint, None, &name, "sleep 1")?.succeeds("a slow link").await
    });
    try_join_all(builds).await?;
    for link in links {
        link.restore().await?;
    }
    same_pod(farm, &route, &uid).await?;
    farm.complete(&route).await
}

/// The host's end of a pod's link, slowed down.
struct SlowLink(String);

impl SlowLink {
    async fn to(address: &str) -> anyhow::Result<Self> {
        // Which port of the bridge it is behind, by its hardware address.
        let neighbour = process::output(command("ip", &["neighbour", "show", address, "dev", "cni0"])).await?;
        let hardware = neighbour.split_whitespace().skip_while(|word| *word != "lladdr").nth(1);
        let hardware = hardware.with_context(|| format!("no hardware address of {address}: {neighbour}"))?;
        let table = process::output(command("bridge", &["fdb", "show", "br", "cni0"])).await?;
        let line = table.lines().find(|line| line.starts_with(hardware) && !line.contains("permanent"));
        let link = line.and_then(|line| line.split_whitespace().nth(2)).with_context(|| format!("not in {table}"))?;
        let shape = ["qdisc", "add", "dev", link, "root", "tbf", "rate", "1mbit", "burst", "16kb", "latency", "2s"];
        process::output(command("tc", &shape)).await?;
        Ok(Self(link.to_owned()))
    }

    async fn restore(self) -> anyhow::Result<()> {
        process::output(command("tc", &["qdisc", "del", "dev", &self.0, "root"])).await.map(|_| ())
    }
}

fn command(program: &str, arguments: &[&str]) -> std::process::Command {
    let mut command = std::process::Command::new(program);
    command.args(arguments);
    command
}
