//! Lineage of a stream and a Job through an outage of the receiver and a crash of the controller.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_testkit::lineage::{Collector, validate};
use bko_testkit::{Cluster, eventually};
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpSocket, TcpStream};

use super::{PASSWORD, secret, warehouse};
use crate::delivery::workloads::tenant::{KIND, ORDERS, Tenant, text};
use bko_testkit::delivery::Delivery;

pub(super) async fn events_survive_an_outage_and_a_crash(cluster: Arc<Cluster>) -> Result<()> {
    // Until it listens, this port refuses connections.
    let port = TcpSocket::new_v4()?;
    port.bind("127.0.0.1:0".parse()?)?;
    let config = json!({"lineage": {"url": format!("http://{}", port.local_addr()?)}});
    let tenant = Tenant::of(Delivery::alone(&cluster, config).await?, "s-lineage").await?;
    let job = run_a_stream_and_a_job(&tenant).await?;
    tenant.kill().await?;

    let collector = Collector::start().await?;
    let receiver = collector.url.trim_start_matches("http://").to_owned();
    let relay = tokio::spawn(relay(port.listen(16)?, receiver));
    tenant.start().await?;
    tenant.until(KIND, tenant.name, "job", "reported", |object| object["status"]["lineage"].is_null()).await?;
    tenant.remove(KIND, tenant.name, "stream").await?;
    let events = eventually("all events", async || {
        let events = collector.events();
        ensure!(events.len() >= 4, "{events:?}");
        Ok(events)
    })
    .await?;
    relay.abort();

    let [of_job, of_stream] = ["s-lineage.job", "s-lineage.stream"]
        .map(|name| events.iter().filter(|event| event["job"]["name"] == name).collect::<Vec<_>>());
    for run in [&of_job, &of_stream] {
        assert_eq!(run.iter().map(|event| text(&event["eventType"])).collect::<Vec<_>>(), ["START", "COMPLETE"]);
        assert_eq!(run[0]["run"], run[1]["run"]);
        assert_eq!(run[1]["inputs"][0]["name"], "warehouse.public.orders");
    }
    assert_eq!(of_job[0]["run"]["runId"], job["uid"]);
    assert_eq!(of_stream[0]["job"]["facets"]["jobType"]["processingType"], "STREAMING");
    validate(&events).await
}

/// Leaves the stream running, and returns the Job's run.
async fn run_a_stream_and_a_job(tenant: &Tenant) -> Result<Value> {
    tenant.put(tenant.name, &secret("warehouse", json!({"P": PASSWORD}))).await?;
    tenant.put(tenant.name, &warehouse()).await?;
    tenant.push("1.0.0", json!({"inputs": [{"dataset": "orders"}]}), &ORDERS).await?;
    tenant.deploy("stream", "1.0.0", json!({"mode": "streaming"})).await?;
    tenant.deploy("job", "1.0.0", json!({})).await?;
    tenant.serve("1.0.0").await?;
    tenant.reaches("stream", "DeploymentRunning").await?;
    tenant.exit(&tenant.has_run("job", &["Running"]).await?, 0).await?;
    tenant.has_run("job", &["Succeeded"]).await
}

/// Passes each connection on to the receiver.
async fn relay(listener: TcpListener, receiver: String) -> std::io::Result<()> {
    loop {
        let (mut client, _) = listener.accept().await?;
        let mut server = TcpStream::connect(receiver.as_str()).await?;
        tokio::spawn(async move { tokio::io::copy_bidirectional(&mut client, &mut server).await });
    }
}
