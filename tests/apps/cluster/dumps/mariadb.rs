//! The import, the export, the backup and the restore of a MariaDB.

use std::io::Cursor;
use std::sync::Arc;

use anyhow::{Context as _, Result, anyhow, ensure};
use bko_apps::ops::addons::import::Dump;
use bko_apps_addons_core::mariadb::{DUMP_ARGUMENTS, FROM_BROKEN_VIEWS};
use bko_testkit::Cluster;
use futures::TryStreamExt as _;

use super::mariadb_server::MariaDb;
use super::{NAME, servers};

const CONTENTS: &str = "SELECT title, meta, HEX(picture), hidden FROM posts; SELECT COUNT(*) FROM titles; \
    SELECT COUNT(*) FROM `a``b` FOR SYSTEM_TIME ALL; SELECT @@collation_database";

/// Does what `app mariadb import` does, without the connection to a pod.
async fn import(server: &MariaDb, sql: &str) -> Result<String> {
    let dump = Dump::open_mysql(Cursor::new(sql.to_owned())).map_err(|failure| anyhow!("{failure:?}"))?;
    let chunks: Vec<_> = dump.chunks().try_collect().await.map_err(|failure| anyhow!("{failure:?}"))?;
    let folder = &server.folder;
    std::fs::write(format!("{folder}/input"), [chunks.concat(), b"SELECT 'whole';\n".to_vec()].concat())?;
    std::fs::write(format!("{folder}/import"), include_str!("../../../../src/apps/ops/addons/import/mariadb.sh"))?;
    server.shell(&format!("sh {folder}/import false whole failed <{folder}/input 2>&1 || true")).await
}

/// Does the same for `app mariadb export`. Returns the dump and the warnings.
async fn export(server: &MariaDb) -> Result<(String, String)> {
    let (folder, arguments) = (&server.folder, DUMP_ARGUMENTS.join(" "));
    std::fs::write(format!("{folder}/export"), include_str!("../../../../src/apps/ops/addons/export_mariadb.sh"))?;
    let script = format!("sh {folder}/export '{FROM_BROKEN_VIEWS}' {arguments} 2>&1 >{folder}/export.sql");
    let warnings = server.shell(&script).await?;
    Ok((server.shell(&format!("cat {folder}/export.sql")).await?, warnings))
}

pub(super) async fn a_dump_of_mysql_is_imported_backed_up_and_restored(cluster: Arc<Cluster>) -> Result<()> {
    let servers = servers(&cluster).await?;
    let server = MariaDb::start("mariadb").await?;
    let said = import(&server, "CREATE TABLE a (b int);\nCREATE TABLE c (d int, KEY ((d + 1)));\n").await?;
    ensure!(said.contains("at line 2") && server.sql("SHOW TABLES").await?.is_empty(), "{said}");
    let said = import(&server, include_str!("mysql8.sql")).await?;
    ensure!(said == "whole\n", "{said}");
    ensure!(import(&server, "DO 1;").await?.contains("the database is not empty"));
    let history =
        "CREATE TABLE `a``b` (n int) WITH SYSTEM VERSIONING; INSERT `a``b` VALUE (1); UPDATE `a``b` SET n = 2";
    server.sql(&format!("CALL add_post(' third '); {history}")).await?;
    let contents = server.sql(CONTENTS).await?;
    let parts = ["DEFINER=`root`@`%` utf8mb4_0900_ai_ci\t", "610027292C0A", "Grüße 🙂", "\nthird\t"];
    ensure!(parts.iter().all(|part| contents.contains(part)), "{contents}");

    let report = server.job(servers, "blog.mariadb").await?.back_up(NAME).await?;
    ensure!(report.unproved.is_none() && report.proof.contents() == "2 tables with 5 rows", "{report:?}");

    server.sql("DELETE FROM posts").await?;
    let refusal = server.job(servers, "blog.mariadb").await?.restore().await.err().context("data was overwritten")?;
    ensure!(refusal.to_string().contains("already contains 2 tables"), "{refusal}");

    // What an interrupted restore has left is replaced.
    server.sql(&format!("ALTER DATABASE COMMENT 'bko is restoring {NAME}'")).await?;
    let report = server.job(servers, "blog.mariadb").await?.restore().await?;
    ensure!(report.warning.is_none() && server.sql(CONTENTS).await? == contents, "{report:?}");
    ensure!(server.sql("CALL add_post(' x '); SELECT title FROM posts WHERE id = 4").await? == "x");
    server.stop()
}

pub(super) async fn a_broken_view_stops_neither_a_backup_nor_an_export(cluster: Arc<Cluster>) -> Result<()> {
    let servers = servers(&cluster).await?;
    let server = MariaDb::start("mariadb-views").await?;
    server
        .sql(
            "CREATE TABLE kept (n int, old int); INSERT kept VALUE (7, 0); CREATE TABLE gone (n int);
             CREATE VIEW good AS SELECT n FROM kept; CREATE VIEW `no table` AS SELECT n, 'a\nb' AS t FROM gone;
             CREATE VIEW no_column AS SELECT old FROM kept; CREATE VIEW on_top AS SELECT * FROM no_column;
             DROP TABLE gone; ALTER TABLE kept DROP old",
        )
        .await?;
    let report = server.job(servers, "views.mariadb").await?.back_up(NAME).await?;
    let warning = report.warning.as_deref().unwrap_or_default();
    ensure!(report.unproved.is_none() && warning.ends_with(": no table, no_column, on_top"), "{report:?}");
    let (dump, warnings) = export(&server).await?;
    for view in ["no table", "no_column", "on_top"] {
        ensure!(dump.contains(&format!("-- Broken view: \"{view}\" AS ")), "{dump}");
        ensure!(warnings.contains(&format!("warning: the view {view} refers")), "{warnings}");
    }

    server.sql("CREATE OR REPLACE DATABASE app").await?;
    server.job(servers, "views.mariadb").await?.restore().await?;
    let restored = server.sql("SHOW TABLES; SELECT n FROM good").await?;
    ensure!(restored == "good\nkept\n7", "{restored}");
    let (intact, warnings) = export(&server).await?;
    ensure!(!intact.contains("Broken view") && !warnings.contains("the view"), "{warnings}");

    server.sql("CREATE OR REPLACE DATABASE app").await?;
    let said = import(&server, &dump).await?;
    ensure!(said == "whole\n" && server.sql("SHOW TABLES; SELECT n FROM good").await? == restored, "{said}");
    server.stop()
}
