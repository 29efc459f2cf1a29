//! What makes a release, what makes none, and the way back to an earlier one.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bko_apps_core::api::{MANAGER, annotation};
use bko_registry::{IMAGE_INDEX, Manifest};
use bko_testkit::{Cluster, Test, eventually, test};
use serde_json::{Value, json};

use bko_testkit::apps::platform::push;
use bko_testkit::apps::project::{Project, text, two_processes};

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(an_index_is_pinned_and_goes_live),
        test!(a_config_var_makes_one_release_and_scaling_none).guard(),
        test!(an_idle_app_is_not_written_and_drift_is_taken_back),
        test!(a_rollback_restores_image_and_config_vars),
        test!(a_rollback_is_refused_when_image_or_volume_is_gone).variant(),
        test!(the_annotations_of_the_reference_hold).variant(),
    ]
}

async fn variable(project: &Project, secret: &str, name: &str) -> Result<String> {
    Ok(String::from_utf8(BASE64_STANDARD.decode(text(&project.get("Secret", secret).await?["data"][name]))?)?)
}

async fn an_index_is_pinned_and_goes_live(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "first").await?;
    project.reaches("NoSource").await?;
    let registry = &project.platform.public;
    let repository = format!("{}/first", registry.prefix());
    // Only the image for the node would pass as not root.
    let other = push(registry, &repository, "arm", "arm64", "0").await?;
    let manifests = vec![other, push(registry, &repository, "amd", "amd64", "1000").await?];
    let index = Manifest { media_type: Some(IMAGE_INDEX.into()), manifests, ..Manifest::default() }.to_bytes();
    let digest = registry.client().put_manifest(&repository.parse()?, Some("1"), IMAGE_INDEX, index.into()).await?;
    project.deploy(json!({"image": format!("{repository}:1"), "processes": two_processes()})).await?;

    let (release, pinned) = (project.live(1).await?, format!("{repository}@{digest}"));
    let image = &release["spec"]["image"];
    ensure!(image["reference"] == pinned && image["architectures"] == json!(["arm64", "amd64"]), "{image}");
    project.runs_only(1, 2).await?;
    let container = &project.pod("web", 1).await?["spec"]["containers"][0];
    ensure!(container["image"] == pinned, "{container}");
    ensure!(container["envFrom"] == json!([{"secretRef": {"name": "first-v1-env"}}]), "{container}");
    ensure!(project.get("Service", "first-web").await?["spec"]["ports"][0]["port"] == 80);
    ensure!(project.platform.metric("bko_apps_writes_total").await? > 0.0);
    Ok(())
}

async fn a_config_var_makes_one_release_and_scaling_none(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::running(&cluster, "config", json!({})).await?;
    project.configure("PASSWORD", "canary-4711").await?;
    ensure!(project.live(2).await?["spec"]["reason"] == "config");
    ensure!(variable(&project, "config-v2-env", "PASSWORD").await? == "canary-4711");
    ensure!(variable(&project, "config-v1-env", "PASSWORD").await?.is_empty());
    project.release_is(1, "Superseded").await?;

    project.request(json!({}), json!({"processes": {"web": {"replicas": 3}}})).await?;
    project.runs_only(2, 3).await?;
    project.live(2).await?;

    // The Secret alone, as `kubectl` would change it.
    project.patch("Secret", "config-env", json!({"stringData": {"MORE": "1"}})).await?;
    project.release_is(3, "Live").await?;
    ensure!(project.list("Release", "").await?.len() == 3);
    for canary in ["canary-4711".to_owned(), BASE64_STANDARD.encode("canary-4711")] {
        ensure!(project.platform.log(&canary)?.is_empty(), "the log has a config var");
    }
    Ok(())
}

fn lists_of_builds_and_jobs(project: &Project) -> Result<usize> {
    let log = std::fs::read(bko_testkit::audit::LOG)?;
    let paths = ["builds", "jobs"].map(|plural| format!("/namespaces/{}/{plural}", project.namespace));
    Ok(paths.iter().map(|path| String::from_utf8_lossy(&log).matches(path.as_str()).count()).sum())
}

async fn an_idle_app_is_not_written_and_drift_is_taken_back(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::running(&cluster, "idle", json!({"web": {"replicas": 2}})).await?;
    project.until("App", "idle", "/status/processes/web/ready", json!(2)).await?;
    // The last writes of the rollout may still come. A controller that writes in each pass never gets through.
    let quiet = async || {
        let passes = async || project.platform.metric("bko_apps_passes_total").await;
        let (since, before, lists) = (jiff::Timestamp::now(), passes().await?, lists_of_builds_and_jobs(&project)?);
        project.put("Secret", "foreign", json!({"stringData": {"at": since}})).await?;
        eventually("a pass has ended", async || (passes().await? > before).then_some(()).context("none has")).await?;
        // The counter is of all Apps.
        tokio::time::sleep(Duration::from_secs(3)).await;
        let mut writes = cluster.audit().writes_by(MANAGER, since).await?;
        writes.retain(|write| write.namespace == project.namespace);
        ensure!(writes.is_empty(), "{writes:?}");
        ensure!(lists_of_builds_and_jobs(&project)? == lists, "it lists what the app has never had");
        Ok(())
    };
    eventually("a pass writes nothing", quiet).await?;

    let (image, pointer) = ("r.example/other:1", "/spec/template/spec/containers/0/image");
    let mut deployment = project.get("Deployment", "idle-web").await?;
    let released = std::mem::replace(deployment.pointer_mut(pointer).unwrap(), json!(image));
    project.patch("Deployment", "idle-web", json!({"spec": deployment["spec"]})).await?;
    project.until("Deployment", "idle-web", pointer, released).await?;
    project.delete("Service", "idle-web").await?;
    project.until("Service", "idle-web", "/spec/ports/0/port", json!(80)).await?;
    project.live(1).await.map(drop)
}

async fn a_rollback_restores_image_and_config_vars(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::create(&cluster, "back").await?;
    project.configure("COLOUR", "blue").await?;
    project.deploy(json!({"image": project.image("1").await?})).await?;
    let first = project.live(1).await?;
    project.configure("COLOUR", "red").await?;
    project.live(2).await?;
    project.deploy(json!({"image": project.image("2").await?})).await?;
    project.live(3).await?;

    refusal(&project, "1", "these config vars: COLOUR").await?;
    project.roll_back("1+restore-config").await?;
    let spec = &project.live(4).await?["spec"];
    ensure!(spec["rollbackTo"] == 1 && spec["reason"] == "rollback", "{spec}");
    ensure!(spec["image"] == first["spec"]["image"], "{spec}");
    for secret in ["back-v4-env", "back-env"] {
        ensure!(variable(&project, secret, "COLOUR").await? == "blue", "{secret}");
    }
    // The image stays until the next deploy.
    project.configure("COLOUR", "green").await?;
    ensure!(project.live(5).await?["spec"]["image"] == first["spec"]["image"]);
    Ok(())
}

async fn refusal(project: &Project, to: &str, part: &str) -> Result<()> {
    project.roll_back(to).await?;
    let status = project.reaches("Running").await?;
    ensure!(text(&status["rollback"]["refusal"]).contains(part), "want {part:?} in {status}");
    Ok(())
}

async fn a_rollback_is_refused_when_image_or_volume_is_gone(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::running(&cluster, "gone", json!({})).await?;
    let first = project.live(1).await?;
    project.put("Volume", "uploads", json!({"spec": {"size": "1Gi"}})).await?;
    let mounts = |volumes: Value| json!({"web": {"volumes": volumes}});
    let processes = mounts(json!([{"name": "uploads", "path": "/data"}]));
    project.deploy(json!({"image": project.image("2").await?, "processes": processes})).await?;
    project.live(2).await?;
    ensure!(project.get("Deployment", "gone-web").await?["spec"]["strategy"]["type"] == "Recreate");
    project.request(json!({}), json!({"processes": mounts(Value::Null)})).await?;
    project.live(3).await?;

    project.delete("Volume", "uploads").await?;
    let digest = text(&first["spec"]["image"]["reference"]).rsplit('@').next().unwrap();
    let url = format!("{}/v2/tester/gone/manifests/{digest}", project.platform.public.url());
    let http = reqwest::Client::builder().tls_backend_preconfigured(bko_registry::tls_config(&[])?).no_proxy();
    http.build()?.delete(url).send().await?.error_for_status()?;
    refusal(&project, "1", digest).await?;
    refusal(&project, "2", "uploads").await?;
    refusal(&project, "9", "9").await?;
    project.live(3).await?;
    // Its data stays.
    project.get("PersistentVolumeClaim", "vol-uploads").await.map(drop)
}

async fn the_annotations_of_the_reference_hold(cluster: Arc<Cluster>) -> Result<()> {
    let project = Project::running(&cluster, "notes", json!({})).await?;
    let first = project.live(1).await?;
    let annotate = async |annotations: Value, number| {
        project.patch("App", "notes", json!({"metadata": {"annotations": annotations}})).await?;
        project.release_is(number, "Live").await?;
        anyhow::Ok(project.live(number).await?["spec"].take())
    };
    let registry = &project.platform.public;
    let moved = push(registry, &format!("{}/notes", registry.prefix()), "1", "amd64", "1001").await?;

    let spec = annotate(json!({annotation::RESTARTED_AT: "now", annotation::RELEASE_NOTE: "stuck"}), 2).await?;
    ensure!(spec["note"] == "stuck" && spec["image"] == first["spec"]["image"], "{spec}");
    let spec = annotate(json!({annotation::REBUILD_AT: "now"}), 3).await?;
    ensure!(text(&spec["image"]["reference"]).ends_with(moved.digest.as_str()), "{spec}");
    let spec = annotate(json!({annotation::ROLLBACK_TO: "1"}), 4).await?;
    ensure!(spec["image"] == first["spec"]["image"], "{spec}");
    Ok(())
}
