//! Bad input: one condition and one Event each, and nothing runs.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_apps_core::api::annotation;
use bko_testkit::{Cluster, Test, test};
use serde_json::{Value, json};

use bko_testkit::apps::platform::push;
use bko_testkit::apps::project::Project;

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(a_bad_spec_makes_no_release),
        test!(a_bad_image_makes_no_release),
        test!(a_size_that_the_quota_forbids_is_told_with_its_number).variant(),
        test!(a_volume_of_another_zone_is_named).variant(),
        test!(a_release_without_its_secret_says_so).variant(),
    ]
}

async fn has_no_release(project: &Project) -> Result<()> {
    ensure!(project.list("Release", "").await?.is_empty() && project.list("Deployment", "").await?.is_empty());
    Ok(())
}

async fn a_bad_spec_makes_no_release(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "spec").await?;
    let image = project.image("1").await?;
    let ports = json!({"web": {"port": 3000}, "admin": {"command": ["/admin"], "port": 3000}});
    for (mut spec, reason, part) in [
        (json!({"processes": {"wroker": {"replicas": 2}}}), "UnknownProcess", "wroker"),
        (json!({"processes": ports}), "TwoWebPorts", "3000"),
        (json!({"env": [{"name": "NO NAME", "value": "1"}]}), "InvalidVariable", "NO NAME"),
        (json!({"processes": {"web": {"size": "huge"}}}), "UnknownSize", "huge"),
    ] {
        spec["image"] = json!(image);
        project.put("App", "spec", json!({"spec": spec})).await?;
        ensure!(project.fails(reason, &[part]).await?["phase"] == "Failed");
    }
    has_no_release(&project).await?;
    project.put("App", "spec", json!({"spec": {"image": image}})).await?;
    project.live(1).await.map(drop)
}

async fn a_bad_image_makes_no_release(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "image").await?;
    let registry = &project.platform.public;
    let repository = format!("{}/image", registry.prefix());
    push(registry, &repository, "root", "amd64", "root").await?;
    push(registry, &repository, "arm", "arm64", "1000").await?;
    for (image, reason, parts) in [
        (format!("{repository}:root"), "RootImage", &["USER"][..]),
        (format!("{repository}:arm"), "WrongArchitecture", &["arm64", "amd64"]),
        (format!("{repository}:none"), "ImageNotFound", &["404"]),
        ("127.0.0.1:1/away:1".into(), "RegistryUnavailable", &["127.0.0.1:1"]),
    ] {
        project.deploy(json!({"image": image})).await?;
        project.fails(reason, parts).await?;
    }
    has_no_release(&project).await
}

async fn a_size_that_the_quota_forbids_is_told_with_its_number(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "size").await?;
    project.put("ResourceQuota", "bko", json!({"spec": {"hard": {"limits.memory": "300Mi"}}})).await?;
    project.until("ResourceQuota", "bko", "/status/used/limits.memory", json!("0")).await?;
    project.deploy(json!({"image": project.image("1").await?})).await?;
    project.fails("QuotaExceeded", &["limits.memory", "512Mi", "300Mi"]).await?;
    has_no_release(&project).await?;
    project.request(json!({}), json!({"processes": {"web": {"size": "tiny"}}})).await?;
    project.live(1).await.map(drop)
}

async fn a_volume_of_another_zone_is_named(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "zone").await?;
    project.kubelet.switch_off();
    project.put("Volume", "data", json!({"spec": {"size": "1Gi"}})).await?;
    let processes = json!({"web": {"volumes": [{"name": "data", "path": "/data"}]}});
    project.deploy(json!({"image": project.image("1").await?, "processes": processes})).await?;
    // As the scheduler says it.
    let message = "0/1 nodes are available: 1 node(s) didn't match PersistentVolume's node affinity.";
    let condition = json!({"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": message});
    project.set_status(&project.pod("web", 1).await?, json!({"conditions": [condition]})).await?;
    let status = project.fails("VolumeZone", &["web"]).await?;
    ensure!(status["liveRelease"] == Value::Null, "{status}");
    project.release_is(1, "RolledBack").await.map(drop)
}

async fn a_release_without_its_secret_says_so(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::running(&cluster, "secret", json!({})).await?;
    // While the App still says what it held, it is made again.
    project.delete("Secret", "secret-v1-env").await?;
    project.until("Secret", "secret-v1-env", "/immutable", json!(true)).await?;

    project.kubelet.switch_off();
    project.request(json!({}), json!({"env": [{"name": "A", "value": "1"}], "rollout": {"deadline": "2s"}})).await?;
    project.fails("DeadlineExceeded", &["v2"]).await?;
    project.delete("Secret", "secret-v1-env").await?;
    project.fails("SecretMissing", &["secret-v1-env", "redeploy"]).await?;
    project.kubelet.switch_on();
    project.request(json!({annotation::RESTARTED_AT: "now"}), json!({"rollout": null})).await?;
    project.live(3).await.map(drop)
}
