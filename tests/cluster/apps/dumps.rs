//! The program that dumps, proves and restores databases, against real servers.

mod external;
mod mariadb;
mod scrub;
mod settings;
mod unproved;

use std::sync::Arc;

use anyhow::{Context as _, Result, bail, ensure};
use bko_apps_data_core::dump::{FORMAT, Proof, begun};
use bko_backup::{Addressing, Credentials, Place, S3Settings, Upload};
use bko_testkit::s3::{BUCKET, CREDENTIALS};
use bko_testkit::tcp_proxy::{Moment, TcpProxy};
use bko_testkit::{ADDRESS, Cluster, Part, Test, eventually, test};
use serde_json::json;
use tokio::sync::OnceCell;

use self::unproved::is_unproved;
use bko_testkit::apps::dump_job::{Job, Servers, sh, url};

const NAME: &str = "20260301-020000";
const SMALL: &str = "CREATE TABLE t AS SELECT n, md5(n::text) FROM generate_series(1, 1000) n";

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(a_restored_database_has_the_rows_of_the_snapshot).variant(),
        test!(a_backup_that_fails_counts_for_nothing_and_deletes_nothing).variant(),
        test!(stock_programs_open_a_dump),
        test!(scrub::a_preview_gets_only_what_the_scrub_leaves).variant(),
        test!(settings::settings_come_back_and_one_that_cannot_is_named).variant(),
        test!(settings::a_record_without_settings_gets_those_of_its_archive).variant(),
        test!(settings::the_schema_of_a_role_is_found_by_a_role_of_another_name).only_in(Part::Soak),
        test!(unproved::an_unproved_dump_is_kept_and_can_be_restored).variant(),
        test!(unproved::unproved_dumps_expire_nothing_and_count_for_no_proved_one).variant(),
        test!(external::a_pooler_that_shares_connections_is_refused_unharmed).variant(),
        test!(external::a_drivers_url_and_an_authority_of_its_own_will_do).variant(),
        test!(mariadb::a_dump_of_mysql_is_imported_backed_up_and_restored),
        test!(mariadb::a_killed_import_leaves_the_old_data).variant(),
        test!(mariadb::each_form_of_a_dump_of_a_real_mysql_answers_as_its_source).only_in(Part::Integrations),
        test!(mariadb::a_broken_view_stops_neither_a_backup_nor_an_export).variant(),
        test!(an_empty_database_a_full_disk_and_a_long_lock_are_said).only_in(Part::Soak),
    ]
}

pub(crate) async fn servers(cluster: &Cluster) -> Result<&'static Servers> {
    static SHARED: OnceCell<Servers> = OnceCell::const_new();
    SHARED.get_or_try_init(|| Servers::start(cluster.tools())).await
}

/// The dumps of a database.
pub(crate) fn place(servers: &Servers, database: &str) -> Result<Place> {
    let [(_, key), (_, secret)] = CREDENTIALS;
    let settings = S3Settings {
        endpoint: Some(format!("http://{}", servers.s3.address)),
        region: None,
        ca_bundle: Vec::new(),
        addressing: Addressing::Path,
        credentials: Credentials::new(key, secret),
    };
    Place::s3(&format!("s3://{BUCKET}/dumps/{database}"), settings)
}

async fn good(place: &Place) -> Result<Vec<String>> {
    let backups = place.backups().await?;
    Ok(backups.iter().filter_map(|backup| Some(backup.record()?.name.replace(".dump.age", ""))).collect())
}

/// Leaves a backup of the time that its name says.
async fn leave(place: &Place, name: &str, format: u32) -> Result<()> {
    let mut upload =
        Upload::begin_encrypted(place, &format!("{name}.dump.age"), begun(name).context("no name")?).await?;
    upload.write(b"an old dump").await?;
    upload.finish(json!(Proof { format, ..Proof::default() })).await.map(drop)
}

fn fails<T>(outcome: Result<T>, parts: &[&str]) -> Result<()> {
    let Err(error) = outcome else { bail!("it has succeeded, want {parts:?}") };
    let said = format!("{error:#}");
    ensure!(parts.iter().all(|part| said.contains(part)) && !said.contains("hush"), "want {parts:?} in: {said}");
    Ok(())
}

async fn rows(servers: &Servers, database: &str) -> Result<String> {
    // Each dump has a random key in such lines.
    Ok(servers.postgres.rows(database).await?.lines().filter(|line| !line.contains("restrict ")).collect())
}

async fn a_restored_database_has_the_rows_of_the_snapshot(cluster: Arc<Cluster>) -> Result<()> {
    let servers = servers(&cluster).await?;
    let Servers { postgres, .. } = servers;
    servers.database("odd", include_str!("dumps/odd.sql")).await?;
    let untrusted = "CREATE EXTENSION pg_stat_statements";
    postgres.sql("odd", &format!("{untrusted}; CREATE ROLE clerk; CREATE POLICY c ON guarded TO clerk")).await?;
    let trigger = "CREATE FUNCTION note() RETURNS event_trigger LANGUAGE plpgsql AS 'BEGIN END'; \
                   CREATE EVENT TRIGGER noted ON sql_drop EXECUTE FUNCTION note(); \
                   COMMENT ON EVENT TRIGGER noted IS 'only a superuser makes it'";
    postgres.sql("odd", trigger).await?;
    let before = rows(servers, "odd").await?;

    let mut job = servers.job("odd", "odd").await?;
    let reader = job.order.reader.take();
    fails(job.back_up(NAME).await, &["take: ", "\"guarded\"", "BYPASSRLS"])?;

    // Rows come and go after the snapshot, and before pg_dump has it.
    let proxy = TcpProxy::start(&[postgres.port]).await?;
    (job.url, job.order.reader) = (url(proxy.port, "odd"), reader);
    let trap = proxy.trap("SET TRANSACTION SNAPSHOT", 0, Moment::BeforeSend);
    let write = async {
        let held = trap.await?;
        postgres.sql("odd", "DELETE FROM items WHERE id < 100; INSERT INTO parts VALUES (5)").await?;
        // To the snapshot, the table would look empty.
        fails(postgres.sql("odd", "SET lock_timeout = 50; TRUNCATE high").await, &["lock timeout"])?;
        held.resume();
        anyhow::Ok(())
    };
    let (report, ()) = tokio::try_join!(job.back_up(NAME), write)?;
    ensure!(report.unproved.is_none() && report.proof.contents() == "6 tables with 5041 rows", "{report:?}");

    servers.database("copy", "SELECT").await?;
    let mut job = servers.job("copy", "odd").await?;
    fails(job.restore().await, &["restore: ", "pg_stat_statements"])?;
    let left = postgres.sql("copy", "SELECT count(*) FROM pg_namespace WHERE nspname = 'my ext'").await?;
    ensure!(left == "0", "a restore that has failed has left a schema");
    postgres.sql("copy", untrusted).await?;
    let key = std::mem::replace(&mut job.key, "cd".repeat(32));
    fails(job.restore().await, &["key cannot decrypt"])?;
    (job.key, job.order.not_after) = (key, Some("2020-01-01T00:00:00Z".parse()?));
    fails(job.restore().await, &["fetch: ", "or earlier", NAME])?;
    job.order.not_after = None;
    ensure!(job.restore().await? == report);
    ensure!(rows(servers, "copy").await? == before, "the rows differ");
    let owned = "SELECT count, obj_description('items'::regclass), lo_get(oid) FROM total, pg_largeobject_metadata";
    let found = postgres.sql_at(&url(postgres.port, "copy"), owned).await?;
    ensure!(found == format!("5001|what is sold|\\x{}", hex::encode("a large object")), "{found}");

    // Again, as after a lost report. Then the database is in use.
    ensure!(job.restore().await? == report);
    postgres.sql("copy", "INSERT INTO parts VALUES (6)").await?;
    fails(job.restore().await, &["already contains 6 tables with 5042 rows", "nothing was changed"])?;
    (job.order.keeps_data, job.order.folder) = (true, "none/".into());
    ensure!(job.restore().await?.warning.is_some_and(|warning| warning.contains("5042 rows")));
    postgres.sql("copy", "CREATE SCHEMA bko_restoring").await?;
    fails(job.restore().await, &["was interrupted", "5042 rows"])?;
    job.url = url(postgres.port, "app");
    fails(job.restore().await, &["has no verified backup"])
}

async fn a_backup_that_fails_counts_for_nothing_and_deletes_nothing(cluster: Arc<Cluster>) -> Result<()> {
    let servers = servers(&cluster).await?;
    servers.database("frail", SMALL).await?;
    let (place, old) = (place(servers, "frail")?, [4, 3, 2, 1].map(|day| format!("2020010{day}-020000")));
    for name in &old {
        leave(&place, name, FORMAT).await?;
    }
    let mut job = servers.job("frail", "frail").await?;
    job.order.retention_hours = Some(1);

    let (right_url, right_place) = (job.url.clone(), job.order.place.clone());
    job.url = right_url.replace("%401", "%402");
    fails(job.back_up(NAME).await, &["take: ", "password authentication failed"])?;

    job.url = right_url;
    job.run(&["take"]).await?;
    let note = job.folder.join("work/note.json");
    let counted = std::fs::read_to_string(&note)?;
    std::fs::write(&note, counted.replace("\"t\",1000]", "\"t\",1001]"))?;
    job.order.folder = "miscounted/".into();
    job.run(&["prove", "upload"]).await?;
    is_unproved(&job.report()?, &["\"t\" has 1001 rows in the database, and has 1000 rows once restored"])?;
    job.order.folder = "frail/".into();
    std::fs::write(&note, counted)?;

    job.order.place.url = "s3://absent/dumps".into();
    fails(job.run(&["upload"]).await, &["NoSuchBucket"])?;

    // The store loses the end of the object before it is read back.
    let (proxy, file) = (TcpProxy::start(&[servers.s3.address.port()]).await?, format!("{NAME}.dump.age"));
    job.order.place = right_place;
    job.order.place.endpoint = format!("http://{ADDRESS}:{}", proxy.port);
    let trap = proxy.trap(&format!("GET /{BUCKET}/dumps/frail/{file}?"), 0, Moment::BeforeSend);
    let truncate = async {
        let (held, whole) = (trap.await?, place.read(&file).await?.bytes(1 << 20).await?);
        place.delete(&file).await?;
        place.put(&file, &whole[..whole.len() - 1]).await?;
        held.resume();
        anyhow::Ok(())
    };
    tokio::try_join!(async { fails(job.run(&["upload"]).await, &["truncated"]) }, truncate)?;
    ensure!(good(&place).await? == old, "{:?}", place.backups().await?);

    job.back_up("20260302-020000").await?;
    ensure!(good(&place).await? == ["20260302-020000", &old[0], &old[1]], "{:?}", place.backups().await?);
    ensure!(job.report()?.expired == old[2..]);

    leave(&place, &old[3], FORMAT + 1).await?;
    job.order.name = Some("20260303-020000".into());
    job.run(&["upload"]).await?;
    ensure!(job.report()?.warning.is_some() && good(&place).await?.len() == 5, "a later release's dump is gone");
    job.order.name = Some(old[3].clone());
    fails(job.restore().await, &["upgrade the platform"])?;

    // An older one never takes the place of the newest in silence.
    place.delete("20260303-020000.dump.age").await?;
    job.order.name = None;
    fails(job.restore().await, &["the backup 20260303-020000 is damaged"])
}

async fn stock_programs_open_a_dump(cluster: Arc<Cluster>) -> Result<()> {
    let servers = servers(&cluster).await?;
    servers.database("stock", SMALL).await?;
    let mut job = servers.job("stock", "stock").await?;
    let folder = job.folder.display().to_string();
    let recipient = sh(&format!("cd {folder}; age-keygen -o key.txt; age-keygen -y key.txt")).await?;
    (job.order.place.recipients, job.order.name) = (vec![recipient.trim().into()], Some(NAME.into()));
    job.run(&["take", "upload"]).await?;
    let stored = place(servers, "stock")?.read(&format!("{NAME}.dump.age")).await?.bytes(1 << 20).await?;
    std::fs::write(job.folder.join("stored"), stored)?;
    let script =
        sh(&format!("cd {folder}; age --decrypt -i key.txt -o db.dump stored; pg_restore -f - db.dump")).await?;
    ensure!(script.contains("\n1000\ta9b7ba70783b617e9998dc4dd82eb3c5\n"), "{script}");
    Ok(())
}

/// A Job of which one folder has only this size.
async fn cramped(servers: &Servers, folder: &str, size: &str) -> Result<Job> {
    let job = servers.job("wide", "full").await?;
    sh(&format!("mount -t tmpfs -o size={size},mode=0777 tmpfs {:?}", job.folder.join(folder))).await?;
    Ok(job)
}

async fn an_empty_database_a_full_disk_and_a_long_lock_are_said(cluster: Arc<Cluster>) -> Result<()> {
    let servers = servers(&cluster).await?;
    for name in ["empty", "emptier"] {
        servers.database(name, "SELECT").await?;
    }
    let report = servers.job("empty", "empty").await?.back_up(NAME).await?;
    ensure!(report.proof.contents() == "0 tables with 0 rows");
    ensure!(servers.job("emptier", "empty").await?.restore().await? == report);

    servers
        .database("wide", "CREATE TABLE t AS SELECT repeat(md5(n::text), 30) FROM generate_series(1, 100000) n")
        .await?;
    fails(cramped(servers, "work", "64k").await?.back_up(NAME).await, &["take: ", "disk is too full"])?;
    let report = cramped(servers, "scratch", "100m").await?.back_up(NAME).await?;
    // The server may fill so small a disk between two checks.
    is_unproved(&report, &["free disk space on the node"])?;
    let report = cramped(servers, "scratch", "1m").await?.back_up("20260309-020000").await?;
    is_unproved(&report, &["disk is too full", "must stay free", "cluster usage"])?;

    let mut job = servers.job("wide", "wide").await?;
    let lock = servers.postgres.sql("wide", "BEGIN; LOCK t; SELECT pg_sleep(600)");
    let held = "SELECT count(*) FROM pg_locks WHERE relation = 't'::regclass AND mode = 'AccessExclusiveLock'";
    let back_up = async {
        let is_held = async || (servers.postgres.sql("wide", held).await? == "1").then_some(()).context("not yet");
        eventually("the table is locked", is_held).await?;
        fails(job.back_up(NAME).await, &["take: ", "stayed locked"])
    };
    tokio::select! {
        outcome = back_up => outcome?,
        ended = lock => bail!("the lock has ended first: {ended:?}"),
    }
    ensure!(place(servers, "wide")?.list().await?.is_empty());
    Ok(())
}
