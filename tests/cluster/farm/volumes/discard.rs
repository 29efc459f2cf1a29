//! Resets: `status.discard` with builds, forks, clones, snapshots and the cold cache.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use bko_farm_core::api::{BuildProject, Discard, DiscardScope};
use bko_farm_core::cold_cache::generation::CONFIG_MAP;
use bko_farm_core::discard::{self, Progress};
use bko_farm_core::snapshot::object;
use bko_testkit::server::{KEY, REPO};
use bko_testkit::{Cluster, eventually};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::api::{DeleteParams, DynamicObject, ListParams, Patch, PatchParams, PostParams};
use kube::{Api, ResourceExt};
use serde_json::{Value, json};

use super::snapshots::define;
use super::{Rig, claim_name};

/// A request as `prune` and `rm` make it.
struct Request(BuildProject, Discard);

impl Request {
    async fn make(rig: &Rig, key: &str, scope: DiscardScope) -> Result<Self> {
        eventually("the request is stored", async || {
            let project = rig.projects.get(key).await?;
            let (asked, patch) = discard::request_patch(&project, scope, Timestamp::now());
            rig.projects.patch_status(key, &PatchParams::default(), &Patch::Merge(patch)).await?;
            Ok(Self(project, asked))
        })
        .await
    }

    async fn reaches(&self, rig: &Rig, wanted: Progress) -> Result<()> {
        eventually(&format!("{wanted:?}"), async || {
            let current = rig.projects.get_opt(&self.0.name_any()).await?;
            let progress = discard::progress(&self.0, &self.1, current.as_ref());
            ensure!(progress == wanted, "{progress:?}");
            Ok(())
        })
        .await
    }
}

/// Makes a ready snapshot of the project's claim.
async fn snapshot(snapshots: &Api<DynamicObject>, name: &str) -> Result<()> {
    let spec = json!({"spec": {"source": {"persistentVolumeClaimName": claim_name(KEY)}}});
    let object = DynamicObject::new(name, &object::resource()).data(spec);
    eventually("the CRD is served", async || Ok(snapshots.create(&PostParams::default(), &object).await?)).await?;
    let ready = Patch::Merge(json!({"status": {"readyToUse": true, "restoreSize": "1Gi"}}));
    snapshots.patch_status(name, &PatchParams::default(), &ready).await?;
    Ok(())
}

/// It is serial, and removes the CRD again, because the test of snapshots begins without it.
pub(crate) async fn a_reset_waits_for_builds_and_leaves_nothing_to_restore(cluster: Arc<Cluster>) -> Result<()> {
    let definition = define(&cluster, "VolumeSnapshot", "Namespaced").await?;
    let outcome = prune_and_remove(&cluster).await;
    super::snapshots::undefine(&cluster, &definition).await?;
    outcome
}

async fn prune_and_remove(cluster: &Cluster) -> Result<()> {
    let flags = ["--snapshot-class=csi", "--seed-forks=true", "--s3-bucket=cold", "--s3-shared-key"];
    let rig = Rig::start(cluster, "reset", &flags).await?;
    let snapshots = Api::<DynamicObject>::namespaced_with(cluster.client(), &rig.farm.namespace, &object::resource());
    let (poisoned, fork) = (format!("snap-{KEY}-1"), format!("fork{KEY}"));
    snapshot(&snapshots, &poisoned).await?;
    rig.create(KEY, json!({"repo": REPO, "tier": "hot", "restoreFromSnapshot": poisoned})).await?;
    let (_, held) = rig.server.post("/route", &json!({"repo": REPO, "arch": "amd64", "skipExport": true})).await?;
    let running = rig.server.route(REPO).await?;
    ensure!(held["cache"]["skipExport"] == true && running["cache"]["skipExport"] != true, "the export grant is lost");
    rig.project(KEY, "its snapshot", |project| project["status"]["lastSnapshot"] == poisoned).await?;
    let (_, untrusted) = rig.server.post("/route", &json!({"repo": REPO, "arch": "amd64", "untrusted": true})).await?;
    rig.server.complete(&untrusted).await?;
    rig.claim(&fork, "a seeded fork", |claim| claim["spec"]["dataSource"]["name"] == poisoned).await?;
    let old = rig.claim(KEY, "a restored claim", |claim| claim["spec"]["dataSource"]["name"] == poisoned).await?;
    let pod = rig.pod(KEY).await?.context("no pod")?;

    let prune = Request::make(&rig, KEY, DiscardScope::Cache).await?;
    prune.reaches(&rig, Progress::Waiting("running builds".to_owned())).await?;
    let renewal = json!({"repo": REPO, "arch": "amd64", "skipExport": true, "renews": held["buildId"]});
    let (status, renewed) = rig.server.post("/route", &renewal).await?;
    ensure!(status == 200, "a renewal was refused while the reset waited: {renewed}");
    rig.server.complete(&held).await?;
    rig.server.complete(&renewed).await?;
    let drained = async {
        rig.project(&fork, "the fork's end", Value::is_null).await?;
        let builds = rig.projects.get(KEY).await?.status_or_default().inflight_builds;
        ensure!(builds == 1 && rig.pod(KEY).await? == Some(pod), "a build was let in, or lost its daemon");
        rig.server.complete(&running).await
    };
    let (next, ()) = tokio::try_join!(rig.server.route(REPO), drained)?;
    prune.reaches(&rig, Progress::Finished).await?;
    let new = rig.claim(KEY, "a claim", Value::is_object).await?;
    ensure!(new["metadata"]["uid"] != old["metadata"]["uid"] && new["spec"]["dataSource"].is_null(), "{new}");
    ensure!(snapshots.list(&ListParams::default()).await?.items.is_empty() && next["cache"]["skipExport"] != true);
    rig.event("CacheDiscarded", "deleted the cache on request").await?;

    rig.server.complete(&next).await?;
    Request::make(&rig, KEY, DiscardScope::Project).await?.reaches(&rig, Progress::Finished).await?;
    ensure!(rig.claims.get_opt(&claim_name(KEY)).await?.is_none(), "the claim outlived `rm`");
    let again = eventually("a route is answered", async || rig.server.route(REPO).await).await?;
    let names = [&running, &next, &again].map(|answer| answer["cache"]["name"].as_str().unwrap_or_default());
    let is_new = |name: &str| name.starts_with(&format!("{KEY}.r"));
    ensure!(names[0] == KEY && is_new(names[1]) && is_new(names[2]) && names[1] != names[2], "{names:?}");
    Ok(())
}

pub(crate) async fn rm_waits_for_the_builds_of_clones_and_deletes_an_orphan(cluster: Arc<Cluster>) -> Result<()> {
    let rig = Rig::start(&cluster, "rm", &["--max-inflight=1"]).await?;
    let (own, clone) = (rig.server.route(REPO).await?, format!("c1{KEY}"));
    rig.set(KEY, json!({"fanout": 1})).await?;
    let spilled = eventually("a build goes to the clone", async || rig.server.route(REPO).await).await?;
    ensure!(spilled["key"] == clone, "{spilled}");
    rig.server.complete(&own).await?;
    let rm = Request::make(&rig, KEY, DiscardScope::Project).await?;
    rm.reaches(&rig, Progress::Waiting("the builds of its forks and clones".to_owned())).await?;
    ensure!(rig.pod(&clone).await?.is_some(), "the clone's build lost its daemon");
    rig.server.complete(&spilled).await?;
    rm.reaches(&rig, Progress::Finished).await?;
    ensure!(rig.claims.list(&ListParams::default()).await?.items.is_empty());
    let resets = Api::<ConfigMap>::namespaced(cluster.client(), &rig.farm.namespace).get(CONFIG_MAP).await?;
    ensure!(resets.data.unwrap_or_default().contains_key(KEY), "a reset without a bucket was not recorded");

    rig.create("porphan", json!({"tier": "hot"})).await?;
    rig.claim("porphan", "a claim", Value::is_object).await?;
    rig.set("porphan", json!({"cacheVolumeGi": 70})).await?;
    Request::make(&rig, "porphan", DiscardScope::Cache).await?.reaches(&rig, Progress::Finished).await?;
    let resized = rig.claim("porphan", "the next claim", Value::is_object).await?;
    ensure!(resized["spec"]["resources"]["requests"]["storage"] == "70Gi", "{resized}");
    rig.projects.delete("porphan", &DeleteParams::default()).await?;
    rig.projects.create(&PostParams::default(), &discard::placeholder(&"porphan".parse()?)?).await?;
    Request::make(&rig, "porphan", DiscardScope::Project).await?.reaches(&rig, Progress::Finished).await?;
    ensure!(rig.claims.list(&ListParams::default()).await?.items.is_empty());
    Ok(())
}
