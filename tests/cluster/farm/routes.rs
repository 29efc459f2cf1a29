//! Routing and lifecycle of daemons.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, ensure};
use bko_base::names::CONTROLLER_MANAGER;
use bko_farm_core::api::{BuildProject, Phase};
use bko_farm_core::provisioner::BuildId;
use bko_testkit::audit::Write;
use bko_testkit::fake_kubelet::FakeKubelet;
use bko_testkit::fault_proxy::{At, FaultProxy};
use bko_testkit::server::{self, KEY, REPO, Server};
use bko_testkit::{Cluster, DEADLINE, control_plane, eventually, in_time};
use futures::future::try_join_all;
use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::coordination::v1::Lease;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::api::policy::v1::PodDisruptionBudget;
use kube::api::{Patch, PatchParams, PostParams};
use kube::{Api, Resource, ResourceExt};
use serde_json::{Value, json};

use crate::farm::waiting::{until_object, until_some, until_true};

pub(crate) const POD: &str = "buildkitd-p41bd34a2227aca39-0";

pub(crate) struct Farm {
    pub(crate) namespace: String,
    pub(crate) operator: String,
    pub(crate) play: FakeKubelet,
}

/// Namespaces of the test's own, the type defined, pods played.
pub(crate) async fn farm(cluster: &Cluster, prefix: &str) -> anyhow::Result<Farm> {
    server::define(cluster).await?;
    let namespaces = cluster.namespaces(prefix);
    namespaces.create(&cluster.client()).await?;
    let play = FakeKubelet::start(cluster.client(), &namespaces.builds, Duration::from_millis(100));
    Ok(Farm { namespace: namespaces.builds, operator: namespaces.operator, play })
}

impl Farm {
    pub(crate) fn flags<'a>(&'a self, more: &[&'a str]) -> Vec<&'a str> {
        let mut flags = vec!["--namespace", &self.namespace, "--pod-namespace", &self.operator];
        flags.extend(more);
        flags
    }
}

/// Waits until a series of the server's metrics is as wanted.
pub(crate) async fn until_metric(server: &Server, series: &str, wanted: fn(f64) -> bool) -> anyhow::Result<()> {
    eventually(&format!("{series} is as wanted"), async || {
        let value = server.metric(series).await?;
        ensure!(wanted(value), "it stays at {value}");
        Ok(())
    })
    .await
}

/// Routes until it is answered, as a client does: the server's wait may be shorter than a start.
async fn route_patiently(server: &Server) -> anyhow::Result<Value> {
    eventually("a route is answered", async || server.route(REPO).await).await
}

/// One call of a burst. A server closes a connection on which nothing comes for five seconds, and a
/// busy machine may not get to send that soon.
async fn in_burst<T>(call: impl AsyncFn() -> anyhow::Result<T>) -> anyhow::Result<T> {
    until_some("a call is sent", async || match call().await {
        Err(error) if error.is::<hyper_util::client::legacy::Error>() => Ok(None),
        answer => answer.map(Some),
    })
    .await
}

pub(crate) async fn a_cold_route_is_answered_when_its_pod_is_ready(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "cold").await?;
    let server = Server::start(&cluster, &farm.flags(&["--route-wait=1h"])).await?;
    let since = Timestamp::now();
    for i in 0..10 {
        let answer = server.route(&format!("acme/cold{i}")).await?;
        let answered = Instant::now();
        let pod = format!("buildkitd-{}-0", answer["key"].as_str().context("no key")?);
        let ready = farm.play.until_ready(&pod).await?;
        ensure!(ready.at <= answered, "answered before {pod} was ready");
    }
    let writes = cluster.audit().writes_by(CONTROLLER_MANAGER, since).await?;
    let is_wake = |w: &&Write| w.namespace == farm.namespace && w.resource == "statefulsets" && w.verb == "update";
    // A stall of the machine may keep one first build away for too long.
    ensure!(writes.iter().filter(is_wake).count() <= 1, "daemons were made at zero, and then woken: {writes:?}");
    let own = || writes.iter().filter(|w| w.namespace == farm.namespace && w.status == 200);
    ensure!(!own().any(|w| w.resource == "buildprojects" && w.verb == "patch"), "{writes:?}");
    // The entry and `Warm` for each project, and room for that stall.
    ensure!(own().filter(|w| w.resource == "buildprojects/status").count() <= 22, "{writes:?}");
    Ok(())
}

pub(crate) async fn concurrent_routes_share_their_writes(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "burst").await?;
    let server = Server::start(&cluster, &farm.flags(&["--api-rate-limit=0"])).await?;
    server.complete(&server.route(REPO).await?).await?;
    server::until(&cluster, &farm.namespace, KEY, "warm", |p| phase(p) == Some(Phase::Warm)).await?;
    let since = Timestamp::now();
    let answers = try_join_all((0..200).map(|_| in_burst(async || server.route(REPO).await))).await?;
    let ids: BTreeSet<_> = answers.iter().map(|answer| answer["buildId"].to_string()).collect();
    ensure!(ids.len() == 200, "{} distinct ids", ids.len());
    let status = server::status(&cluster, &farm.namespace, KEY).await.context("no project")?;
    ensure!(status.inflight.len() == 200 && status.inflight_builds == 200, "{} entries", status.inflight.len());
    let writes = cluster.audit().writes_by(CONTROLLER_MANAGER, since).await?;
    let writes: Vec<_> = writes.iter().filter(|w| w.namespace == farm.namespace).collect();
    // Four or five, and more where the machine is slow enough that the calls come in several groups.
    ensure!(writes.len() <= 20, "{} writes: {writes:?}", writes.len());
    try_join_all(answers.iter().map(|answer| in_burst(async || server.complete(answer).await))).await?;
    let status = server::status(&cluster, &farm.namespace, KEY).await.context("no project")?;
    ensure!(status.inflight.is_empty(), "{} entries left", status.inflight.len());
    Ok(())
}

/// The reference loses some of them: its writers race, and give up.
pub(crate) async fn a_thousand_routes_over_two_replicas_are_a_thousand_entries(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let farm = farm(&cluster, "thousand").await?;
    let flags = farm.flags(&["--api-rate-limit=0"]);
    let servers = [Server::start(&cluster, &flags).await?, Server::start(&cluster, &flags).await?];
    servers[0].complete(&servers[0].route(REPO).await?).await?;
    server::until(&cluster, &farm.namespace, KEY, "warm", |p| phase(p) == Some(Phase::Warm)).await?;
    let since = Timestamp::now();
    // All at once, half to each: any answer but 200 is an error.
    let calls = std::sync::atomic::AtomicUsize::new(0);
    let route = async |server: &Server| {
        calls.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        server.route(REPO).await
    };
    let routes = servers.iter().cycle().take(1000).map(|server| in_burst(async || route(server).await));
    let answers = try_join_all(routes).await?;
    let mut ids = BTreeSet::new();
    for answer in &answers {
        ids.insert(BuildId::parse(answer["buildId"].as_str().context("no buildId")?)?.digest());
    }
    ensure!(ids.len() == 1000, "{} distinct ids", ids.len());
    let status = server::status(&cluster, &farm.namespace, KEY).await.context("no project")?;
    let entries: BTreeSet<_> = status.inflight.iter().map(|entry| entry.id.clone()).collect();
    ensure!(entries.is_superset(&ids), "{} answered routes have no entry", ids.difference(&entries).count());
    ensure!(usize::try_from(status.inflight_builds)? == entries.len(), "{} counted", status.inflight_builds);
    // A call whose connection broke may have an entry, until that is released or expires.
    let unanswered = calls.load(std::sync::atomic::Ordering::Relaxed) - 1000;
    ensure!(entries.len() <= 1000 + unanswered, "{} entries, {unanswered} calls without an answer", entries.len());
    let writes = cluster.audit().writes_by(CONTROLLER_MANAGER, since).await?;
    let writes = writes.iter().filter(|w| w.namespace == farm.namespace).count();
    // Some twenty, and more where calls come in more groups, as above.
    ensure!(writes <= 100, "{writes} writes");
    let others = answers.iter().zip(servers.iter().rev().cycle());
    try_join_all(others.map(|(answer, server)| in_burst(async || server.complete(answer).await))).await?;
    let status = server::status(&cluster, &farm.namespace, KEY).await.context("no project")?;
    let left = status.inflight.iter().filter(|entry| ids.contains(&entry.id)).count();
    ensure!(left == 0, "{left} entries left");
    Ok(())
}

/// Whoever was answered is registered, whatever happened to the server since;
/// whoever was not comes again, as its client would.
pub(crate) async fn no_answered_route_is_lost_with_its_server(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "lost").await?;
    let flags = farm.flags(&["--api-rate-limit=0"]);
    for at in At::ALL {
        let proxy = FaultProxy::start(cluster.client()).await?;
        let first = Server::through(proxy.kubeconfig(), &flags, &[]).await?;
        first.complete(&first.route(REPO).await?).await?;
        let second = Server::start(&cluster, &flags).await?;
        proxy.arm(|parts, _| writes_status(parts), 2, at, first.killer()?);
        let route = async || match first.route(REPO).await {
            Ok(answer) => Ok((answer, true)),
            Err(_) => in_burst(async || second.route(REPO).await).await.map(|answer| (answer, false)),
        };
        // 200 at once, and as many behind them, so that there is a third write.
        let answers: Vec<_> = stream::iter((0..400).map(|_| route())).buffer_unordered(200).try_collect().await?;
        in_time("the third write", proxy.hit(1)).await?;
        let before = answers.iter().filter(|(_, before)| *before).count();
        ensure!(before < 400, "{at:?}: it had answered all before its third write");
        let status = server::status(&cluster, &farm.namespace, KEY).await.context("no project")?;
        let entries: BTreeSet<_> = status.inflight.iter().map(|entry| entry.id.clone()).collect();
        let mut ids = BTreeSet::new();
        for (answer, _) in &answers {
            ids.insert(BuildId::parse(answer["buildId"].as_str().context("no buildId")?)?.digest());
        }
        ensure!(ids.len() == 400, "{at:?}: {} distinct ids", ids.len());
        let lost = ids.difference(&entries).count();
        ensure!(lost == 0, "{at:?}: {lost} lost of {} entries, {before} answered before", entries.len());
        eprintln!("killed {at:?}: {before} were answered before, {} entries", entries.len());
        try_join_all(answers.iter().map(|(answer, _)| in_burst(async || second.complete(answer).await))).await?;
        second.terminate().await?;
    }
    Ok(())
}

fn writes_status(parts: &axum::http::request::Parts) -> bool {
    parts.method != axum::http::Method::GET && parts.uri.path().ends_with("/status")
}

/// Also on another replica, whose cache has not seen the entry yet.
pub(crate) async fn a_release_right_after_its_route_finds_its_entry(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "quick").await?;
    let first = Server::start(&cluster, &farm.flags(&[])).await?;
    let second = Server::start(&cluster, &farm.flags(&[])).await?;
    for i in 0..40 {
        let answer = first.route(REPO).await?;
        if i % 2 == 0 { &first } else { &second }.complete(&answer).await?;
        let status = server::status(&cluster, &farm.namespace, KEY).await.context("no project")?;
        ensure!(status.inflight.is_empty(), "pair {i}: {:?}", status.inflight);
    }
    Ok(())
}

/// Rules seed new projects only, and daemons are pulled as our own pods are.
pub(crate) async fn a_new_project_begins_with_what_the_first_rule_says(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "rules").await?;
    let rules = tempfile::NamedTempFile::new()?;
    let file = format!("--project-defaults-config={}", rules.path().display());
    let flags = farm.flags(&[&file, "--daemon-pull-secrets=registry,mirror.example"]);
    std::fs::write(
        rules.path(),
        "rules:\n- match: {repo: github.com/acme/*}\n  tier: hot\n  idleTimeoutSec: 60\n  cacheVolumeGi: 7\n  \
         s3Cache: never\n  resources: {requests: {memory: 3Gi}}\n",
    )?;
    let server = Server::start(&cluster, &flags).await?;
    server.route(REPO).await?;
    let projects: Api<BuildProject> = Api::namespaced(cluster.client(), &farm.namespace);
    let spec = serde_json::to_value(&projects.get(KEY).await?.spec)?;
    let seeded = json!({"tier": "hot", "idleTimeoutSec": 60, "cacheVolumeGi": 7, "s3CachePolicy": "never",
        "resources": {"requests": {"memory": "3Gi"}}});
    for (field, value) in seeded.as_object().into_iter().flatten() {
        ensure!(&spec[field] == value, "{field} of {spec}");
    }
    let sets: Api<StatefulSet> = Api::namespaced(cluster.client(), &farm.namespace);
    let set = serde_json::to_value(sets.get("buildkitd-p41bd34a2227aca39").await?)?;
    let pod = &set["spec"]["template"]["spec"];
    ensure!(pod["imagePullSecrets"] == json!([{"name": "registry"}, {"name": "mirror.example"}]), "{pod}");
    let requests = &pod["containers"][0]["resources"]["requests"];
    ensure!(*requests == json!({"cpu": "500m", "memory": "3Gi"}), "{requests}");
    drop(server);

    std::fs::write(rules.path(), "[{cacheVolumeGi: 9}]")?;
    let server = Server::start(&cluster, &flags).await?;
    server.route(REPO).await?;
    ensure!(projects.get(KEY).await?.spec.cache_volume_gi == 7, "a project that exists was changed");
    Ok(())
}

pub(crate) async fn an_idle_daemon_goes_to_zero_and_comes_back(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "idle").await?;
    let server = Server::start(&cluster, &farm.flags(&["--idle-seconds=2"])).await?;
    let answer = server.route(REPO).await?;
    tokio::time::sleep(Duration::from_secs(4)).await;
    ensure!(server::replicas(&cluster, &farm.namespace, KEY).await? == 1, "a build in flight was not enough");
    server.complete(&answer).await?;
    let idle = server::until(&cluster, &farm.namespace, KEY, "idle", |p| phase(p) == Some(Phase::Idle)).await?;
    ensure!(server::replicas(&cluster, &farm.namespace, KEY).await? == 0, "the daemon still runs");
    let gate = idle.status_or_default().gate;
    // When the cluster or the companion answers late, the gate opens and closes once more.
    let late = server.metric("buildkit_operator_scale_down_deferrals_total{by=\"silence\"}").await? > 0.0;
    ensure!(gate.closed && (gate.epoch == 1 || late), "{gate:?}");
    let claims = server::names::<PersistentVolumeClaim>(&cluster, &farm.namespace).await?;
    ensure!(claims == ["cache-buildkitd-p41bd34a2227aca39-0"], "{claims:?}");

    let first = farm.play.ready(POD);
    let again = server.route(REPO).await?;
    let answered = Instant::now();
    let second = farm.play.until_ready(POD).await?;
    ensure!(second.at <= answered, "answered before its pod was ready");
    ensure!(Some(&second) != first.as_ref(), "answered with the old pod");
    let status = server::status(&cluster, &farm.namespace, KEY).await.context("no project")?;
    ensure!(!status.gate.closed && status.gate.epoch == gate.epoch + 1, "{:?}", status.gate);
    until_metric(&server, "buildkit_operator_scale_events_total{direction=\"up\"}", |count| count >= 1.0).await?;
    server.complete(&again).await
}

/// Routes hammer a daemon whose idle time is over again and again: each answer
/// must name a daemon that stays.
pub(crate) async fn a_route_during_a_scale_down_gets_the_next_daemon(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "race").await?;
    let server = Server::start(&cluster, &farm.flags(&["--idle-seconds=0"])).await?;
    for i in 0..15 {
        let answer = server.route(REPO).await?;
        let answered = Instant::now();
        ensure!(farm.play.until_ready(POD).await?.at <= answered, "round {i}: answered before its pod was ready");
        tokio::time::sleep(Duration::from_millis(150)).await;
        ensure!(server::replicas(&cluster, &farm.namespace, KEY).await? == 1, "round {i}: taken down under a build");
        ensure!(farm.play.ready(POD).is_some(), "round {i}: the test pod was deleted");
        server.complete(&answer).await?;
        // From "at once", over "while it is asked whether it is quiet", to "when it is all over".
        tokio::time::sleep(Duration::from_millis(u64::try_from(i * 180)?)).await;
    }
    Ok(())
}

pub(crate) async fn forks_are_apart_and_reaped_with_their_cache(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "fork").await?;
    // None of the last four is what the server would choose.
    let spec = json!({"key": KEY, "repo": REPO, "arch": "amd64", "storageClass": "standard", "cacheVolumeGi": 7,
        "securityProfile": "userns", "resources": {"requests": {"memory": "3Gi"}}});
    let projects: Api<BuildProject> = Api::namespaced(cluster.client(), &farm.namespace);
    projects.create(&PostParams::default(), &BuildProject::new(KEY, serde_json::from_value(spec.clone())?)).await?;
    let server = Server::start(&cluster, &farm.flags(&["--fork-idle-seconds=3"])).await?;
    let body = json!({"repo": REPO, "arch": "amd64", "untrusted": true});
    let (_, fork) = server.post("/route", &body).await?;
    ensure!(fork["key"] == "forkp41bd34a2227aca39", "{fork}");
    let inherited = serde_json::to_value(&projects.get("forkp41bd34a2227aca39").await?.spec)?;
    for field in ["storageClass", "cacheVolumeGi", "securityProfile", "resources"] {
        ensure!(inherited[field] == spec[field], "{field} of {inherited}");
    }
    let canonical = server.route(REPO).await?;
    ensure!(canonical["endpoint"] != fork["endpoint"], "{canonical}");
    server.complete(&fork).await?;
    until_object(projects, "forkp41bd34a2227aca39", "reaped", |project| project.is_none()).await?;
    until_true("its daemon and its cache go", async || {
        Ok(server::names::<PersistentVolumeClaim>(&cluster, &farm.namespace).await?.len() <= 1
            && server::names::<StatefulSet>(&cluster, &farm.namespace).await?.len() <= 1)
    })
    .await?;
    ensure!(server::status(&cluster, &farm.namespace, KEY).await.context("no project")?.inflight.len() == 1);
    Ok(())
}

pub(crate) async fn a_steady_farm_causes_no_writes(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "steady").await?;
    let server = Server::start(&cluster, &farm.flags(&[])).await?;
    for i in 0..10 {
        server.complete(&server.route(&format!("acme/steady{i}")).await?).await?;
    }
    for project in server::names::<BuildProject>(&cluster, &farm.namespace).await? {
        server::until(&cluster, &farm.namespace, &project, "warm", |p| phase(p) == Some(Phase::Warm)).await?;
    }
    // Budgets outlive the last build by some seconds.
    let budgets = async || server::names::<PodDisruptionBudget>(&cluster, &farm.namespace).await;
    until_true("the budgets go", async || Ok(budgets().await?.is_empty())).await?;
    let since = Timestamp::now();
    tokio::time::sleep(Duration::from_secs(6)).await;
    let writes = cluster.audit().writes_by(CONTROLLER_MANAGER, since).await?;
    let writes: Vec<_> = writes.iter().filter(|w| w.namespace == farm.namespace).collect();
    ensure!(writes.is_empty(), "{writes:?}");
    Ok(())
}

pub(crate) async fn a_follower_takes_over(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "lead").await?;
    // The first one's Lease does not run out: the second leads only if it is given back.
    let first = Server::start(&cluster, &farm.flags(&["--leader-elect-lease-duration=1h"])).await?;
    let leads = async |server: &Server, repo: &str| server.route(repo).await.map(|_| ());
    leads(&first, "acme/one").await?;
    let brief =
        ["--leader-elect-lease-duration=6s", "--leader-elect-renew-deadline=5s", "--leader-elect-retry-period=1s"];
    let second = Server::start(&cluster, &farm.flags(&brief)).await?;
    let leases = Api::<Lease>::namespaced(cluster.client(), &farm.operator);
    let holder = async || -> anyhow::Result<String> {
        let lease = leases.get("buildkit-operator-buildd.buildkit-operator.socialgouv.github.io").await?;
        Ok(lease.spec.and_then(|spec| spec.holder_identity).unwrap_or_default())
    };
    let before = holder().await?;
    ensure!(first.terminate().await?.success(), "the first server did not end well");
    leads(&second, "acme/two").await?;
    let between = holder().await?;
    ensure!(before != between, "the lease is still {before}");
    let third = Server::start(&cluster, &farm.flags(&[])).await?;
    second.kill().await?;
    leads(&third, "acme/three").await?;
    ensure!(holder().await? != between);
    Ok(())
}

/// A build never runs unprotected: without its entry persisted there is no answer.
pub(crate) async fn an_outage_of_the_api_server_is_waited_out_or_said(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "outage").await?;
    let server = Server::start(&cluster, &farm.flags(&["--route-wait=4s"])).await?;
    route_patiently(&server).await?;
    let api = &cluster.control_plane().api_server;
    api.kill()?;
    let (status, text) = server.post("/route", &json!({"repo": REPO, "arch": "amd64"})).await?;
    ensure!(status == 503, "{status} {text}");
    let waiting = server.route(REPO);
    let restart = async {
        api.start_again()?;
        anyhow::Ok(())
    };
    let (answer, restarted) = tokio::join!(waiting, restart);
    restarted?;
    let client = cluster.client();
    api.wait_until(DEADLINE, async || control_plane::is_ready(&client).await).await?;
    let answer = match answer {
        Ok(answer) => answer,
        // The API server may take longer than the budget to come back.
        Err(_) => route_patiently(&server).await?,
    };
    let status = server::status(&cluster, &farm.namespace, KEY).await.context("no project")?;
    ensure!(!status.inflight.is_empty(), "answered {answer} without an entry");
    Ok(())
}

pub(crate) async fn the_controller_owns_what_it_makes(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "owner").await?;
    let server = Server::start(&cluster, &farm.flags(&[])).await?;
    server.route(REPO).await?;
    let set =
        Api::<StatefulSet>::namespaced(cluster.client(), &farm.namespace).get("buildkitd-p41bd34a2227aca39").await?;
    let managers: BTreeSet<_> =
        set.metadata.managed_fields.iter().flatten().filter_map(|f| f.manager.clone()).collect();
    ensure!(managers.contains(CONTROLLER_MANAGER) && !managers.contains("bko-install"), "{managers:?}");
    let owner = set.metadata.owner_references.context("no owner")?;
    ensure!(owner.len() == 1 && owner[0].kind == "BuildProject" && owner[0].controller == Some(true), "{owner:?}");
    // The fields of a project are tracked only once somebody else has a share in it.
    let projects = Api::<BuildProject>::namespaced(cluster.client(), &farm.namespace);
    // The patch at the end of a build may lose against another write, and is then left to the next build.
    until_true("the project is untracked", async || {
        server.complete(&server.route(REPO).await?).await?;
        Ok(projects.get(KEY).await?.managed_fields().is_empty())
    })
    .await?;
    let labelled = json!({
        "apiVersion": BuildProject::api_version(&()), "kind": "BuildProject",
        "metadata": {"name": KEY, "labels": {"team": "shop"}},
    });
    projects.patch(KEY, &PatchParams::apply("gitops"), &Patch::Apply(labelled)).await?;
    server.complete(&server.route(REPO).await?).await?;
    let project = projects.get(KEY).await?;
    ensure!(project.managed_fields().iter().any(|f| f.manager.as_deref() == Some("gitops")), "{project:?}");
    Ok(())
}

pub(crate) fn phase(project: &BuildProject) -> Option<Phase> {
    project.status.as_ref().and_then(|status| status.phase)
}
