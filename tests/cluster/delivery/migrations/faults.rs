//! Connections that break, hosts that are down, and leaders that change.

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use bko_delivery::server::{LEASE, MIGRATIONS_LEASE};
use bko_testkit::clickhouse::ClickHouse;
use bko_testkit::tcp_proxy::{Moment, TcpProxy};
use bko_testkit::{ADDRESS, Cluster, Part, eventually, in_time, repetitions, zookeeper};
use rustix::process::Signal;
use serde_json::json;

use super::{CANARY, CLICKHOUSE, POSTGRES, Site};
use bko_testkit::delivery::{Delivery, NAMESPACE, Server};

pub(super) async fn a_lost_statement_is_resolved_once(cluster: Arc<Cluster>) -> Result<()> {
    let site = Site::shared(&cluster, "mreply").await?;
    let proxy = TcpProxy::start(&[site.clickhouse.http_port]).await?;
    site.store("far", "clickhouse", json!({"http_port": proxy.port.to_string(), "sslmode": "disable"})).await?;
    let held = proxy.trap("VALUES (41)", 0, Moment::BeforeSend);
    let sql =
        "CREATE TABLE IF NOT EXISTS t (n Int8) ENGINE = Log;\nINSERT INTO t VALUES (41);\nINSERT INTO t VALUES (1)";
    site.add_with(CLICKHOUSE, "a", json!({"store": "far", "sql": sql})).await?;
    drop(in_time("the statement is sent", held).await??);
    site.is(CLICKHOUSE, "a", "OutcomeUnknown", "at line 2: INSERT INTO t VALUES (41)").await?;
    assert!(site.migrate(3, "plan").await?.contains("line 1, does not run again"));
    site.clickhouse.sql("INSERT INTO mreply.t VALUES (41)").await?;
    site.migrate(0, "resolve a --applied --reason=inserted").await?;
    site.is(CLICKHOUSE, "a", "Applied", "").await?;
    site.migrate(5, "resolve a --failed --reason=again").await?;
    assert_eq!(site.clickhouse.sql("SELECT sum(n) FROM mreply.t").await?, "42");
    site.has_event("ResolvedApplied").await
}

pub(super) async fn the_status_tells_of_each_host(cluster: Arc<Cluster>) -> Result<()> {
    let replicas = [19_001, 19_002].map(|port| format!("<replica><host>{ADDRESS}</host><port>{port}</port></replica>"));
    let config = format!(
        "{}<tcp_port>19001</tcp_port><remote_servers><two><shard>{}</shard></two></remote_servers>
         <interserver_http_host>{ADDRESS}</interserver_http_host><interserver_http_port>19011</interserver_http_port>
         <macros><replica>first</replica></macros><distributed_ddl><path>/ddl</path></distributed_ddl>",
        zookeeper::CONFIG,
        replicas.concat()
    );
    zookeeper::start().await?;
    let (first, site) = (ClickHouse::start_with(CANARY, &config).await?, Site::shared(&cluster, "mhosts").await?);
    first.sql("CREATE DATABASE mhosts").await?;
    site.store("pair", "clickhouse", json!({"http_port": first.http_port.to_string(), "sslmode": "disable"})).await?;
    site.add_with(CLICKHOUSE, "a", json!({"store": "pair", "cluster": "two"})).await?;
    site.is(CLICKHOUSE, "a", "Applied", "").await?;
    let status = site.migrate(0, "status --refresh").await?;
    for words in ["19001: is in sync with the other hosts", "19002: is not responding"] {
        assert!(status.contains(&format!("host {ADDRESS}:{words}")), "{status}");
    }
    Ok(())
}

pub(super) async fn a_leader_ends_its_statement_and_the_next_one_rests(cluster: Arc<Cluster>) -> Result<()> {
    let site = Site::of(Delivery::alone(&cluster, json!({})).await?, "mleader").await?;
    let (proxy, count) = (TcpProxy::start(&[site.postgres.port]).await?, repetitions(200));
    let connection = json!({"port": proxy.port.to_string(), "username": site.name, "sslmode": "disable"});
    site.store("warehouse", "postgres", connection).await?;
    site.kill().await?;
    site.add(POSTGRES, "first", 0, "CREATE TABLE runs AS SELECT 0 AS n FROM pg_sleep(3)").await?;
    for order in 1..=count {
        site.add(POSTGRES, &format!("m{order}"), order, &format!("INSERT INTO runs VALUES ({order})")).await?;
    }
    let (leader, held) = (Server::new(json!({})), proxy.trap("pg_sleep", 0, Moment::AfterSend));
    leader.spawn(&site.account(NAMESPACE).await?, &[]).await?;
    in_time("the first statement is sent", held).await??.resume();
    assert!(site.get("Lease", NAMESPACE, MIGRATIONS_LEASE).await?.is_object());
    assert!(leader.stop(Signal::TERM).await?.success());
    assert_eq!(site.sql("select min(n) from runs").await?, "0");
    site.start().await?;
    site.is(POSTGRES, &format!("m{count}"), "Applied", "").await?;
    site.migrate(0, "plan --refresh").await?;
    assert_eq!(site.sql("select count(*) - 1 from runs").await?, count.to_string());

    site.kill().await?;
    let (before, connections) = (site.all(POSTGRES).await?, proxy.connections());
    let down = proxy.trap("pg_postmaster_start_time", 0, Moment::BeforeSend);
    site.start().await?;
    drop(in_time("the new leader connects", down).await??);
    if !Part::is_soak() {
        // It ends the pause before the next try.
        site.secret("hurry", json!({})).await?;
    }
    eventually("the new leader reads the ledger at its second try", async || {
        anyhow::ensure!(proxy.connections() > connections + 1);
        Ok(())
    })
    .await?;
    site.secret("news", json!({})).await?;
    tokio::time::sleep(Duration::from_secs(if Part::is_soak() { 600 } else { 3 })).await;
    assert_eq!((proxy.connections(), site.all(POSTGRES).await?), (connections + 2, before));
    site.remove("Lease", NAMESPACE, LEASE).await?;
    site.remove("Lease", NAMESPACE, MIGRATIONS_LEASE).await
}
