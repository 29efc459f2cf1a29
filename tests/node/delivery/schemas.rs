//! The migrations of the golden path: two for each release and engine, over TLS, with passwords from a Secret.

use anyhow::{Result, ensure};
use bko_testkit::ADDRESS;
use bko_testkit::clickhouse::ClickHouse;
use bko_testkit::postgres::Postgres;
use serde_json::json;
use tokio::sync::OnceCell;

use crate::delivery::world::{CANARY, World, write};
use bko_testkit::delivery::resource;

/// A database has the same name in each environment, so each has its own servers.
async fn servers(environment: &str) -> Result<&'static (Postgres, ClickHouse)> {
    static SERVERS: [OnceCell<(Postgres, ClickHouse)>; 2] = [const { OnceCell::const_new() }; 2];
    let start = async || tokio::try_join!(Postgres::start(), ClickHouse::start(CANARY));
    Box::pin(SERVERS[usize::from(environment == "prod")].get_or_try_init(start)).await
}

/// Makes the databases of an environment, and adds their Stores to the tree.
pub(crate) async fn provide(world: &World, way: &str, environment: &str) -> Result<()> {
    let ((postgres, clickhouse), cell) = (servers(environment).await?, format!("{way}-{environment}"));
    postgres.create(way, CANARY).await?;
    clickhouse.sql(&format!("CREATE DATABASE {way}")).await?;
    for (name, connection) in [
        ("postgres", json!({"host": ADDRESS, "port": postgres.port.to_string(), "username": way, "ca": postgres.ca})),
        ("clickhouse", json!({"host": ADDRESS, "http_port": clickhouse.https_port.to_string(), "ca": clickhouse.ca})),
    ] {
        let secret =
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": {"P": CANARY}});
        world.put(&format!("dk-{cell}"), &secret).await?;
        let mut store = resource(
            "Store",
            name,
            json!({"connector": name, "connection": connection, "secrets": {"password": "${P}"}}),
        );
        store["metadata"]["namespace"] = json!(format!("dk-{cell}"));
        write(&format!("{way}/tree/gitops/envs/{environment}/cells/{cell}/stores/{name}.yaml"), store)?;
    }
    Ok(())
}

/// Adds the files of a release to the source.
pub(crate) fn add(way: &str, release: usize) -> Result<()> {
    for (name, shape) in [("postgres", "(n int)"), ("clickhouse", "(n Int32) ENGINE = Log")] {
        write(&format!("{way}/source/store/{name}.yaml"), resource("Store", name, json!({"connector": name})))?;
        let stem = format!("{way}/source/migrations/{name}/{way}/{release}");
        write(&format!("{stem}1_table.sql"), format!("CREATE TABLE t{release} {shape}"))?;
        write(&format!("{stem}2_row.sql"), format!("INSERT INTO t1 VALUES ({release})"))?;
    }
    Ok(())
}

/// Both databases must have one row of each of these releases.
pub(crate) async fn have(way: &str, environment: &str, releases: &[&str]) -> Result<()> {
    let ((postgres, clickhouse), query) = (servers(environment).await?, "SELECT n FROM t1 ORDER BY n");
    for rows in [postgres.sql(way, query).await?, clickhouse.sql_in(way, query).await?] {
        ensure!(rows == releases.join("\n"), "{environment} has {rows:?}");
    }
    Ok(())
}
