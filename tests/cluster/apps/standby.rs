//! The Job that stands by for the next build, with the real source store and once the real program of its pod.

use std::net::Ipv4Addr;
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bko_apps_core::api::label;
use bko_apps_core::config::Config;
use bko_apps_core::project::{self as names, PUSH_SECRET};
use bko_apps_core::stores;
use bko_testkit::executable::executable;
use bko_testkit::pki::Authority;
use bko_testkit::service::Service;
use bko_testkit::{Cluster, ROOT, Test, eventually, in_time, test};
use serde_json::{Value, json};

use crate::apps::builds::{archive, build_is, succeed};
use bko_testkit::apps::platform::Platform;
use bko_testkit::apps::project::{Project, text};

const APP: &str = "ready";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![test!(a_build_takes_the_pod_that_stands_by_or_gets_its_own).serial()]
}

async fn a_build_takes_the_pod_that_stands_by_or_gets_its_own(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, APP).await?;
    let platform = project.platform;
    project.deploy(archive("a")).await?;
    succeed(&project, 1, "1000").await?;
    project.live(1).await?;
    Platform::write_config(&Config { standby_seconds: 900, ..platform.config.clone() })?;
    platform.restart(&Platform::account()).await?;
    let outcome = Box::pin(story(&cluster, &project)).await;
    Platform::write_config(&platform.config)?;
    platform.restart(&Platform::account()).await?;
    outcome
}

async fn story(cluster: &Cluster, project: &Project) -> Result<()> {
    project.request(json!({}), json!({})).await?;
    project.live(1).await?;
    ensure!(project.list("Job", "").await?.len() == 1, "an upgrade has made a Job");
    project.deploy(archive("b")).await?;
    succeed(project, 2, "1000").await?;
    project.live(2).await?;

    takes_its_order(cluster, project, 3).await?;

    // It gives up just when the build has taken it.
    standby(project, 4).await?;
    project.deploy(json!({"source": {"blob": {"sha256": "d".repeat(64), "url": null}}})).await?;
    project.until("Build", "ready-b4", "/status/standby", json!(true)).await?;
    project.end("ready-b4", 0, "").await?;
    gets_its_own(project, 4).await?;
    project.live(3).await?;

    // Its pod would not see what buildpacks have stored since it started.
    standby(project, 5).await?;
    project.put("Secret", stores::SECRET, json!({"stringData": {stores::KEY: "{}"}})).await?;
    project.deploy(json!({"source": {"blob": {"sha256": "e".repeat(64)}}})).await?;
    gets_its_own(project, 5).await?;
    project.live(4).await?;

    standby(project, 6).await?;
    project.put("ResourceQuota", "few", json!({"spec": {"hard": {"pods": "20"}}})).await?;
    is_gone(project, 6).await?;
    project.delete("ResourceQuota", "few").await?;
    standby(project, 6).await?;

    project.configure("TOKEN", "1").await?;
    project.live(5).await?;
    project.deploy(json!({"build": {"secrets": ["TOKEN"]}})).await?;
    let status = gets_its_own(project, 6).await?;
    ensure!(status["standbyUntil"].is_null(), "a pod with config vars would stand by: {status}");
    project.live(6).await.map(drop)
}

async fn standby_pods(project: &Project, number: u32) -> Result<Vec<Value>> {
    project.list("Pod", &format!("labelSelector={},{}={number}", label::STANDBY, label::BUILD)).await
}

/// Waits until the pod for this build runs, and returns its Job.
async fn standby(project: &Project, number: u32) -> Result<Value> {
    eventually(&format!("a pod stands by for build {number}"), async || {
        let pods = standby_pods(project, number).await?;
        pods.iter().find(|pod| pod["status"]["phase"] == "Running").map(drop).context("none runs")
    })
    .await?;
    project.get("Job", &names::build(APP, number)).await
}

async fn is_gone(project: &Project, number: u32) -> Result<()> {
    let look = async || standby_pods(project, number).await?.is_empty().then_some(()).context("it is there");
    eventually(&format!("no pod stands by for build {number}"), look).await
}

/// The build succeeds in an ordinary Job. Returns its status.
async fn gets_its_own(project: &Project, number: u32) -> Result<Value> {
    is_gone(project, number).await?;
    succeed(project, number, "1000").await?;
    let status = build_is(project, number, "Succeeded").await?["status"].take();
    ensure!(status["standby"].is_null(), "{status}");
    Ok(status)
}

/// The program waits before there is a Build. It then looks for the archive of that Build, which the store lacks.
async fn takes_its_order(cluster: &Cluster, project: &Project, number: u32) -> Result<()> {
    let (before, name) = (standby(project, number).await?, names::build(APP, number));
    ensure!(before["metadata"]["ownerReferences"][0]["kind"] == "App", "{before}");
    let (store, url) = store(cluster)?;
    for (file, content) in project.get("Secret", PUSH_SECRET).await?["data"].as_object().context("no data")? {
        store.write(&format!("push/{file}"), &String::from_utf8(BASE64_STANDARD.decode(text(content))?)?)?;
    }
    std::fs::copy(store.folder().join("tls/ca.crt"), store.folder().join("push/ca.pem"))?;
    let words = before["spec"]["template"]["spec"]["containers"][0]["command"].as_array().context("no command")?;
    let mut pod = tokio::process::Command::new(executable()?);
    pod.args(words.iter().skip(1).map(text)).arg(format!("--store-url={url}")).current_dir(store.folder());
    pod.args(["--work-dir=work", "--credentials-dir=push", "--report-file=report"]).env_clear().kill_on_drop(true);
    let pod = pod.stdout(std::process::Stdio::piped()).spawn()?;

    let (id, sha256) = (project.reaches("Running").await?["projectId"].take(), "c".repeat(64));
    let blob = json!({"sha256": sha256, "url": format!("{url}{}", names::source_path(text(&id), &sha256))});
    project.deploy(json!({"source": {"blob": blob}})).await?;
    let log = String::from_utf8(in_time("the pod ends", pod.wait_with_output()).await??.stdout)?;
    ensure!(log.contains(&sha256), "{log}{}", store.log());
    project.end(&name, 1, &std::fs::read_to_string(store.folder().join("report"))?).await?;
    project.fails("SourceUnavailable", &["404"]).await?;

    let (job, build) = (project.get("Job", &name).await?, project.get("Build", &name).await?);
    ensure!(job["metadata"]["uid"] == before["metadata"]["uid"], "the build has got another Job");
    ensure!(job["metadata"]["ownerReferences"][0]["uid"] == build["metadata"]["uid"], "{job}");
    ensure!(job["spec"]["activeDeadlineSeconds"].as_u64() >= Some(1800), "waiting counts against the timeout: {job}");
    ensure!(build["status"]["standby"] == true && build["status"]["order"].is_null(), "{build}");
    Ok(())
}

/// The source store, and its address.
fn store(cluster: &Cluster) -> Result<(Service, String)> {
    let (mut service, port) = (Service::reserve(Ipv4Addr::LOCALHOST)?, Service::reserve(Ipv4Addr::LOCALHOST)?);
    Authority::new(&service.folder().join("tls"), "ca")?.sign("tls", ("", "registry"), &["127.0.0.1"])?;
    let mut command = Command::new(executable()?);
    command.env("KUBECONFIG", cluster.kubeconfig()).args(["app-agent", "registry", "--collect-every=0s"]);
    for (flag, name) in [("--data", "data"), ("--scratch", "scratch"), ("--certificates", "tls")] {
        command.arg(flag).arg(service.folder().join(name));
    }
    command.args([format!("--key-file={ROOT}/apps.key"), format!("--listen={}", port.address())]);
    command.arg(format!("--metrics-addr={}", service.address()));
    service.start(&command)?;
    Ok((service, format!("https://{}", port.address())))
}
