//! The sweeper deletes single caches without a project, and stops at whatever looks like an accident.

use std::sync::Arc;

use anyhow::ensure;
use bko_farm_core::api::BuildProject;
use bko_farm_core::build::PROJECT_KEY;
use bko_testkit::Cluster;
use bko_testkit::await_condition;
use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{DeleteParams, ListParams, PostParams};
use kube::runtime::wait::conditions;
use kube::{Api, CustomResourceExt};
use serde_json::{Value, json};

use super::{A_WHILE, Rig, claim_name, until};

pub(super) async fn claim(rig: &Rig, key: &str, labels: Value) -> anyhow::Result<()> {
    let claim = serde_json::from_value(json!({
        "metadata": {"name": claim_name(key), "labels": labels},
        "spec": {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "60Gi"}}},
    }))?;
    rig.claims.create(&PostParams::default(), &claim).await?;
    Ok(())
}

/// Projects `p0`, `p1`, … at zero, each with its claim.
async fn caches(cluster: &Cluster, count: usize, flags: &[&str]) -> anyhow::Result<Rig> {
    let rig = Rig::start(cluster, "sweep", &[&["--sweep-every=1s", "--sweep-min-age=0s"], flags].concat()).await?;
    for key in (0..count).map(|n| format!("p{n}")) {
        rig.create(&key, json!({})).await?;
        claim(&rig, &key, json!({PROJECT_KEY: key})).await?;
    }
    Ok(rig)
}

pub(super) async fn stay(rig: &Rig, count: usize) -> anyhow::Result<()> {
    tokio::time::sleep(A_WHILE).await;
    let claims = rig.claims.list(&ListParams::default()).await?;
    let left = claims.iter().filter(|claim| claim.metadata.deletion_timestamp.is_none()).count();
    ensure!(left == count, "{left} claims are left, not {count}");
    Ok(())
}

async fn stopped(rig: &Rig, reason: &str, text: &str, claims: usize) -> anyhow::Result<()> {
    rig.metric(&format!("sweep_stopped{{reason=\"{reason}\"}}"), 1.0).await?;
    rig.event("SweepStopped", text).await?;
    stay(rig, claims).await
}

pub(crate) async fn orphans_are_swept_unless_there_are_many(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let by_default = async {
        let rig = caches(&cluster, 8, &[]).await?;
        claim(&rig, "forkforeign", json!({})).await?;
        for key in ["pgone", "forkpgone"] {
            claim(&rig, key, json!({PROJECT_KEY: key})).await?;
        }
        rig.event("CacheOrphaned", "BuildProject pgone").await?;
        rig.claim("forkpgone", "the end of the fork's claim", Value::is_null).await?;
        stay(&rig, 10).await
    };
    let deleting = async {
        let rig = caches(&cluster, 5, &["--sweep=delete"]).await?;
        rig.projects.delete("p0", &DeleteParams::default()).await?;
        rig.event("CacheSwept", "p0").await?;
        rig.claim("p0", "the end of the claim", Value::is_null).await?;
        rig.metric("orphaned_caches", 0.0).await?;
        rig.projects.delete("p1", &DeleteParams::default()).await?;
        stopped(&rig, "too_many", "1 of 4", 4).await?;
        rig.projects.delete_collection(&DeleteParams::default(), &ListParams::default()).await?;
        stopped(&rig, "all", "none of the 4", 4).await?;
        rig.metric("swept_caches_total", 1.0).await
    };
    tokio::try_join!(by_default, deleting).map(drop)
}

pub(crate) async fn a_crd_that_is_deleted_and_back_costs_no_cache(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let rig = caches(&cluster, 3, &["--sweep=delete"]).await?;
    let (definitions, name) = (Api::<CustomResourceDefinition>::all(cluster.client()), BuildProject::crd_name());
    let mut definition = definitions.get(name).await?;
    (definition.metadata.uid, definition.metadata.resource_version, definition.status) = (None, None, None);
    definitions.delete(name, &DeleteParams::default()).await?;
    until("the end of the CRD", async || Ok(definitions.get_opt(name).await?.is_none().into()), |gone| *gone == true)
        .await?;
    // Other tests need the CRD, whatever happens here.
    let without = stopped(&rig, "unread", "cluster init", 3).await;
    definitions.create(&PostParams::default(), &definition).await?;
    await_condition(definitions, name, conditions::is_crd_established()).await?;
    without?;
    stopped(&rig, "all", "none of the 3", 3).await
}
