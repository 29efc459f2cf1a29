//! A restored database answers as its source did.

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_testkit::Cluster;
use serde_json::{Value, json};

use super::{NAME, place, servers};
use bko_testkit::apps::dump_job::{Job, PASSWORD, Servers, url};

const SCHEMA: &str = include_str!("../../../node/apps/same/schema.sql");
const QUERIES: &str = include_str!("../../../node/apps/same/queries.sql");
/// What is computed while the dump is loaded, and settings that are easily misquoted.
const MORE: &str = r#"CREATE INDEX ON contacts (is_phone(phone));
    CREATE MATERIALIZED VIEW days AS SELECT joined::date AS day FROM users WHERE id = 1;
    ALTER ROLE CURRENT_USER SET statement_timeout = '30s';
    ALTER ROLE CURRENT_USER IN DATABASE app SET application_name = 'it''s a \ "b", c=d';
    ALTER DATABASE app SET default_transaction_read_only = on"#;
const MORE_QUERIES: &str = "TABLE days\nSHOW default_transaction_read_only";
const STORED: &str = "SELECT setdatabase = 0, setrole = 0, unnest(setconfig) FROM pg_db_role_setting \
    WHERE setrole = current_user::regrole \
    OR setdatabase = (SELECT oid FROM pg_database WHERE datname = current_database()) \
    ORDER BY 1, 2, 3";

/// A Job for a new database with a role of its own, since the settings of a role hold in the whole server.
async fn own(servers: &Servers, name: &str, source: &str) -> Result<Job> {
    servers.postgres.create(name, PASSWORD).await?;
    let mut job = servers.job(name, source).await?;
    (job.url, job.order.reader) = (url(servers.postgres.port, name).replace("//app:", &format!("//{name}:")), None);
    Ok(job)
}

async fn answers(servers: &Servers, job: &Job) -> Result<Vec<String>> {
    let mut all = Vec::new();
    for query in QUERIES.lines().chain(MORE_QUERIES.lines()) {
        all.push(servers.postgres.sql_at(&job.url, query).await?);
    }
    Ok(all)
}

async fn source(servers: &Servers, name: &str) -> Result<Job> {
    let job = own(servers, name, name).await?;
    // In two sessions, so that the second has the time zone.
    for script in [SCHEMA, MORE] {
        servers.postgres.sql_at(&job.url, &script.replace("DATABASE app", &format!("DATABASE {name}"))).await?;
    }
    Ok(job)
}

pub(super) async fn settings_come_back_and_one_that_cannot_is_named(cluster: Arc<Cluster>) -> Result<()> {
    let servers = servers(&cluster).await?;
    let mut job = source(servers, "tuned").await?;
    let (before, stored) = (answers(servers, &job).await?, servers.postgres.sql_at(&job.url, STORED).await?);
    ensure!(
        (before[0].as_str(), before[10].as_str()) == ("1", "2026-02-01") && stored.lines().count() == 6,
        "{before:?}"
    );
    servers.postgres.sql("postgres", "ALTER DATABASE tuned SET app.jwt_secret = 'hush-hush'").await?;

    let report = job.back_up(NAME).await?;
    let warning = report.warning.clone().context("nothing is said of the setting")?;
    ensure!(report.unproved.is_none() && warning.contains("app.jwt_secret, which a superuser"), "{report:?}");
    let record = place(servers, "tuned")?.read(&format!("{NAME}.dump.age.json")).await?.bytes(1 << 20).await?;
    let plain = [String::from_utf8(record)?, std::fs::read_to_string(job.folder.join("work/note.json"))?, warning];
    ensure!(!plain.iter().any(|text| text.contains("hush") || text.contains(&hex::encode("hush"))), "{plain:?}");

    let copy = own(servers, "retuned", "tuned").await?;
    // The second is as after a lost report, and finds the database read-only.
    for _ in 0..2 {
        let restored = copy.restore().await?;
        ensure!(restored == report, "{restored:?}");
    }
    let (after, restored) = (answers(servers, &copy).await?, servers.postgres.sql_at(&copy.url, STORED).await?);
    ensure!(after == before && restored == stored, "{after:?} with\n{restored}\nwant {before:?} with\n{stored}");
    Ok(())
}

pub(super) async fn a_record_without_settings_gets_those_of_its_archive(cluster: Arc<Cluster>) -> Result<()> {
    let servers = servers(&cluster).await?;
    let mut job = source(servers, "early").await?;
    job.back_up(NAME).await?;
    let (place, file) = (place(servers, "early")?, format!("{NAME}.dump.age.json"));
    let mut record: Value = serde_json::from_slice(&place.read(&file).await?.bytes(1 << 20).await?)?;
    let about = record["about"].as_object_mut().context("no proof")?;
    about.retain(|field, _| ["format", "version", "tables", "rows", "counts"].contains(&field.as_str()));
    place.delete(&file).await?;
    place.put(&file, json!(record).to_string().as_bytes()).await?;

    let copy = own(servers, "later", "early").await?;
    let report = copy.restore().await?;
    ensure!(report.warning.as_ref().is_some_and(|warning| warning.contains("ALTER ROLE")), "{report:?}");
    ensure!(answers(servers, &copy).await? == answers(servers, &job).await?);
    let stored = servers.postgres.sql_at(&job.url, STORED).await?.replace("\nt|f|statement_timeout=30s", "");
    let restored = servers.postgres.sql_at(&copy.url, STORED).await?;
    ensure!(restored == stored, "{restored}\nwant\n{stored}");
    Ok(())
}

pub(super) async fn the_schema_of_a_role_is_found_by_a_role_of_another_name(cluster: Arc<Cluster>) -> Result<()> {
    let servers = servers(&cluster).await?;
    let mut job = own(servers, "seller", "seller").await?;
    let schema = "CREATE SCHEMA seller; CREATE TABLE wares AS SELECT 7 AS n; \
                  ALTER ROLE seller SET default_tablespace = pg_default";
    servers.postgres.sql_at(&job.url, schema).await?;
    job.back_up(NAME).await?;
    let mut copy = servers.job("buyer", "seller").await?;
    servers.postgres.sql("postgres", &format!("CREATE ROLE buyer LOGIN PASSWORD '{PASSWORD}'")).await?;
    servers.postgres.sql("postgres", "CREATE DATABASE buyer OWNER buyer TEMPLATE template0 ENCODING LATIN1").await?;
    (copy.url, copy.order.reader) = (copy.url.replace("//app:", "//buyer:"), None);
    let warning = copy.restore().await?.warning.unwrap_or_default();
    ensure!(warning.contains("default_tablespace") && warning.contains("encoding UTF8 (here LATIN1)"), "{warning}");
    ensure!(servers.postgres.sql_at(&copy.url, "TABLE wares").await? == "7");
    Ok(())
}
