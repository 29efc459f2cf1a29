//! The controller is killed in a deploy or a rollback, and another one goes on.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, bail, ensure};
use bko_apps_core::api::{MANAGER, Release, ReleasePhase, label};
use bko_apps_core::config::NAMESPACE;
use bko_testkit::fault_proxy::{At, FaultProxy};
use bko_testkit::process::Process;
use bko_testkit::{Cluster, Part, Test, control_plane, eventually, test};
use futures::{StreamExt as _, TryStreamExt as _};
use kube::api::{WatchEvent, WatchParams};
use kube::{Api, ResourceExt as _};
use serde_json::json;
use tokio::sync::oneshot;

use bko_testkit::apps::platform::{Platform, path};
use bko_testkit::apps::project::{Project, text};

/// How often the controller is killed: at least once at each moment of a request.
fn points() -> usize {
    if Part::is_soak() { 50 } else { At::ALL.len() }
}

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    let limit = Duration::from_secs(300 + 30 * points() as u64);
    vec![
        test!(a_killed_controller_leaves_one_live_release_and_reuses_no_number)
            .serial()
            .limit(limit)
            .also_in(Part::Soak),
        test!(a_standby_ends_the_rollout_of_a_leader_that_dies).variant().serial(),
    ]
}

async fn a_standby_ends_the_rollout_of_a_leader_that_dies(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "lease").await?;
    let outcome = Box::pin(fail_over(&project)).await;
    project.platform.restart(&Platform::account()).await?;
    outcome
}

async fn fail_over(project: &Project) -> Result<()> {
    let (platform, lease) = (project.platform, format!("{}/{MANAGER}", path("Lease", NAMESPACE)));
    let holder = async || anyhow::Ok(platform.get(&lease).await?["spec"]["holderIdentity"].take());
    // So that the first need not outwait the controller of the other tests.
    platform.kill();
    eventually("the Lease is deleted", async || platform.send("DELETE", &lease, &json!(null)).await).await?;
    let leader = Process::spawn("apps", platform.command(&Platform::account(), true, "127.0.0.1:23001")?)?;
    let first = eventually("the first leads", holder).await?;
    platform.spawn(&Platform::account(), true)?;
    platform.ready().await?;

    project.kubelet.switch_off();
    project.deploy(json!({"image": project.image("1").await?})).await?;
    project.release_is(1, "RollingOut").await?;
    ensure!(platform.metric("bko_apps_writes_total").await? == 0.0, "both write");
    leader.kill()?;
    // The standby waits as long as the Lease states, which was an hour.
    platform.send("PATCH", &lease, &json!({"spec": {"leaseDurationSeconds": 1}})).await?;
    project.kubelet.switch_on();
    project.live(1).await?;
    ensure!(holder().await? != first, "it writes without the Lease");
    Ok(())
}

async fn a_killed_controller_leaves_one_live_release_and_reuses_no_number(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "killed").await?;
    let proxy = FaultProxy::start(control_plane::client(&Platform::account()).await?).await?;
    project.platform.restart(proxy.kubeconfig()).await?;
    let none = project.platform.get(&path("Release", &project.namespace)).await?;
    let version = text(&none["metadata"]["resourceVersion"]).to_owned();
    let outcome = tokio::select! {
        outcome = Box::pin(kill_at_each_point(&project, &proxy)) => outcome,
        outcome = Box::pin(check_releases(&project, version)) => outcome,
        outcome = Box::pin(end_release_commands(&project)) => outcome,
    };
    project.platform.restart(&Platform::account()).await?;
    outcome
}

/// Even releases deploy a new image, odd ones go back to the first image.
async fn request(project: &Project, number: u32) -> Result<()> {
    if number % 2 == 1 {
        // The last that has it, since the first release is not kept for ever.
        return project.roll_back(&(number - 2).to_string()).await;
    }
    let env = json!([{"name": "NUMBER", "value": number.to_string()}]);
    project.deploy(json!({"image": project.image(&number.to_string()).await?, "env": env})).await
}

async fn kill_at_each_point(project: &Project, proxy: &FaultProxy) -> Result<()> {
    let processes = json!({"web": {}, "worker": {"command": ["/work"]}, "release": {"command": ["/migrate"]}});
    project.deploy(json!({"image": project.image("1").await?, "processes": processes})).await?;
    let first = project.live(1).await?;
    let (platform, seen) = (project.platform, Arc::new(AtomicUsize::new(0)));
    let arm = |spare, at| {
        let seen = seen.clone();
        let is_write = move |request: &http::request::Parts, _: &[u8]| {
            let is_write = request.method != "GET" && request.uri.path().contains("/app-killed/");
            seen.fetch_add(is_write.into(), Ordering::Relaxed);
            is_write
        };
        let (tell, killed) = oneshot::channel::<()>();
        proxy.arm(is_write, spare, at, move || {
            platform.kill();
            let _ = tell.send(());
        });
        killed
    };
    drop(arm(usize::MAX, At::BeforeTheReply));
    request(project, 2).await?;
    project.live(2).await?;

    let (points, mut writes) = (points(), seen.load(Ordering::Relaxed));
    let (mut point, mut number) = (0, 2);
    while point < points {
        number += 1;
        let (spare, at) = (writes * (2 * point + 1) / (2 * points), At::ALL[point % 3]);
        let killed = arm(spare, at);
        request(project, number).await?;
        tokio::select! {
            () = proxy.hit(point + 1) => {}
            outcome = project.live(number) => outcome.map(drop)?,
        }
        // The last writes can come after the release is seen live, so only now it is known whether one has killed.
        proxy.disarm();
        if killed.await.is_ok() {
            point += 1;
            platform.restart(proxy.kubeconfig()).await?;
        } else {
            // This rollout took fewer writes. Another one tries an earlier point.
            writes = spare;
        }
        let what = || format!("v{number}, killed at write {spare} {at:?}");
        let release = project.live(number).await.with_context(what)?;
        ensure!((release["spec"]["image"] == first["spec"]["image"]) == (number % 2 == 1), "{}: {release}", what());
        project.runs_only(number, 2).await.with_context(what)?;
    }
    Ok(())
}

/// Sees every state that the Releases have had, and ends only with a fault.
async fn check_releases(project: &Project, mut version: String) -> Result<()> {
    let api = Api::<Release>::namespaced(project.platform.client.clone(), &project.namespace);
    let mut known = BTreeMap::<u32, Release>::new();
    loop {
        let mut events = api.watch(&WatchParams::default(), &version).await?.boxed();
        while let Some(event) = events.try_next().await? {
            match event {
                WatchEvent::Added(release) | WatchEvent::Modified(release) => {
                    version = release.resource_version().unwrap_or_default();
                    let (number, uid) = (release.spec.number, release.uid());
                    ensure!(known.insert(number, release).is_none_or(|old| old.uid() == uid), "v{number} is reused");
                    let live: Vec<_> = known.iter().filter(|(_, one)| one.phase() == ReleasePhase::Live).collect();
                    ensure!(live.len() <= 1, "two are live: v{} and v{}", live[0].0, live[1].0);
                }
                WatchEvent::Bookmark(mark) => version = mark.metadata.resource_version,
                WatchEvent::Deleted(_) => {}
                WatchEvent::Error(status) => bail!("the watch has failed: {status}"),
            }
        }
    }
}

async fn end_release_commands(project: &Project) -> Result<()> {
    let query = format!("labelSelector={}=release&fieldSelector=status.phase=Running", label::PROCESS);
    loop {
        for pod in project.list("Pod", &query).await? {
            project.exit(&pod, 0, "").await?;
        }
        tokio::time::sleep(Duration::from_millis(250)).await;
    }
}
