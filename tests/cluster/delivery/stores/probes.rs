//! Probes of the controller and of `store check`, against real servers.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_delivery_core::stores::Connection;
use bko_testkit::clickhouse::ClickHouse;
use bko_testkit::postgres::Postgres;
use bko_testkit::{ADDRESS, Cluster, eventually};
use k8s_openapi::ByteString;
use kube::api::ListParams;
use serde_json::{Value, json};

use super::{PASSWORD, block, secret};
use bko_testkit::delivery::{Delivery, resource};

fn store(name: &str, connector: &str, base: &Value, changes: &Value) -> Value {
    let mut settings = base.as_object().unwrap().clone();
    settings.extend(changes.as_object().unwrap().clone());
    settings.retain(|_, value| !value.is_null());
    resource("Store", name, json!({"connector": connector, "secrets": settings, "secretRef": {"name": "warehouse"}}))
}

/// Each case changes some settings of a working store, and gives words of the verdict of `store check`.
async fn check(
    delivery: &Delivery,
    namespace: &str,
    connector: &str,
    base: &Value,
    cases: &[(Value, &str)],
) -> Result<()> {
    for (index, (changes, _)) in cases.iter().enumerate() {
        delivery.put(namespace, &store(&format!("case-{index:02}"), connector, base, changes)).await?;
    }
    // A probe may time out on a busy machine.
    eventually("the verdicts", async || {
        let run = delivery.bko(&["store", "check", "-n", namespace, "-o", "json"]).await?;
        assert!(run.code == 4 && !format!("{run:?}").contains("canary"), "{run:?}");
        let verdicts: Value = serde_json::from_str(&run.out)?;
        for (index, (_, words)) in cases.iter().enumerate() {
            ensure!(verdicts[index].to_string().contains(words), "case {index} lacks {words:?}: {verdicts:#}");
        }
        Ok(())
    })
    .await
}

pub(super) async fn the_guide_works_and_postgres_is_probed(cluster: Arc<Cluster>) -> Result<()> {
    let postgres = Postgres::start().await?;
    postgres.create("sales", PASSWORD).await?;
    let (delivery, cell, port) = (Delivery::shared(&cluster).await?, "s-postgres", postgres.port.to_string());
    follow_the_guide(&delivery, cell, &port).await?;

    let base =
        json!({"host": ADDRESS, "port": port, "username": "sales", "password": "${PASSWORD}", "ca": postgres.ca});
    let foreign = rcgen::generate_simple_self_signed([ADDRESS.to_owned()])?.cert.pem();
    let cases = [
        (json!({}), "Connected"),
        (json!({"sslmode": "disable"}), "Connected"),
        (json!({"host": format!("127.0.0.1:1,{ADDRESS}")}), "Connected"),
        (json!({"host": "localhost", "sslmode": "verify-ca"}), "Connected"),
        (json!({"connection_string": format!("postgres://sales:${{PASSWORD}}@{ADDRESS}:{port}")}), "Connected"),
        (json!({"host": "localhost"}), "certificate is not trusted"),
        (json!({"ca": null}), "certificate is not trusted"),
        (json!({"ca": foreign}), "certificate is not trusted"),
        (json!({"ca": "canary"}), "does not contain a PEM certificate"),
        (json!({"username": "canary"}), "user name or password"),
        (json!({"database": "canary"}), "database does not exist"),
        (json!({"port": "1"}), "refused the connection"),
        (json!({"host": "canary.invalid"}), "does not resolve"),
    ];
    check(&delivery, cell, "postgres", &base, &cases).await?;

    // libpq reads the DSN that a pod gets.
    let with_schema = serde_json::from_value(store("a", "postgres", &base, &json!({"schema": "a, b"})))?;
    let connection =
        Connection::new(&with_schema, Some(&[("PASSWORD".to_owned(), ByteString(PASSWORD.into()))].into()))?;
    let session = "select current_setting('search_path'), ssl from pg_stat_ssl where pid = pg_backend_pid()";
    assert_eq!(postgres.sql_at(connection.expose_dsn(), session).await?, "a, b|t");
    Ok(())
}

async fn follow_the_guide(delivery: &Delivery, cell: &str, port: &str) -> Result<()> {
    let page = std::fs::read_to_string("docs/delivery/stores.md")?;
    let page = page.replace("db.example.com", ADDRESS).replace("5432", port).replace("c0", cell);
    delivery.cell(cell).await?;
    delivery.apply(cell, block(&page, "yaml")).await?;
    delivery.until_condition("Store", cell, "warehouse", "Ready", "LoginFailed").await?;
    delivery.put(cell, &secret("warehouse", json!({"PASSWORD": PASSWORD}))).await?;
    delivery.until_condition("Store", cell, "warehouse", "Ready", "Connected").await?;
    let commands: Vec<_> = block(&page, "sh").lines().collect();
    assert_eq!(commands.len(), 4);
    for (command, words) in commands.iter().zip([cell, "open to", "Connected", "Connected"]) {
        eventually(command, async || {
            let run = delivery.bko(&command.split(' ').skip(1).collect::<Vec<_>>()).await?;
            ensure!(run.code == 0 && run.out.contains(words), "{run:?}");
            Ok(())
        })
        .await?;
    }
    let events = json!(delivery.objects("Event", cell).list(&ListParams::default()).await?.items).to_string();
    assert!(events.contains("LoginFailed") && !(events + &delivery.log()?).contains(PASSWORD));
    Ok(())
}

pub(super) async fn clickhouse_is_probed(cluster: Arc<Cluster>) -> Result<()> {
    let server = ClickHouse::start(PASSWORD).await?;
    let (delivery, cell) = (Delivery::shared(&cluster).await?, "s-clickhouse");
    delivery.cell(cell).await?;
    delivery.put(cell, &secret("warehouse", json!({"P": PASSWORD}))).await?;
    let [plain, secure] = [server.http_port, server.https_port].map(|port| port.to_string());
    let base = json!({"host": ADDRESS, "http_port": secure, "password": "${P}", "ca": server.ca});
    let cases = [
        (json!({}), "Connected"),
        (json!({"sslmode": "disable", "http_port": plain, "database": "system"}), "Connected"),
        (json!({"ca": null}), "certificate is not trusted"),
        (json!({"password": "canary"}), "user name or password"),
        (json!({"database": "canary"}), "database does not exist"),
        (json!({"http_port": "1"}), "Unreachable"),
        (json!({"http_port": "6443", "sslmode": "require", "ca": null}), "does not respond like ClickHouse"),
    ];
    check(&delivery, cell, "clickhouse", &base, &cases).await?;
    for (probe, port, reason) in
        [("tcp", "1", "Unreachable"), ("tcp", &plain, "Reachable"), ("login", "1", "StoreInvalid")]
    {
        let spec = json!({"connector": "redis", "connection": {"host": ADDRESS, "port": port}, "probe": probe});
        delivery.put(cell, &resource("Store", "other", spec)).await?;
        delivery.until_condition("Store", cell, "other", "Ready", reason).await?;
    }
    Ok(())
}
