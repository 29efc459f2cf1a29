//! A dump and a database's disk as a release has left them. `tests/released/README.md` tells how they were recorded.

mod location;
mod mariadb;

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bko_apps_data_core::dump;
use bko_backup::Place;
use bko_testkit::{Cluster, Test, eventually, test};
use serde_json::Value;

use crate::apps::addons::start::Container;
use crate::apps::dumps::{place, servers};
use bko_testkit::apps::dump_job::url;

const FOLDER: &str = "tests/released/58f59f6";
const NAMESPACE: &str = "app-notes";
/// The row that follows shows that the sequence has come along.
const ADD_AND_READ: &str = "WITH added AS (INSERT INTO notes (word) VALUES ('third') RETURNING *) \
                            SELECT * FROM notes UNION ALL SELECT * FROM added ORDER BY id";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(the_dump_of_a_release_is_found_and_restored),
        test!(the_disk_of_a_release_opens_whole),
        test!(location::the_log_of_a_release_returns_to_a_moment),
        test!(location::the_restic_repositories_of_a_release_are_restored),
        test!(mariadb::its_disk_opens_whole),
        test!(mariadb::its_dump_is_found_and_restored),
    ]
}

async fn the_dump_of_a_release_is_found_and_restored(cluster: Arc<Cluster>) -> Result<()> {
    let keys: Value = serde_json::from_slice(&std::fs::read(format!("{FOLDER}/dump-keys.json"))?)?;
    let secret = |name: &str| anyhow::Ok(BASE64_STANDARD.decode(keys[name].as_str().context("no such key")?)?);
    let (key, seed) = (secret("key")?, secret("seed")?);
    let folder = format!("{FOLDER}/backups/{}", dump::folder(NAMESPACE, &seed, "db"));
    let (servers, recorded) = (servers(&cluster).await?, Place::folder(&folder));
    for object in recorded.list().await? {
        place(servers, "released")?.put(&object.name, &std::fs::read(format!("{folder}{}", object.name))?).await?;
    }
    servers.database("released", "SELECT").await?;
    let mut job = servers.job("released", "released").await?;
    job.key = dump::secret(&key, NAMESPACE, &seed);
    let report = job.restore().await?;
    ensure!((report.proof.tables, report.proof.rows) == (1, 2), "{report:?}");
    let rows = servers.postgres.sql_at(&url(servers.postgres.port, "released"), ADD_AND_READ).await?;
    ensure!(rows == "1|first\n2|second\n3|third", "{rows}");
    Ok(())
}

async fn the_disk_of_a_release_opens_whole(cluster: Arc<Cluster>) -> Result<()> {
    let container = Container::new(&cluster, "pg-released", 15401).await?;
    container.unpack(&format!("{FOLDER}/postgres.tar.xz")).await?;
    if !container.run("postgres --version").await?.contains(") 15.") {
        // No other major version opens it, and this machine has no server of that one.
        let refusal = container.run(&container.script).await.err().context("it has started")?.to_string();
        ensure!(refusal.contains("the data is of PostgreSQL 15"), "{refusal}");
        return Ok(());
    }
    let mut server = container.start().await?;
    let rows = eventually("it has recovered", async || container.sql("app", ADD_AND_READ).await).await?;
    container.run(&format!("kill {}", server.id().context("it has ended")?)).await?;
    server.wait().await?;
    // After a crash, a sequence goes on beyond the numbers that it had logged in advance.
    ensure!(rows.starts_with("1|first\n2|second\n") && rows.ends_with("|third"), "{rows}");
    Ok(())
}
