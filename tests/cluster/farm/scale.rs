//! More projects than fit into one page of a list.
//! `benches/scale` measures the same with thousands.

use std::sync::Arc;
use std::time::Duration;

use anyhow::ensure;
use bko_base::names::CONTROLLER_MANAGER;
use bko_farm_core::api::{BuildProject, Phase};
use bko_farm_core::key::Project;
use bko_testkit::server::{self, Server};
use bko_testkit::{Cluster, repetitions};
use jiff::Timestamp;
use kube::Api;
use kube::api::PostParams;
use serde_json::json;
use tokio::time::sleep;

use crate::farm::routes::farm;
use crate::farm::waiting::until_true;

pub(crate) async fn a_restart_over_many_projects_at_zero_writes_nothing(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = farm(&cluster, "many").await?;
    let projects = Api::<BuildProject>::namespaced(cluster.client(), &farm.namespace);
    let mut keys = Vec::new();
    // More than a page of a list, and than a new leader queues at first.
    for n in 0..repetitions(300).max(110) {
        let project = Project::new(&format!("github.com/acme/r{n}"), "", "", "amd64", false)?;
        let key = project.key().to_string();
        let spec = json!({"key": key, "repo": project.repo.as_str(), "target": "default", "arch": "amd64"});
        projects.create(&PostParams::default(), &BuildProject::new(&key, serde_json::from_value(spec)?)).await?;
        keys.push(key);
    }
    let flags = farm.flags(&["--leader-elect=false"]);
    let first = Server::start(&cluster, &flags).await?;
    for key in &keys {
        server::until(&cluster, &farm.namespace, key, "idle", |p| p.status_or_default().phase == Some(Phase::Idle))
            .await?;
    }
    first.kill().await?;
    // Its last requests may still be on their way.
    sleep(Duration::from_secs(3)).await;
    let since = Timestamp::now();
    let second = Server::start(&cluster, &flags).await?;
    let passes = async || second.metric("buildkit_operator_reconciles_total").await;
    until_true("every project has had its pass", async || Ok(passes().await? >= keys.len() as f64)).await?;
    let mut writes = cluster.audit().writes_by(CONTROLLER_MANAGER, since).await?;
    writes.retain(|write| write.namespace == farm.namespace);
    ensure!(writes.is_empty(), "{writes:?}");
    second.route("github.com/acme/r0").await.map(drop)
}
