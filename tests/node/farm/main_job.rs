//! The main job on a real node: installed by itself, routed, built, warm.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::{Context, ensure};
use bko_core::certificate::{LiveCertificate, LiveSecret};
use bko_farm_core::api::BuildProject;
use bko_testkit::installation::{BUILDS, DOMAIN, FLAGS, Installation, OPERATOR, Route, bko};
use bko_testkit::{eventually, process};
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Namespace, PersistentVolumeClaim, Pod, Secret};
use kube::api::ListParams;
use kube::{Api, ResourceExt};
use serde_json::{Value, json};

use crate::farm::installed::{PATIENT, SLOW_VOLUMES, init, until};
use crate::farm::pods::run_to_end;

const REPO: &str = "github.com/acme/cart";

fn project(repo: &str) -> Value {
    json!({"repo": repo, "arch": "amd64"})
}

/// One long story, since each chapter needs what the last one left.
pub(crate) async fn the_main_job(farm: &Installation<'_>) -> anyhow::Result<()> {
    let route = builds_are_warm_the_second_time(farm).await?;
    the_status_tells_what_the_cache_saved(farm, &route).await?;
    a_fork_has_its_own(farm, &route).await?;
    spellings_share_a_daemon_and_targets_do_not(farm, &route).await?;
    another_repository_is_refused(farm, &route).await?;
    let fork = format!("fork{}", route.key);
    idle_goes_to_zero_and_comes_back_warm(farm, route).await?;
    the_fork_is_reaped(farm, &fork).await
}

pub(crate) async fn the_installation_is_sound(farm: &Installation<'_>) -> anyhow::Result<()> {
    own_pods_run_confined(farm).await?;
    a_second_init_writes_nothing(farm).await?;
    every_check_passes(farm).await?;
    status_is_ready(farm).await
}

async fn own_pods_run_confined(farm: &Installation<'_>) -> anyhow::Result<()> {
    let client = farm.node.client();
    let namespace = Api::<Namespace>::all(client.clone()).get(OPERATOR).await?;
    let level = namespace.labels().get("pod-security.kubernetes.io/enforce").cloned();
    ensure!(level.as_deref() == Some("restricted"), "{level:?}");
    let pods = Api::<Pod>::namespaced(client, OPERATOR).list(&ListParams::default()).await?;
    let components: BTreeSet<_> = pods.iter().filter_map(|p| p.labels().get("app.kubernetes.io/component")).collect();
    ensure!(components.into_iter().eq(["buildd", "gateway"]), "server and gateway are different pods");
    let own = farm.node.own_image().await?;
    for pod in pods {
        let name = pod.name_any();
        let images: Vec<_> = pod.spec.iter().flat_map(|s| &s.containers).filter_map(|c| c.image.clone()).collect();
        ensure!(images == [own], "{name} runs {images:?}");
        let status = pod.status.context("no status")?;
        let ready = status.conditions.iter().flatten().any(|c| c.type_ == "Ready" && c.status == "True");
        ensure!(ready, "{name} is not ready");
    }
    Ok(())
}

async fn a_second_init_writes_nothing(farm: &Installation<'_>) -> anyhow::Result<()> {
    let since = Timestamp::now();
    init(farm.node, &[PATIENT, SLOW_VOLUMES]).await?;
    let writes = farm.node.audit().writes_by("bko-install", since).await?;
    ensure!(writes.is_empty(), "{writes:?}");
    let mut plan = bko(farm.node, &["cluster", "plan"])?;
    plan.args(&FLAGS[..FLAGS.len() - 1]).args([PATIENT, SLOW_VOLUMES]);
    process::combined_output(plan).await.map(|_| ())
}

async fn every_check_passes(farm: &Installation<'_>) -> anyhow::Result<()> {
    let check = process::output(bko(farm.node, &["cluster", "check", "--output=json"])?).await?;
    let report: Value = serde_json::from_str(&check)?;
    let findings = report["findings"].as_array().context("no findings")?;
    let of = |name: &str| findings.iter().filter(|finding| finding["check"] == name).collect::<Vec<_>>();
    for name in ["permissions", "pods", "daemon-pods", "pod-security", "nodes", "installation", "certificates", "route"]
    {
        let found = of(name);
        ensure!(!found.is_empty() && found.iter().all(|finding| finding["verdict"] == "ok"), "{name}: {found:#?}");
    }
    let limited = r#"--set=projects.defaults=[{"resources": {"limits": {"memory": "4Gi"}}}]"#;
    let said = tokio::process::Command::from(bko(farm.node, &["cluster", "check", limited])?).output().await?;
    ensure!(String::from_utf8_lossy(&said.stdout).contains("nodes have singleProcessOOMKill"), "{said:?}");
    Ok(())
}

async fn the_status_tells_what_the_cache_saved(farm: &Installation<'_>, route: &Route) -> anyhow::Result<()> {
    // Memory is sampled, so it takes a build that lasts.
    farm.begin(&route.endpoint, "sampled", 6).await?.succeeds("nothing").await?;
    let projects = Api::<BuildProject>::namespaced(farm.node.client(), BUILDS);
    let noted = |project: Option<&BuildProject>| project.is_some_and(|p| p.status_or_default().last_builds.len() >= 4);
    let project = until(&projects, &route.key, "has noted its builds", noted).await?;
    let builds = json!(project.context("no project")?.status_or_default().last_builds);
    let (warm, cold) = (&builds[1]["insight"], &builds[3]["insight"]);
    ensure!(cold["hitPercent"] == 0 && cold["waitedMs"].as_i64() > Some(0), "{builds:#}");
    ensure!(builds[0]["insight"]["peakMemoryBytes"].as_i64() > Some(1 << 20), "{builds:#}");
    ensure!(warm["hitPercent"] == 100 && warm["avoidedMs"] == cold["executedMs"], "{builds:#}");
    ensure!(builds[0]["by"] == json!({"provider": "bearer"}), "{builds:#}");
    Ok(())
}

async fn builds_are_warm_the_second_time(farm: &Installation<'_>) -> anyhow::Result<Route> {
    let image = format!("{}/hello:1", farm.node.registry_address());
    let before = farm.gateway_metric("buildkit_operator_gateway_routed_total").await?;
    let route = farm.route(&project(REPO)).await?;
    let first = farm.buildx(&route, &image).await?;
    ensure!(first.printed.contains("Built in step 1 of this cache"), "{}", first.printed);
    let second = farm.buildx(&route, &image).await?;
    ensure!(second.cached(), "{}", second.printed);
    let third = farm.buildctl(&route, &image).await?;
    ensure!(third.cached(), "{}", third.printed);
    let routed = farm.gateway_metric("buildkit_operator_gateway_routed_total").await? - before;
    ensure!(routed >= 3.0, "the gateway routed {routed} connections");
    eprintln!("cold route {:?}, cold build {:?}, warm build {:?}", route.took, first.took, second.took);

    let container = json!({"name": "main", "image": image, "imagePullPolicy": "Always"});
    let printed = run_to_end(farm.node, "default", "hello", container).await?;
    ensure!(printed.starts_with("Hello from a build farm"), "{printed}");
    Ok(route)
}

async fn spellings_share_a_daemon_and_targets_do_not(farm: &Installation<'_>, route: &Route) -> anyhow::Result<()> {
    let other = farm.route(&project("git@GitHub.com:Acme/Cart.git")).await?;
    ensure!(other.endpoint == route.endpoint && other.build != route.build, "{}", other.endpoint);
    farm.complete(&other).await?;
    let target = farm.route(&json!({"repo": REPO, "arch": "amd64", "target": "tests"})).await?;
    ensure!(target.endpoint != route.endpoint, "{}", target.endpoint);
    farm.complete(&target).await
}

/// Neither another repository's certificate nor the shared one starts a build, and a daemon can pose as nobody else.
async fn another_repository_is_refused(farm: &Installation<'_>, route: &Route) -> anyhow::Result<()> {
    let other = farm.route(&project("github.com/acme/neighbour")).await?;
    let build = async |endpoint: &str, certificates: &Path| {
        let mut build = farm.node.tools().command("buildctl");
        build.args(["--addr", endpoint, "--tlsdir"]).arg(certificates).args(["build", "--frontend=dockerfile.v0"]);
        build.args(["--local=context=examples/hello", "--local=dockerfile=examples/hello"]);
        build.arg(format!("--opt=build-arg:BASE={}", farm.base()));
        process::combined_output(build).await
    };
    let others = farm.certificates_for(&other.endpoint);
    build(&other.endpoint, &others).await.context("its own daemon")?;
    for certificates in [&others, &farm.certificates] {
        let built = build(&route.endpoint, certificates).await;
        ensure!(built.is_err(), "{} opens the daemon of {REPO}: {built:?}", certificates.display());
    }
    farm.complete(&other).await?;

    let daemon = format!("buildkitd-{}", route.key);
    let pod = Api::<Pod>::namespaced(farm.node.client(), BUILDS).get(&format!("{daemon}-0")).await?;
    let volumes = pod.spec.and_then(|spec| spec.volumes).unwrap_or_default();
    let mounted: Vec<_> = volumes.into_iter().filter_map(|volume| volume.secret?.secret_name).collect();
    ensure!(mounted == [format!("{daemon}-certs")], "{mounted:?}");
    let secret = Api::<Secret>::namespaced(farm.node.client(), BUILDS).get(&mounted[0]).await?;
    let own = LiveCertificate::read_leaf(&LiveSecret::from(secret).data)?;
    for name in [format!("api.{DOMAIN}"), format!("buildkitd-{}.{DOMAIN}", other.key)] {
        ensure!(!own.covers(&name), "{:?}", own.dns_names);
    }
    Ok(())
}

async fn a_fork_has_its_own(farm: &Installation<'_>, route: &Route) -> anyhow::Result<()> {
    let fork = farm.route(&json!({"repo": REPO, "arch": "amd64", "untrusted": true})).await?;
    ensure!(fork.key == format!("fork{}", route.key), "{}", fork.key);
    let image = format!("{}/hello:fork", farm.node.registry_address());
    let built = farm.buildctl(&fork, &image).await?;
    ensure!(built.printed.contains("Built in step 1 of this cache"), "it shares a cache:\n{}", built.printed);
    // Cache mounts, too: two builds of the project share one, the fork has its own.
    for (at, name, work) in [
        (route, "writes", "echo kept > /shared/mark"),
        (route, "reads", "grep kept /shared/mark"),
        (&fork, "apart", "test ! -e /shared/mark"),
    ] {
        farm.step(&at.endpoint, None, name, work)?.succeeds("a cache mount").await?;
    }
    farm.complete(&fork).await
}

async fn idle_goes_to_zero_and_comes_back_warm(farm: &Installation<'_>, route: Route) -> anyhow::Result<()> {
    let client = farm.node.client();
    let (key, daemon) = (route.key.as_str(), format!("buildkitd-{}", route.key));
    farm.complete(&route).await?;
    farm.goes_idle(key).await?;
    let sets = Api::<StatefulSet>::namespaced(client.clone(), BUILDS);
    let at_zero = |set: Option<&StatefulSet>| {
        set.is_some_and(|s| s.status.as_ref().is_some_and(|s| s.replicas == 0))
            && set.is_some_and(|s| s.spec.as_ref().and_then(|s| s.replicas) == Some(0))
    };
    until(&sets, &daemon, "is at zero", at_zero).await?;
    Api::<PersistentVolumeClaim>::namespaced(client, BUILDS).get(&format!("cache-{daemon}-0")).await?;

    let woken = farm.route(&project(REPO)).await?;
    let image = format!("{}/hello:2", farm.node.registry_address());
    let again = farm.buildx(&woken, &image).await?;
    ensure!(again.cached(), "the cache was lost at zero:\n{}", again.printed);
    farm.complete(&woken).await
}

async fn the_fork_is_reaped(farm: &Installation<'_>, fork: &str) -> anyhow::Result<()> {
    let projects = Api::<BuildProject>::namespaced(farm.node.client(), BUILDS);
    eventually("the fork is reaped", async || {
        if projects.get_opt(fork).await?.is_some() {
            anyhow::bail!("{:?}", farm.without_wake(fork).await?.status);
        }
        Ok(())
    })
    .await?;
    let claims = Api::<PersistentVolumeClaim>::namespaced(farm.node.client(), BUILDS);
    let gone = |claim: Option<&PersistentVolumeClaim>| claim.is_none();
    until(&claims, &format!("cache-buildkitd-{fork}-0"), "has gone", gone).await.map(drop)
}

async fn status_is_ready(farm: &Installation<'_>) -> anyhow::Result<()> {
    let printed = process::combined_output(bko(farm.node, &["cluster", "status"])?).await?;
    ensure!(printed.contains("server") && printed.contains("gateway"), "{printed}");
    Ok(())
}
