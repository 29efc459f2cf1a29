//! The cold cache over several replicas.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::ensure;
use bko_testkit::Cluster;
use bko_testkit::s3::{BUCKET, CREDENTIALS, S3};
use bko_testkit::server::{self, KEY, REPO, Server};
use futures::future::try_join_all;
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{Pod, Secret};
use kube::Api;
use kube::api::{Patch, PatchParams, PostParams};
use serde_json::json;

use crate::farm::routes::{self, POD};
use crate::farm::waiting::{until_object, until_true};

pub(crate) async fn replicas_elect_one_exporter_and_forks_get_nothing(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = routes::farm(&cluster, "bucket").await?;
    let flags =
        farm.flags(&["--s3-bucket=cold", "--s3-creds-secret=bucket-keys", "--s3-shared-key", "--companion-image=i:1"]);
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

pub(crate) async fn a_route_brings_the_credentials_that_no_daemon_holds(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let (farm, s3) = (routes::farm(&cluster, "scoped").await?, S3::start(cluster.tools(), "127.0.0.1").await?);
    let data = BTreeMap::from(CREDENTIALS);
    let secret = serde_json::from_value(json!({"metadata": {"name": "bucket-keys"}, "stringData": data}))?;
    Api::<Secret>::namespaced(cluster.client(), &farm.namespace).create(&PostParams::default(), &secret).await?;
    let (bucket, endpoint) = (format!("--s3-bucket={BUCKET}"), format!("--s3-endpoint={}", s3.endpoint()));
    let server = Server::start(&cluster, &farm.flags(&[&bucket, &endpoint, "--s3-creds-secret=bucket-keys"])).await?;

    let answer = server.route(REPO).await?;
    let scope = &answer["cache"]["scope"];
    ensure!(scope["blobsPrefix"] == format!("blobs/projects/{KEY}/") && scope["sessionToken"].is_string(), "{answer}");
    ensure!(!answer.to_string().contains(CREDENTIALS[1].1));
    let pod = json!(Api::<Pod>::namespaced(cluster.client(), &farm.namespace).get(POD).await?.spec).to_string();
    ensure!(!pod.contains("bucket-keys") && pod.contains("AWS_EC2_METADATA_DISABLED"), "{pod}");
    Ok(())
}

/// Pods are played, so nothing dials anything.
pub(crate) async fn a_route_names_the_cache_that_the_running_pod_can_use(cluster: Arc<Cluster>) -> anyhow::Result<()> {
    let farm = routes::farm(&cluster, "late-bucket").await?;
    let pods = Api::<Pod>::namespaced(cluster.client(), &farm.namespace);
    let environment = async || {
        let daemon = json!(pods.get(POD).await?.spec)["containers"][0].to_string();
        anyhow::Ok(["bucket-keys", "AWS_EC2_METADATA_DISABLED"].map(|word| daemon.contains(word)))
    };
    let before = Server::start(&cluster, &farm.flags(&["--idle-seconds=1", "--adaptive-idle-max-seconds=0"])).await?;
    let running = before.route(REPO).await?;
    before.kill().await?;

    let flags = farm.flags(&[
        "--s3-bucket=cold",
        "--s3-creds-secret=bucket-keys",
        "--s3-shared-key",
        "--adaptive-idle-max-seconds=0",
    ]);
    let server = Server::start(&cluster, &flags).await?;
    let early = server.route(REPO).await?;
    ensure!(early.get("cache").is_none() && environment().await? == [false; 2], "{early}");
    let status = server::status(&cluster, &farm.namespace, KEY).await.unwrap_or_default();
    ensure!(status.last_cache_export_grant.is_none(), "{status:?}");

    tokio::try_join!(server.complete(&running), server.complete(&early))?;
    until_object(pods.clone(), POD, "gone", |pod| pod.is_none()).await?;
    let first = server.route(REPO).await?;
    ensure!(first["cache"]["name"] == KEY && first["cache"]["skipExport"] != true, "{first}");
    ensure!(environment().await? == [true; 2]);

    for (report, name) in [("setgid-volume\n", json!(format!("{KEY}.2"))), ("no-bucket-key\n", json!(null))] {
        let mut status = json!(pods.get(POD).await?.status);
        status["initContainerStatuses"][1]["state"] = json!({"terminated": {"exitCode": 0, "message": report}});
        pods.patch_status(POD, &PatchParams::default(), &Patch::Merge(json!({"status": status}))).await?;
        until_true(report, async || Ok(server.route(REPO).await?["cache"]["name"] == name)).await?;
    }
    Ok(())
}
