//! Volumes that are bound to a node. The test plays the scheduler; the part `machines` has the real one.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use bko_farm_core::lost_node::{LOST_CLAIM, VOLUME_REACHABLE};
use bko_testkit::fake_kubelet::NODE;
use bko_testkit::server::{KEY, REPO};
use bko_testkit::{Cluster, eventually};
use http_body_util::{BodyExt, Full};
use hyper::body::Bytes;
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use k8s_openapi::api::core::v1::PersistentVolume;
use kube::api::{Patch, PatchParams, PostParams};
use kube::{Api, ResourceExt};
use serde_json::json;

use super::{Rig, claim_name, condition};

/// Makes a hot project whose volume is on this node, and whose pod no node takes. Returns the uid of its claim.
async fn strand(cluster: &Cluster, rig: &Rig, key: &str, node: &str) -> Result<String> {
    let (name, size) = (format!("{}-{key}", rig.farm.namespace), json!({"storage": "1Gi"}));
    let term = json!({"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}]});
    let volume = serde_json::from_value(json!({"metadata": {"name": name}, "spec": {
        "accessModes": ["ReadWriteOnce"], "capacity": size, "local": {"path": "/cache"},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [term]}},
    }}))?;
    Api::<PersistentVolume>::all(cluster.client()).create(&PostParams::default(), &volume).await?;
    let claim = serde_json::from_value(json!({"metadata": {"name": claim_name(key)}, "spec": {
        "accessModes": ["ReadWriteOnce"], "resources": {"requests": size}, "storageClassName": "", "volumeName": name,
    }}))?;
    let claim = rig.claims.create(&PostParams::default(), &claim).await?;
    rig.create(key, json!({"repo": REPO, "tier": "hot", "cacheVolumeGi": 1})).await?;
    let refused = json!({"type": "PodScheduled", "status": "False", "message": "0/1 nodes are available"});
    let (pod, patch) = (format!("buildkitd-{key}-0"), Patch::Merge(json!({"status": {"conditions": [refused]}})));
    eventually("a pod", async || Ok(rig.pods.patch_status(&pod, &PatchParams::default(), &patch).await?)).await?;
    claim.uid().context("no uid")
}

async fn is_replaced(rig: &Rig, key: &str, old: &str) -> Result<()> {
    rig.claim(key, "another claim", |claim| claim.is_object() && claim["metadata"]["uid"] != old).await?;
    let project = rig.project(key, "a start", |project| project["status"]["replicas"] == 1).await?;
    let is_forgotten = project["metadata"]["annotations"][LOST_CLAIM].is_null();
    ensure!(is_forgotten && condition(&project, VOLUME_REACHABLE).is_null(), "{project}");
    Ok(())
}

pub(crate) async fn a_volume_is_given_up_with_its_node_or_by_hand_and_never_else(cluster: Arc<Cluster>) -> Result<()> {
    let rig = Rig::start(&cluster, "lost-node", &["--route-wait=1s"]).await?;
    rig.farm.play.switch_off();
    // The played node has never been Ready.
    let (kept, lost) = tokio::try_join!(strand(&cluster, &rig, KEY, NODE), strand(&cluster, &rig, "pgone", "gone"))?;
    let mend = format!("kubectl taint node {NODE} ");
    rig.says(KEY, "Ready", "NodeLost", &mend).await?;
    // A busy API server may not register the build within the route's second, and then the client asks again.
    let said = eventually("the route has registered its build", async || {
        let body = Full::<Bytes>::from(json!({"repo": REPO, "arch": "amd64"}).to_string());
        let request = hyper::Request::post(format!("http://{}/route", rig.server.api)).body(body)?;
        let (head, text) = Client::builder(TokioExecutor::new()).build_http().request(request).await?.into_parts();
        let said = format!("{head:?} {:?}", text.collect().await?.to_bytes());
        ensure!(!said.contains("timed out"), "{said}");
        Ok((head.status, said))
    });
    // It is 503 once the grace period is over.
    let (status, said) = said.await?;
    ensure!(status.is_server_error() && said.contains(&mend), "{said}");
    rig.event("NodeLost", &mend).await?;

    rig.event("NodeGone", "node gone was deleted").await?;
    is_replaced(&rig, "pgone", &lost).await?;
    rig.event("VolumeReplaced", "with an empty cache").await?;

    let claim = rig.claims.get(&claim_name(KEY)).await?;
    ensure!(claim.uid().as_ref() == Some(&kept) && claim.metadata.deletion_timestamp.is_none(), "{claim:?}");
    let give_up = Patch::Merge(json!({"metadata": {"annotations": {LOST_CLAIM: kept}}}));
    rig.projects.patch(KEY, &PatchParams::default(), &give_up).await?;
    is_replaced(&rig, KEY, &kept).await
}
