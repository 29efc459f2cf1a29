//! The import, the export, the backup and the restore of a MariaDB.

use std::io::Cursor;
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context as _, Result, anyhow, ensure};
use bko_apps::data::ops::addons::import::{Dump, HEARTBEAT, LOAD_MARIADB};
use bko_apps::data::ops::addons::server::EXPORT_MARIADB;
use bko_apps_data_core::mariadb::{DUMP_ARGUMENTS, FROM_BROKEN_VIEWS, START};
use bko_testkit::process::{self, Process};
use bko_testkit::{Cluster, DEADLINE, eventually};
use futures::TryStreamExt as _;

use super::{NAME, servers};
use bko_testkit::apps::dump_job::{NOBODY, sh};
use bko_testkit::apps::mariadb_server::MariaDb;

const CONTENTS: &str = "SELECT title, meta, HEX(picture), hidden FROM posts; SELECT COUNT(*) FROM titles; \
    SELECT COUNT(*) FROM `a``b` FOR SYSTEM_TIME ALL; SELECT @@collation_database";
/// What an app's later migrations and queries may do with `mysql_source.sql`. It leaves nothing, and prints `1` thrice.
const LATER_QUERIES: &str = "
    CREATE TABLE tags (slug varchar(24), FOREIGN KEY (slug) REFERENCES posts (slug)) DEFAULT CHARACTER SET utf8mb4;
    CREATE TABLE links (slug varchar(24), FOREIGN KEY (slug) REFERENCES posts (slug)) COLLATE utf8mb4_0900_ai_ci;
    CREATE TABLE notes (slug varchar(24)); INSERT notes VALUE ('FIRST'), ('first ');
    SELECT COUNT(*) FROM notes JOIN posts USING (slug); CALL find_post('first');
    SELECT id FROM posts WHERE slug = first_slug(); DROP TABLE tags, links, notes";

/// Writes the files for an import, and returns the command that `app mariadb import` would run in the pod.
async fn import_command(server: &MariaDb, sql: &str, replace: bool) -> Result<String> {
    let dump = Dump::open_mysql(Cursor::new(sql.to_owned())).map_err(|failure| anyhow!("{failure:?}"))?;
    let chunks: Vec<_> = dump.chunks().try_collect().await.map_err(|failure| anyhow!("{failure:?}"))?;
    let folder = &server.folder;
    std::fs::write(format!("{folder}/input"), [chunks.concat(), b"SELECT 'whole';\n".to_vec()].concat())?;
    for (name, script) in [("heartbeat", HEARTBEAT), ("import", LOAD_MARIADB), ("start", START)] {
        std::fs::write(format!("{folder}/{name}"), script)?;
    }
    Ok(format!(
        "setpriv --reuid {NOBODY} --regid {NOBODY} --clear-groups env -C {folder} sh heartbeat \"$(cat {folder}/import)\" \
         {replace} whole failed \"$(cat {folder}/start)\" <{folder}/input"
    ))
}

/// Returns what the import has printed, without its heartbeats.
async fn import(server: &MariaDb, sql: &str, replace: bool) -> Result<String> {
    let command = import_command(server, sql, replace).await?;
    server.shell(&format!("{command} 2>&1 | grep . || true")).await
}

/// Does the same for `app mariadb export`. Returns the dump and the warnings.
async fn export(server: &MariaDb) -> Result<(String, String)> {
    let (folder, arguments) = (&server.folder, DUMP_ARGUMENTS.join(" "));
    std::fs::write(format!("{folder}/export"), EXPORT_MARIADB)?;
    let script = format!("sh {folder}/export '{FROM_BROKEN_VIEWS}' {arguments} 2>&1 >{folder}/export.sql");
    let warnings = server.shell(&script).await?;
    Ok((server.shell(&format!("cat {folder}/export.sql")).await?, warnings))
}

pub(super) async fn a_dump_of_mysql_is_imported_backed_up_and_restored(cluster: Arc<Cluster>) -> Result<()> {
    let servers = servers(&cluster).await?;
    let server = MariaDb::start("mariadb").await?;
    ensure!(server.sql("SELECT VERSION()").await?.starts_with("11.8."));
    server.sql("CREATE TABLE old (n int); INSERT old VALUE (7)").await?;
    ensure!(import(&server, "DO 1;", false).await?.contains("the database is not empty"));
    let said = import(&server, "CREATE TABLE a (b int);\nCREATE TABLE c (d int, KEY ((d + 1)));\n", true).await?;
    ensure!(said.contains("at line 2") && server.sql("SHOW TABLES; SELECT n FROM old").await? == "old\n7", "{said}");
    let said = import(&server, include_str!("mysql8.sql"), true).await?;
    ensure!(said == "whole\n" && server.sql("SHOW TABLES").await? == "comments\nposts\ntitles", "{said}");
    ensure!(server.sql(LATER_QUERIES).await? == "1\n1\n1");
    // As in MySQL, a transaction may change a row that another has changed since its first read.
    ensure!(server.sql("SELECT @@innodb_snapshot_isolation").await? == "0");
    let history =
        "CREATE TABLE `a``b` (n int) WITH SYSTEM VERSIONING; INSERT `a``b` VALUE (1); UPDATE `a``b` SET n = 2";
    server.sql(&format!("CALL add_post(' third '); {history}")).await?;
    let contents = server.sql(CONTENTS).await?;
    let parts = ["DEFINER=`root`@`%` utf8mb4_0900_ai_ci\t", "610027292C0A", "Grüße 🙂", "\nthird\t"];
    ensure!(parts.iter().all(|part| contents.contains(part)), "{contents}");

    let report = server.job(servers, "blog.mariadb").await?.back_up(NAME).await?;
    ensure!(report.unproved.is_none() && report.proof.contents() == "3 tables with 6 rows", "{report:?}");

    server.sql("DELETE FROM comments").await?;
    let refusal = server.job(servers, "blog.mariadb").await?.restore().await.err().context("data was overwritten")?;
    ensure!(refusal.to_string().contains("already contains 3 tables"), "{refusal}");

    // What an interrupted restore has left is replaced, in a server that has started with another collation.
    let interrupted = format!("ALTER DATABASE COLLATE utf8mb4_bin COMMENT 'bko is restoring {NAME}'");
    server.sql(&format!("{interrupted}; CALL mysql.bko_follow_collation()")).await?;
    let report = server.job(servers, "blog.mariadb").await?.restore().await?;
    ensure!(report.warning.is_none() && server.sql(CONTENTS).await? == contents, "{report:?}");
    ensure!(server.sql("CALL add_post(' x '); SELECT title FROM posts WHERE id = 4").await? == "x");
    ensure!(server.sql(LATER_QUERIES).await? == "1\n1\n1");
    server.stop()
}

pub(super) async fn a_killed_import_leaves_the_old_data(cluster: Arc<Cluster>) -> Result<()> {
    servers(&cluster).await?;
    let server = MariaDb::start("mariadb-killed").await?;
    server.sql("CREATE TABLE old (n int); INSERT old VALUE (7)").await?;
    let has_old_data = async || server.sql("SHOW TABLES; SELECT n FROM old").await.is_ok_and(|all| all == "old\n7");
    let command = import_command(&server, "CREATE TABLE part (n int);\nDO SLEEP(3600);\n", true).await?;
    let group = server.shell(&format!("setsid {command} >/dev/null 2>&1 & echo $!")).await?;
    let part = "ls $DATA.importing/data/app/part.frm";
    eventually("a part is loaded", async || server.shell(part).await).await?;
    ensure!(has_old_data().await, "a part of the dump is served");
    ensure!(import(&server, "DO 1;", true).await?.contains("another import is running"));

    server.shell(&format!("kill -s KILL -- -{}", group.trim())).await?;
    server.stop()?;
    server.process.start_again()?;
    server.process.wait_until(DEADLINE, has_old_data).await?;
    ensure!(server.shell(part).await.is_err(), "the part is still on the disk");

    // An import that is killed just after its commit is finished by the next start.
    server.stop()?;
    server.shell(&format!("mv $DATA $DATA.imported; install -d -o {NOBODY} $DATA")).await?;
    server.process.start_again()?;
    server.process.wait_until(DEADLINE, has_old_data).await?;
    server.stop()
}

pub(super) async fn each_form_of_a_dump_of_a_real_mysql_answers_as_its_source(cluster: Arc<Cluster>) -> Result<()> {
    servers(&cluster).await?;
    let server = MariaDb::start("mariadb-mysql").await?;
    let (folder, programs) = (&server.folder, cluster.tools().file("../integrations/mysql/bin"));
    let data = ["--no-defaults".to_owned(), "--user=root".into(), format!("--datadir={folder}/mysql")];
    let socket = format!("--socket={folder}/mysql.sock");
    let mut command = Command::new(programs.join("mysqld"));
    command.args(&data).arg("--initialize-insecure");
    process::output(command).await.context("run tests/tools/install.sh integrations mysql")?;
    let mut command = Command::new(programs.join("mysqld"));
    command.args(&data).args([socket.as_str(), "--skip-networking", "--mysqlx=OFF"]);
    // These two are the defaults of the maker's builds.
    command.args(["--character-set-server=utf8mb4", "--collation-server=utf8mb4_0900_ai_ci"]);
    command.args(["--gtid-mode=ON", "--enforce-gtid-consistency=ON"]);
    let mysql = Process::spawn("mysql", command)?;
    let client = |program: &str| format!("{:?} --no-defaults {socket} --user=root", programs.join(program));
    let ask = async |sql: &str| sh(&format!("{} --comments -N <<'END'\n{sql}\nEND", client("mysql"))).await;
    mysql.wait_until(DEADLINE, async || ask("CREATE DATABASE blog").await.is_ok()).await?;
    ask(&format!("USE blog;\n{}", include_str!("mysql_source.sql"))).await?;

    let queries = format!("SELECT title, HEX(picture), hidden, @@collation_database FROM posts; {LATER_QUERIES}");
    let wanted = ask(&format!("USE blog; SET NAMES utf8mb4; {queries}")).await?;
    for flags in ["", "--databases", "--skip-extended-insert --complete-insert --skip-comments"] {
        let dump = sh(&format!("{} --routines --events --hex-blob {flags} blog", client("mysqldump"))).await?;
        let said = import(&server, &dump, true).await?;
        ensure!(said == "whole\n", "{flags}: {said}");
        let found = server.sql(&queries).await?;
        ensure!(found == wanted.trim(), "{flags}: found {found}, want {wanted}");
    }
    mysql.kill()?;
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
    let said = import(&server, &dump, false).await?;
    ensure!(said == "whole\n" && server.sql("SHOW TABLES; SELECT n FROM good").await? == restored, "{said}");
    server.stop()
}
