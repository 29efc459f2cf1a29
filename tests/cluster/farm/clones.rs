//! Clones: what they are made of, which builds they get, and how they go.

use std::sync::Arc;

use anyhow::{Context, ensure};
use bko_farm_core::api::{BuildProject, Tier};
use bko_farm_core::build::PROJECT_KEY;
use bko_farm_core::clones::{CLONE_OF, is_retiring};
use bko_farm_core::recycle::CERTIFICATES;
use bko_farm_core::settings::Settings;
use bko_testkit::pki::Authority;
use bko_testkit::server::{self, KEY, REPO, Server};
use bko_testkit::{Cluster, eventually};
use futures::future::try_join_all;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, Secret};
use kube::api::{Patch, PatchParams};
use kube::{Api, ResourceExt};
use serde_json::{Value, json};

use crate::farm::routes::{POD, farm, until_metric};
use crate::farm::waiting::until_object;

const FIRST: &str = "c1p41bd34a2227aca39";
const SECOND: &str = "c2p41bd34a2227aca39";

async fn edit(projects: &Api<BuildProject>, spec: Value) -> anyhow::Result<BuildProject> {
    Ok(projects.patch(KEY, &PatchParams::default(), &Patch::Merge(json!({"spec": spec}))).await?)
}

/// Waits until a server's `/projects/{key}` has this value at `pointer`. A missing project has `null` everywhere.
async fn shows(server: &Server, key: &str, pointer: &str, value: Value) -> anyhow::Result<()> {
    eventually(&format!("{pointer} of {key} is {value}"), async || {
        let (_, project) = server.get(&format!("/projects/{key}")).await?;
        ensure!(*project.pointer(pointer).unwrap_or(&Value::Null) == value, "{project}");
        Ok(())
    })
    .await
}

pub(crate) async fn builds_beyond_the_mark_go_to_clones_and_busy_clones_stay(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let farm = farm(&cluster, "clones").await?;
    let flags = farm.flags(&["--api-rate-limit=0", "--max-projects-per-repository=2"]);
    let servers = [Server::start(&cluster, &flags).await?, Server::start(&cluster, &flags).await?];
    let (server, projects) = (&servers[0], Api::<BuildProject>::namespaced(cluster.client(), &farm.namespace));
    let own = server.route(REPO).await?;
    edit(&projects, json!({"fanout": 2})).await?;
    for server in &servers {
        shows(server, FIRST, "/ready", json!(true)).await?;
        shows(server, SECOND, "/ready", json!(true)).await?;
    }
    let (_, page) = server.get(&format!("/projects?limit=1&continue={KEY}")).await?;
    ensure!(page["continue"] == FIRST && page["projects"][0]["cloneOf"] == KEY, "{page}");
    ensure!(server.metric("buildkit_operator_daemons_saturated").await? < 0.5);

    // One burst over both replicas.
    let mut spilled = try_join_all((1..70).map(|i| servers[i % 2].route(REPO))).await?;
    spilled.retain(|answer| answer["key"] != KEY);
    ensure!(spilled.len() == 6, "{spilled:?}");
    shows(server, KEY, "/inFlight/count", json!(64)).await?;
    ensure!(server.metric("buildkit_operator_daemons_saturated").await? > 0.5);
    for answer in &spilled {
        let daemon = format!("buildkitd-{}.", answer["key"].as_str().context("no key")?);
        ensure!(answer["endpoint"].to_string().contains(&daemon), "{answer}");
        server.complete(&json!({"key": KEY, "buildId": answer["buildId"]})).await?;
    }
    for key in [FIRST, SECOND] {
        shows(server, key, "/inFlight/count", json!(0)).await?;
    }
    let (first, second) = (server.route(REPO).await?, server.route(REPO).await?);
    ensure!(first["key"] == FIRST && second["key"] == SECOND, "{first} {second}");
    server.complete(&json!({"key": FIRST, "buildId": own["buildId"]})).await?;
    ensure!(server.route(REPO).await?["key"] == KEY, "the project has room again");
    let (status, text) = server.post("/prewarm", &json!({"repo": REPO, "name": "web", "arch": "amd64"})).await?;
    ensure!(status == 202, "clones count as projects of the repository: {text}");

    server.complete(&first).await?;
    edit(&projects, json!({"fanout": 0})).await?;
    shows(server, FIRST, "/key", Value::Null).await?;
    let busy = server::until(&cluster, &farm.namespace, SECOND, "retiring", is_retiring).await?;
    ensure!(busy.status_or_default().gate.epoch == 0, "the gate closed under a build: {:?}", busy.status);
    ensure!(server::replicas(&cluster, &farm.namespace, SECOND).await? == 1);
    ensure!(server.route(REPO).await?["key"] == KEY, "a retiring clone got a build");
    server.complete(&json!({"key": KEY, "buildId": second["buildId"]})).await?;
    shows(server, SECOND, "/key", Value::Null).await?;
    eventually("the clones' claims go", async || {
        let claims = server::names::<PersistentVolumeClaim>(&cluster, &farm.namespace).await?;
        ensure!(claims.iter().filter(|claim| claim.contains(KEY)).count() == 1, "{claims:?}");
        Ok(())
    })
    .await
}

pub(crate) async fn a_clone_begins_from_the_last_snapshot_and_follows_its_project(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let farm = farm(&cluster, "cloned").await?;
    // A mark of one build.
    let server = Server::start(&cluster, &farm.flags(&["--max-inflight=1"])).await?;
    let projects = Api::<BuildProject>::namespaced(cluster.client(), &farm.namespace);
    server.route(REPO).await?;
    farm.play.switch_off();
    let snapshot = Patch::Merge(json!({"status": {"lastSnapshot": "snap-1"}}));
    projects.patch_status(KEY, &PatchParams::default(), &snapshot).await?;
    let project = edit(&projects, json!({"fanout": 1, "resources": {"limits": {"cpu": "3"}}})).await?;
    let clone = server::until(&cluster, &farm.namespace, FIRST, "reported on", |p| p.status.is_some()).await?;
    ensure!(clone.spec.tier == Tier::Hot && clone.spec.restore_from_snapshot.as_deref() == Some("snap-1"), "{clone:?}");
    ensure!(clone.labels()[CLONE_OF] == KEY && clone.labels()[PROJECT_KEY] == FIRST, "{clone:?}");
    ensure!(clone.owner_references().first().map(|owner| owner.uid.clone()) == project.uid(), "{clone:?}");
    let (status, text) = server.post("/route", &json!({"repo": REPO, "arch": "amd64"})).await?;
    ensure!(status == 429, "a clone that is not ready got a build: {status} {text}");

    let project = edit(&projects, json!({"resources": {"limits": {"cpu": null, "memory": "3Gi"}}})).await?;
    let follows = |clone: &BuildProject| clone.spec.resources == project.spec.resources;
    server::until(&cluster, &farm.namespace, FIRST, "as its project", follows).await.map(drop)
}

pub(crate) async fn an_idle_clone_gets_a_new_certificate_and_a_busy_hot_daemon_after_its_build(
    cluster: Arc<Cluster>,
) -> anyhow::Result<()> {
    let farm = farm(&cluster, "clone-certs").await?;
    let folder = tempfile::tempdir()?;
    let (ca, name) = (Authority::new(folder.path(), "ca")?, Settings::default().certs_secret);
    let secrets = Api::<Secret>::namespaced(cluster.client(), &farm.namespace);
    let renewed = || {
        ca.sign("daemon", ("", "daemon"), &["daemon.test"])?;
        let read = |file| std::fs::read_to_string(folder.path().join(file));
        let data = json!({"ca.pem": read("ca.crt")?, "cert.pem": read("daemon.crt")?, "key.pem": read("daemon.key")?});
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": data});
        anyhow::Ok(Patch::Apply(secret))
    };
    secrets.patch(&name, &PatchParams::apply("test"), &renewed()?).await?;
    let server = Server::start(&cluster, &farm.flags(&[])).await?;
    until_metric(&server, r#"buildkit_operator_cert_expiry_seconds{certificate="daemon"}"#, |left| left > 0.0).await?;
    let build = server.route(REPO).await?;
    edit(&Api::namespaced(cluster.client(), &farm.namespace), json!({"fanout": 1, "tier": "hot"})).await?;
    shows(&server, FIRST, "/ready", json!(true)).await?;

    let pods = Api::<Pod>::namespaced(cluster.client(), &farm.namespace);
    let (own, clone) = (pods.get(POD).await?, format!("buildkitd-{FIRST}-0"));
    let digest = |pod: &Pod| pod.annotations().get(CERTIFICATES).cloned();
    let old = digest(&own).context("the pod has no digest")?;
    ensure!(digest(&pods.get(&clone).await?).as_ref() == Some(&old));
    let has_new = |pod: Option<&Pod>| pod.and_then(digest).is_some_and(|digest| digest != old);
    secrets.patch(&name, &PatchParams::apply("test"), &renewed()?).await?;
    until_object(pods.clone(), &clone, "restarted", has_new).await?;
    shows(&server, FIRST, "/ready", json!(true)).await?;
    ensure!(pods.get(POD).await?.uid() == own.uid(), "a daemon with a build was restarted");
    server.complete(&build).await?;
    until_object(pods, POD, "restarted", has_new).await?;
    shows(&server, KEY, "/ready", json!(true)).await
}
