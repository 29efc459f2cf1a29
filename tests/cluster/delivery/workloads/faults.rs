//! The server is killed, and registry and API server fail.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use bko_delivery_core::api::MANAGER;
use bko_registry::IMAGE_MANIFEST;
use bko_testkit::fault_proxy::{At, FaultProxy};
use bko_testkit::http_proxy::{Fault, HttpProxy};
use bko_testkit::registries::USER;
use bko_testkit::{Cluster, in_time, repetitions};
use http::Method;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::tenant::{KIND, Tenant, distant, registry, text};
use bko_testkit::delivery::{Delivery, condition};

/// Deploys a package, and kills the server at one of its writes for it.
async fn kill_at(tenant: &Tenant, proxy: &FaultProxy, name: &str, spare: usize, at: At) -> Result<()> {
    let ((reached, wait), (killed, resume)) = (tokio::sync::oneshot::channel(), std::sync::mpsc::channel::<()>());
    let marker = name.to_owned();
    let is_write = move |parts: &http::request::Parts, body: &[u8]| {
        !parts.uri.path().ends_with("/events") && String::from_utf8_lossy(body).contains(&marker)
    };
    proxy.arm(is_write, spare, at, move || {
        _ = reached.send(());
        _ = tokio::task::block_in_place(|| resume.recv());
    });
    tenant.deploy(name, "1.0.0", json!({})).await?;
    in_time("the write is reached", wait).await??;
    tenant.kill().await?;
    drop(killed);
    Ok(())
}

/// Five writes lead to a run. Each is cut in three ways, and in half of the cases the Job is removed meanwhile.
pub(super) async fn a_kill_at_any_write_gives_one_run(cluster: Arc<Cluster>) -> Result<()> {
    let tenant = Tenant::of(Delivery::alone(&cluster, json!({})).await?, "w-kills").await?;
    tenant.push("1.0.0", json!({}), &[]).await?;
    let proxy = FaultProxy::start(cluster.client()).await?;
    tenant.kill().await?;
    tenant.start_through(proxy.kubeconfig()).await?;
    // The first is the hardest: the Job is created, unrecorded and removed.
    for point in (26..).take(repetitions(30)) {
        let (name, removes) = (&format!("point-{point}"), point % 2 == 0);
        kill_at(&tenant, &proxy, name, point % 5, At::ALL[point % 3]).await?;
        let mut jobs = tenant.made("Job", name).await?;
        for job in jobs.iter().filter(|_| removes) {
            tenant
                .objects("Job", tenant.name)
                .delete(text(&job["metadata"]["name"]), &kube::api::DeleteParams::background())
                .await?;
        }
        let removed = jobs.first().filter(|_| removes).map(|job| job["metadata"]["uid"].clone());
        tenant.start_through(proxy.kubeconfig()).await?;
        let is_lost = |object: &Value| removed.as_ref() == Some(&object["status"]["lastRun"]["uid"]);
        let settled = |object: &Value| {
            condition(object, "Ready")["reason"] == if is_lost(object) { "JobAborted" } else { "JobRunning" }
        };
        let object = tenant.until(KIND, tenant.name, name, "settled", settled).await?;
        jobs.extend(tenant.has(usize::from(!is_lost(&object)), "Job", name).await?);
        let started = jobs.iter().filter(|job| job["spec"]["suspend"] != true).map(|job| &job["metadata"]["uid"]);
        let recorded = object["status"]["history"].as_array().unwrap().iter().map(|run| &run["uid"]);
        assert_eq!(started.chain(recorded).map(text).collect::<BTreeSet<_>>().len(), 1, "{object}");
        tenant.remove(KIND, tenant.name, name).await?;
    }
    Ok(())
}

pub(super) async fn a_restart_writes_nothing_and_a_moved_tag_changes_nothing(cluster: Arc<Cluster>) -> Result<()> {
    let tenant = Tenant::of(Delivery::alone(&cluster, json!({})).await?, "w-steady").await?;
    let respelled = json!({"resources": {"cpu": "0.5"}, "env": [{"name": "EMPTY", "value": ""}]});
    let other = tenant.push("1.0.0", respelled, &[]).await?;
    let first = tenant.push("2.0.0", json!({}), &[]).await?;
    let probe = json!({"httpGet": {"port": 80}, "initialDelaySeconds": 0});
    for (name, version, spec, reason) in [
        ("once", "1.0.0", json!({}), "JobRunning"),
        ("cron", "1.0.0", json!({"schedule": {"cron": distant()}}), "Scheduled"),
        ("feed", "1.0.0", json!({"mode": "streaming", "replicas": 0, "readinessProbe": probe}), "DeploymentRunning"),
        ("tagged", "2.0.0", json!({}), "JobRunning"),
    ] {
        tenant.deploy(name, version, spec).await?;
        tenant.reaches(name, reason).await?;
    }
    tenant.exit(&tenant.has_run("once", &["Running"]).await?, 0).await?;
    tenant.reaches("once", "JobCompleted").await?;
    tenant.kill().await?;
    let (client, repository) = (registry().client(), tenant.repository("totals")?);
    let manifest = client.manifest(&repository.at(&other.parse()?)).await?;
    client.put_manifest(&repository, Some("2.0.0"), IMAGE_MANIFEST, manifest.bytes).await?;

    let since = Timestamp::now();
    tenant.start().await?;
    tenant.warnings("tagged", "TagMoved").await?;
    tenant.linger().await?;
    assert_eq!(tenant.reaches("tagged", "JobRunning").await?["status"]["resolved"]["digest"], first);
    let mut writes = cluster.audit().writes_by(MANAGER, since).await?;
    writes.retain(|write| write.namespace == tenant.name && write.name != "tagged" && write.resource != "events");
    assert_eq!(writes, []);
    Ok(())
}

pub(super) async fn a_slow_registry_hides_no_run_after_a_restart(cluster: Arc<Cluster>) -> Result<()> {
    let tenant = Tenant::of(Delivery::alone(&cluster, json!({})).await?, "w-recall").await?;
    let proxy = HttpProxy::start(&registry().url());
    tenant.push("1.0.0", json!({}), &[]).await?;
    tenant.deploy("a", "1.0.0", json!({"package": {"registry": format!("{}/{USER}", proxy.host())}})).await?;
    let run = tenant.reaches("a", "JobRunning").await?["status"]["lastRun"].take();
    tenant.kill().await?;
    proxy.set(|_| Fault::Delay(Duration::from_secs(3600)));
    tenant.start().await?;
    tenant.exit(&run, 0).await?;
    assert_eq!(tenant.has_run("a", &["Succeeded"]).await?["recordsProcessed"], 7);
    assert_eq!(condition(&tenant.get(KIND, tenant.name, "a").await?, "Resolved")["status"], "True");
    Ok(())
}

pub(super) async fn a_job_waits_for_no_event(cluster: Arc<Cluster>) -> Result<()> {
    let tenant = Tenant::of(Delivery::alone(&cluster, json!({})).await?, "w-events").await?;
    tenant.push("1.0.0", json!({}), &[]).await?;
    let proxy = FaultProxy::start(cluster.client()).await?;
    tenant.kill().await?;
    tenant.start_through(proxy.kubeconfig()).await?;
    let ((reached, wait), (_looked, resume)) = (tokio::sync::oneshot::channel(), std::sync::mpsc::channel::<()>());
    let is_event = |parts: &http::request::Parts, body: &[u8]| {
        parts.uri.path().ends_with("/events") && String::from_utf8_lossy(body).contains("PackageReady")
    };
    proxy.arm(is_event, 0, At::BeforeItIsSent, move || {
        _ = reached.send(());
        _ = tokio::task::block_in_place(|| resume.recv());
    });
    tenant.deploy("a", "1.0.0", json!({})).await?;
    in_time("the Event is sent", wait).await??;
    assert_eq!(tenant.made("Job", "a").await?.len(), 1);
    Ok(())
}

pub(super) async fn an_outage_touches_nothing_and_holds_nobody_up(cluster: Arc<Cluster>) -> Result<()> {
    let tenant = Tenant::of(Delivery::alone(&cluster, json!({"concurrency": 1})).await?, "w-outage").await?;
    let (slow, flaky, origin) = (HttpProxy::start(&registry().url()), HttpProxy::start(&registry().url()), "w-origin");
    slow.set(|_| Fault::Delay(Duration::from_secs(3600)));
    let spec = |proxy: &HttpProxy, suspend: bool| {
        let package = json!({"registry": format!("{}/{USER}", proxy.host())});
        json!({"package": package, "cell": tenant.name, "schedule": {"cron": distant(), "suspend": suspend}})
    };
    tenant.push("1.0.0", json!({}), &[]).await?;
    tenant.deploy("slow", "1.0.0", spec(&slow, false)).await?;
    tenant.until_condition(KIND, tenant.name, "slow", "Ready", "Pulling").await?;
    tenant.namespace(origin).await?;
    tenant.patch("Cell", tenant.name, json!({"spec": {"deployFrom": [origin]}})).await?;
    for name in ["a", "forced"] {
        tenant.put(origin, &tenant.object(name, "1.0.0", spec(&flaky, false))).await?;
        tenant.until_condition(KIND, origin, name, "Ready", "Scheduled").await?;
    }
    let mut expected = tenant.get("CronJob", tenant.name, "a").await?["spec"].take();
    expected["suspend"] = true.into();
    flaky.set(|_| Fault::Status(503));
    tenant.put(origin, &tenant.object("a", "1.0.0", spec(&flaky, true))).await?;
    tenant.until_condition(KIND, origin, "a", "Reconciling", "PullFailed").await?;
    tenant.until("CronJob", tenant.name, "a", "only suspended", |live| live["spec"] == expected).await?;
    flaky.clear();
    tenant.until_condition(KIND, origin, "a", "Ready", "Suspended").await?;
    flaky.set(|_| Fault::Disconnect);
    delete_namespace(&tenant, origin).await
}

/// The namespace is deleted while the server is away. One finalizer is removed by hand, and one deletion is lost.
async fn delete_namespace(tenant: &Tenant, origin: &str) -> Result<()> {
    tenant.kill().await?;
    let free = kube::api::Patch::Merge(json!({"metadata": {"finalizers": null}}));
    tenant.objects(KIND, origin).patch("forced", &Default::default(), &free).await?;
    tenant.objects("Namespace", "").delete(origin, &Default::default()).await?;
    tenant.until(KIND, origin, "forced", "gone", Value::is_null).await?;
    let proxy = FaultProxy::start(tenant.client()).await?;
    let (fired, mut has_fired) = tokio::sync::oneshot::channel();
    proxy.arm(
        |parts, _| parts.method == Method::DELETE && parts.uri.path().ends_with("/a"),
        0,
        At::BeforeItIsSent,
        move || _ = fired.send(()),
    );
    tenant.start_through(proxy.kubeconfig()).await?;
    tenant.until(KIND, origin, "a", "gone", Value::is_null).await?;
    assert!(has_fired.try_recv().is_ok(), "no deletion was lost");
    assert!(tenant.made("CronJob", "a").await?.is_empty());
    tenant.has(0, "CronJob", "forced").await.map(drop)
}
