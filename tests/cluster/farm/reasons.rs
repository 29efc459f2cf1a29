//! What a server retries for ever, it tells once, in the API server's words.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::server::Server;
use bko_testkit::{Cluster, eventually};
use k8s_openapi::api::core::v1::Namespace;
use kube::Api;
use kube::api::PostParams;
use serde_json::json;

use crate::farm::routes::farm;

pub(crate) async fn a_lease_that_cannot_be_made_and_a_missing_secret_are_told_once(
    cluster: Arc<Cluster>,
) -> Result<()> {
    let farm = farm(&cluster, "no-lease").await?;
    let missing = format!("{}-later", farm.operator);
    let since = jiff::Timestamp::now();
    let server = Server::start(&cluster, &["--namespace", &farm.namespace, "--pod-namespace", &missing]).await?;
    let tried_thrice = async || {
        let writes = cluster.audit().writes_by("/", since).await?;
        ensure!(writes.iter().filter(|write| write.namespace == missing && write.resource == "leases").count() >= 3);
        Ok(())
    };
    eventually("the Lease is asked for again and again", tried_thrice).await?;
    let namespace: Namespace = serde_json::from_value(json!({"metadata": {"name": missing}}))?;
    Api::all(cluster.client()).create(&PostParams::default(), &namespace).await?;
    server.route("example.org/once/it/leads").await?;

    let log = server.log().replace("\\\"", "\"");
    for (what, reason) in [
        ("cannot write the lease", format!("namespaces \"{missing}\" not found")),
        ("cannot read the daemons' certificate", "secrets \"buildkit-daemon-certs\" not found".to_owned()),
    ] {
        let lines: Vec<&str> = log.lines().filter(|line| line.contains(what)).collect();
        ensure!(matches!(lines[..], [line] if line.contains("WARN") && line.contains(&reason)), "{what}: {log}");
    }
    ensure!(!log.contains("taking over") && !log.contains("Status {"), "{log}");
    Ok(())
}
