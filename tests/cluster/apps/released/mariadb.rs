//! The disk and the dump of a MariaDB as a release has left them.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bko_apps_core::bindings::AddonKind;
use bko_apps_data_core::dump;
use bko_backup::Place;
use bko_testkit::Cluster;
use serde_json::Value;

use crate::apps::dumps::{place, servers};
use bko_testkit::apps::dump_job::{NOBODY, sh};
use bko_testkit::apps::mariadb_server::MariaDb;

const FOLDER: &str = "tests/released/ad4338a";
const NAMESPACE: &str = "app-shop";
/// The row that follows shows that the table's counter has come along.
const ADD_AND_READ: &str = "INSERT orders (item) VALUE ('milk'); SELECT item FROM orders ORDER BY id";

pub(super) async fn its_disk_opens_whole(cluster: Arc<Cluster>) -> Result<()> {
    servers(&cluster).await?;
    let disk = "/run/dumps/mariadb-released-disk";
    sh(&format!("mkdir {disk}; tar -xf {FOLDER}/mariadb.tar.xz -C {disk}; chown -R {NOBODY}:{NOBODY} {disk}")).await?;
    let server = MariaDb::start("mariadb-released-disk").await?;
    let rows = server.sql(ADD_AND_READ).await?;
    ensure!(rows == "tea\nmilk", "{rows}");
    server.stop()
}

pub(super) async fn its_dump_is_found_and_restored(cluster: Arc<Cluster>) -> Result<()> {
    let decoded = |file: &str, name: &str| {
        let keys: Value = serde_json::from_slice(&std::fs::read(format!("{FOLDER}/{file}"))?)?;
        anyhow::Ok(BASE64_STANDARD.decode(keys[name].as_str().context("no such key")?)?)
    };
    let (key, seed) = (decoded("dump-keys.json", "key")?, decoded("stack-keys.json", "seed")?);
    let folder = format!("{FOLDER}/backups/{}", dump::folder_of(AddonKind::MariaDb, NAMESPACE, &seed, "db"));
    let servers = servers(&cluster).await?;
    for object in Place::folder(&folder).list().await? {
        let bytes = std::fs::read(format!("{folder}{}", object.name))?;
        place(servers, "released.mariadb")?.put(&object.name, &bytes).await?;
    }
    let server = MariaDb::start("mariadb-released-dump").await?;
    let mut job = server.job(servers, "released.mariadb").await?;
    job.key = dump::secret(&key, NAMESPACE, &seed);
    job.restore().await?;
    let rows = server.sql(ADD_AND_READ).await?;
    ensure!(rows == "tea\nmilk", "{rows}");
    server.stop()
}
