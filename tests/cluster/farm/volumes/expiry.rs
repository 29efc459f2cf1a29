//! Caches expire by their total size and by their age, and `expiry` shows that beforehand.

use std::process::Command;
use std::sync::Arc;

use anyhow::ensure;
use bko_farm_core::build::PROJECT_KEY;
use bko_farm_core::config::{FILE, SERVER_CONFIG_MAP};
use bko_testkit::{Cluster, executable, process};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::Api;
use kube::api::PostParams;
use serde_json::{Value, json};

use super::Rig;
use super::sweeper::{claim, stay};

/// Idle projects with a claim of 60 GiB each. Their order is that of their age: they are created in the order of their
/// keys, which decides within one second. The repository of `p0` is exempt.
async fn caches(cluster: &Cluster, count: usize, limit: &str) -> anyhow::Result<Rig> {
    let rig = Rig::start(cluster, "expiry", &[limit, "--expire-grace=1s", "--expire-exempt=acme/p0"]).await?;
    for key in (0..count).map(|number| format!("p{number}")) {
        rig.create(&key, json!({"repo": format!("acme/{key}"), "idleTimeoutSec": 77})).await?;
        claim(&rig, &key, json!({PROJECT_KEY: key})).await?;
    }
    Ok(rig)
}

/// Waits until the claim and the request are gone, and checks that the project has stayed as it was.
async fn emptied(rig: &Rig, key: &str, why: &str) -> anyhow::Result<()> {
    rig.event("CacheExpiring", why).await?;
    rig.claim(key, "the end of the claim", Value::is_null).await?;
    let project = rig.project(key, "the end of the discard", |project| project["status"]["discard"].is_null()).await?;
    ensure!(project["spec"]["idleTimeoutSec"] == 77, "{project}");
    rig.metric("expiring_caches", 0.0).await
}

/// Previews a limit for an installation that has none.
async fn preview(cluster: &Cluster, namespace: &str) -> anyhow::Result<()> {
    let config = json!({"namespaces": {"builds": namespace}, "expiry": {"exempt": ["acme/p0", "acme/typo"]}});
    let map = json!({"metadata": {"name": SERVER_CONFIG_MAP}, "data": {FILE: config.to_string()}});
    let maps = Api::<ConfigMap>::namespaced(cluster.client(), namespace);
    maps.create(&PostParams::default(), &serde_json::from_value(map)?).await?;
    let expiry = async |flags: &[&str]| {
        let mut command = Command::new(executable::executable()?);
        command.args(["expiry", "--operator-namespace", namespace]).args(flags);
        command.arg("--kubeconfig").arg(cluster.kubeconfig());
        process::output(command).await
    };
    let table = expiry(&["--cluster", "--namespace", namespace]).await?;
    ensure!(table.contains("0 of 2 caches would be deleted") && table.contains("keep: exempt"), "{table}");
    let found: Value = serde_json::from_str(&expiry(&["--max-total=50Gi", "--json"]).await?)?;
    ensure!(found["caches"][1]["key"] == "p2" && found["caches"][1]["verdict"] == "overLimit", "{found}");
    ensure!(found["excessBytes"] == 10_u64 << 30 && found["unmatchedExemptions"] == json!(["acme/typo"]), "{found}");
    ensure!(found["emptied"][0]["key"] == "p1" && found["emptied"][0]["cause"] == "expiry", "{found}");
    Ok(())
}

pub(crate) async fn the_oldest_and_the_unused_caches_expire_unless_exempt(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let by_size = async {
        let rig = caches(&cluster, 3, "--expire-max-total=130Gi").await?;
        emptied(&rig, "p1", "expiry.maxTotal").await?;
        preview(&cluster, &rig.farm.namespace).await?;
        stay(&rig, 2).await?;
        // Three exempt caches cannot be brought within the limit.
        rig.set("p2", json!({"repo": "acme/p0"})).await?;
        rig.create("p3", json!({"repo": "acme/p0"})).await?;
        claim(&rig, "p3", json!({PROJECT_KEY: "p3"})).await?;
        rig.event("CacheLimitExceeded", "by 50.0 GiB").await
    };
    let by_age = async {
        let rig = caches(&cluster, 2, "--expire-unused-for=2s").await?;
        emptied(&rig, "p1", "expiry.unusedFor").await?;
        stay(&rig, 1).await?;
        rig.metric("caches_discarded_total{reason=\"unused\"}", 1.0).await
    };
    tokio::try_join!(by_size, by_age).map(drop)
}
