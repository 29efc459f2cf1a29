//! The cold cache over several replicas.

use std::sync::Arc;

use anyhow::ensure;
use bko_testkit::Cluster;
use bko_testkit::server::{self, KEY, REPO, Server};
use futures::future::try_join_all;
use k8s_openapi::api::apps::v1::StatefulSet;
use kube::Api;
use serde_json::json;

use crate::routes;

pub(crate) async fn replicas_elect_one_exporter_and_forks_get_nothing(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = routes::farm(&cluster, "bucket").await?;
    let flags = farm.flags(&["--s3-bucket=cold", "--s3-creds-secret=bucket-keys", "--companion-image=i:1"]);
    let servers = [Server::start(&cluster, &flags).await?, Server::start(&cluster, &flags).await?];
    let answers = try_join_all((0..16).map(|n| servers[n % 2].route(REPO))).await?;
    ensure!(answers.iter().all(|answer| answer["cache"]["name"] == KEY), "{answers:?}");
    let exporters = answers.iter().filter(|answer| answer["cache"]["skipExport"] != true).count();
    ensure!(exporters == 1, "{exporters} builds export");
    let status = server::status(&cluster, &farm.namespace, KEY).await.unwrap_or_default();
    ensure!(status.last_cache_export_grant.is_some(), "{status:?}");

    let (code, fork) = servers[0].post("/route", &json!({"repo": REPO, "arch": "amd64", "untrusted": true})).await?;
    ensure!(code == 200 && fork.get("cache").is_none(), "{code} {fork}");
    let sets = Api::<StatefulSet>::namespaced(cluster.client(), &farm.namespace);
    for (prefix, want) in [("", 1), ("fork", 0)] {
        let spec = json!(sets.get(&format!("buildkitd-{prefix}{KEY}")).await?.spec).to_string();
        let found = ["bucket-keys", "AWS_EC2_METADATA_DISABLED"].map(|word| spec.matches(word).count());
        ensure!(found == [2 * want, want], "{spec}");
    }
    Ok(())
}
