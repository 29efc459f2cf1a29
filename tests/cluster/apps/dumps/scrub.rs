//! The copy for a preview: fetched, scrubbed, dumped again and restored.

use std::sync::Arc;

use anyhow::{Result, ensure};
use bko_apps_data_core::dump::job::{KEY, SCRUB, SOURCE, Scrub};
use bko_testkit::Cluster;

use super::{NAME, fails, rows, servers};
use bko_testkit::apps::dump_job::{Job, Servers, sh};

/// `fails` lets no message have the word `hush`.
const PEOPLE: &str = "CREATE SCHEMA crm; ALTER DATABASE people SET search_path = crm, public;
    CREATE TABLE crm.users (id int PRIMARY KEY, mail text UNIQUE DEFERRABLE INITIALLY DEFERRED);
    INSERT INTO crm.users SELECT n, 'hush' || n FROM generate_series(1, 50) n;
    CREATE TABLE crm.cards AS SELECT 'hush' AS number;
    CREATE MATERIALIZED VIEW crm.mails AS SELECT mail FROM crm.users;
    ALTER TABLE crm.users ENABLE ROW LEVEL SECURITY; CREATE POLICY own ON crm.users TO app USING (id = 1)";
const GOOD: &str =
    "-- It's 100% of $$ and :name.\nUPDATE users SET mail = 'user' || id || '@example.org';\nDROP TABLE cards";

/// As the pod has it: the source's key is another than the preview's.
async fn job(servers: &Servers, sql: &str, extensions: &[&str]) -> Result<Job> {
    let mut job = servers.job("pulled", "people").await?;
    std::fs::create_dir(job.folder.join(SOURCE))?;
    std::fs::write(job.folder.join(SOURCE).join(KEY), std::mem::replace(&mut job.key, "cd".repeat(32)))?;
    std::fs::write(job.folder.join(SCRUB), sql)?;
    job.order.scrub = Some(Scrub::new(extensions.iter().map(|name| (*name).to_owned()).collect(), sql));
    Ok(job)
}

pub(super) async fn a_preview_gets_only_what_the_scrub_leaves(cluster: Arc<Cluster>) -> Result<()> {
    let (servers, needed) = (servers(&cluster).await?, ["pg_buffercache"]);
    let postgres = &servers.postgres;
    for (name, statements) in [("people", PEOPLE), ("pulled", "SELECT")] {
        servers.database(name, statements).await?;
        postgres.sql(name, "CREATE EXTENSION pg_buffercache SCHEMA public").await?;
    }
    let before = rows(servers, "people").await?;
    ensure!(servers.job("people", "people").await?.back_up(NAME).await?.unproved.is_none());

    for (sql, words) in [
        ("UPDATE users SET emial = ''", "42703 (no such column) at \"emial\""),
        ("UPDATE users SET id = mail::int", "22P02"),
        ("SELECT mail::regclass FROM users", "42P01 (no such table);"),
        ("UPDATE users SET mail = (SELECT min(mail) FROM users)", "23505"),
        ("UPDATE users SET mail = NULL; ROLLBACK", "0A000"),
        ("\\echo scrubbed", "42601"),
    ] {
        let job = job(servers, sql, &needed).await?;
        fails(job.run(&["fetch", "scrub"]).await, &["scrub: ", words])?;
        fails(job.run(&["restore"]).await, &["dump step left no result"])?;
    }
    let mut lacking = job(servers, GOOD, &[]).await?;
    fails(lacking.run(&["fetch", "scrub"]).await, &["needs the extension \"pg_buffercache\""])?;
    lacking.order.scrub = None;
    fails(lacking.run(&["restore"]).await, &["key cannot decrypt"])?;

    let job = job(servers, GOOD, &needed).await?;
    job.run(&["fetch", "scrub", "restore"]).await?;
    let report = job.report()?;
    ensure!(report.name == NAME && report.proof.contents() == "1 table with 50 rows", "{report:?}");
    let found = postgres.sql("pulled", "SELECT count(*), min(mail) FROM mails").await?;
    ensure!(found == "50|user10@example.org", "{found}");
    ensure!(!rows(servers, "pulled").await?.contains("hush") && rows(servers, "people").await? == before);
    let left = sh(&format!("grep -rl hush {0}/work {0}/scratch || true", job.folder.display())).await?;
    ensure!(left.trim().is_empty(), "rows of the source are left in {left}");
    Ok(())
}
