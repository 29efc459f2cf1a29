//! An own component from its installation to its removal.

use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use bko_backup::Identity;
use bko_testkit::installation::OPERATOR;
use bko_testkit::{Node, eventually};

use super::{
    API_SERVICE, FIRST_RESOLUTION, OBJECTS, Source, component_objects, empty_the_cluster, get, has_objects, items,
    kubectl, run, serves_metrics,
};
use crate::farm::installed::{self, Left};

const INIT: &str = "cluster init --profile ./profile.yaml --timeout=5m";
const SECOND_RESOLUTION: &str = "12s";
/// An object that only the second version has.
const BUDGET: &str = "apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: metrics-server, namespace: kube-system, labels: {k8s-app: metrics-server}}
spec: {maxUnavailable: 1, selector: {matchLabels: {k8s-app: metrics-server}}}
";

pub(crate) async fn metrics_server_is_installed_upgraded_rolled_back_restored_and_removed(
    node: Arc<Node>,
) -> Result<()> {
    installed::nothing(&node).await?;
    let source = Source::new(&node).await?;
    let first = install(&node, &source).await.context("the installation")?;
    upgrade(&node, &source).await.context("the upgrade")?;

    // The rest happens on a machine that has neither the profile nor the component's folder.
    source.folder.close()?;
    let elsewhere = tempfile::tempdir()?;
    roll_back(&node, elsewhere.path(), &first).await.context("the rollback")?;
    restore(&node, elsewhere.path(), &first).await.context("the restore")?;
    remove(&node, elsewhere.path()).await.context("the removal")?;
    installed::leaves(Left::Changed).await;
    Ok(())
}

/// Returns the names of the component's objects.
async fn install(node: &Node, source: &Source) -> Result<Vec<String>> {
    run(node, source.folder.path(), INIT).await?;
    // `init` has waited for the API service, so this is not polled.
    let service = get(node, API_SERVICE).await?;
    let mut conditions = items(&service["status"]["conditions"]).iter();
    ensure!(conditions.any(|it| it["type"] == "Available" && it["status"] == "True"), "{}", service["status"]);
    serves_metrics(node, FIRST_RESOLUTION).await?;
    // A plan with changes would end with 3.
    run(node, source.folder.path(), "cluster plan --profile ./profile.yaml").await?;
    let objects = component_objects(node).await?;
    ensure!(objects.len() == OBJECTS, "{objects:?}");
    Ok(objects)
}

async fn upgrade(node: &Node, source: &Source) -> Result<()> {
    source.write_manifests(SECOND_RESOLUTION)?;
    std::fs::write(source.component().join("budget.yaml"), BUDGET)?;
    run(node, source.folder.path(), INIT).await?;
    get(node, "pdb/metrics-server --namespace=kube-system").await?;
    serves_metrics(node, SECOND_RESOLUTION).await
}

async fn roll_back(node: &Node, folder: &Path, first: &[String]) -> Result<()> {
    run(node, folder, "cluster rollback --timeout=5m").await?;
    is_first_version(node, first).await
}

async fn is_first_version(node: &Node, first: &[String]) -> Result<()> {
    has_objects(node, first).await?;
    serves_metrics(node, FIRST_RESOLUTION).await
}

async fn restore(node: &Node, folder: &Path, first: &[String]) -> Result<()> {
    let key = Identity::derive(&[7; 32]);
    std::fs::write(folder.join("key.txt"), key.expose())?;
    run(node, folder, &format!("cluster backup --to saved.tar.zst.age --recipient {}", key.recipient())).await?;
    empty_the_cluster(node).await?;
    run(node, folder, "cluster restore --file saved.tar.zst.age --identity key.txt --yes --timeout=5m").await?;
    is_first_version(node, first).await
}

async fn remove(node: &Node, folder: &Path) -> Result<()> {
    let profile = "description: Without the component\nextends: dev\nvalues: {gateway: {domains: []}}\n";
    std::fs::write(folder.join("profile.yaml"), profile)?;
    run(node, folder, INIT).await?;
    has_objects(node, &[]).await?;
    get(node, &format!("deployment/buildkit-operator-buildd --namespace={OPERATOR}")).await?;
    eventually("metrics-server has stopped, and its API is gone", async || {
        let pods = kubectl(node, "get pods --namespace=kube-system --selector=k8s-app=metrics-server -o name").await?;
        let groups = kubectl(node, "api-versions").await?;
        ensure!(pods.is_empty() && !groups.contains("metrics.k8s.io"), "{pods}{groups}");
        Ok(())
    })
    .await
}
