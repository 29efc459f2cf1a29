//! The program that runs a rehearsal's scratch server and watches a release command, with real PostgreSQL.

mod server;
mod verdicts;

use std::sync::Arc;

use anyhow::{Context as _, Result, ensure};
use bko_apps_core::api::{DatabaseFindings, TableFindings};
use bko_apps_data_core::rehearsal_agent::{NOT_ISOLATED, Serve, Stage};
use bko_testkit::{Cluster, Test, eventually, in_time, test};
use rustix::process::Signal;
use serde_json::{Value, json};

use self::server::Scratch;
use crate::apps::scratch;

/// Of a lock that is held for a second, the watcher sees so many milliseconds even on a busy machine.
const SEEN: i64 = 300;

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        test!(scratch::every_lock_and_loss_is_found_and_no_row_is_told),
        test!(scratch::so_it_is_with_postgresql_18).variant(),
        test!(scratch::harmless_migrations_block_nothing_for_long_and_lose_nothing).variant(),
        test!(scratch::a_migration_that_hangs_is_ended_and_told).variant(),
        test!(scratch::no_command_runs_unwatched_or_unproved).variant(),
        test!(scratch::early_pods_wait_for_the_restore_and_the_comparison).variant(),
        test!(scratch::verdicts::erased_values_are_held_and_a_backfill_passes),
        test!(scratch::verdicts::five_harmful_migrations_are_held_each_alone).variant(),
        test!(scratch::verdicts::five_harmless_migrations_pass_each_alone).variant(),
        test!(scratch::verdicts::other_losses_are_held).variant(),
        test!(scratch::verdicts::other_harmless_changes_pass).variant(),
        test!(scratch::verdicts::values_are_compared_with_postgresql_18).variant(),
        test!(scratch::verdicts::a_large_table_is_sampled_and_the_report_says_so).variant(),
    ]
}

async fn shop(cluster: &Cluster, version: u32) -> Result<Scratch> {
    let settings = [("shared_buffers", "16MB"), ("shared_preload_libraries", "pg_stat_statements")];
    let settings = settings.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
    let order = Serve { settings, extensions: vec!["pg_stat_statements".into()], ..Serve::default() };
    let copy = Scratch::start(cluster.tools(), version, order).await?;
    copy.sql(&[include_str!("scratch/shop.sql")]).await?;
    Ok(copy)
}

fn table<'a>(findings: &'a DatabaseFindings, name: &str) -> Result<&'a TableFindings> {
    findings.tables.iter().find(|table| table.name == name).with_context(|| format!("no {name} in {findings:#?}"))
}

/// All but the times, by name. A table of which only a lock is told is left out, since a short one is seen by chance.
fn changes(findings: &DatabaseFindings) -> Value {
    let change = |table: &TableFindings| {
        let timeless = TableFindings { reads_blocked_millis: 0, writes_blocked_millis: 0, ..table.clone() };
        let timeless = TableFindings { rows_locked: 0, rows_locked_millis: 0, ..timeless };
        let mut change = json!(timeless);
        change.as_object_mut().unwrap().remove("name");
        let same = json!({"rowsBefore": table.rows_before, "rowsAfter": table.rows_before});
        (change != same && change != json!({})).then(|| (table.name.clone(), change))
    };
    Value::Object(findings.tables.iter().filter_map(change).collect())
}

async fn every_lock_and_loss_is_found_and_no_row_is_told(cluster: Arc<Cluster>) -> Result<()> {
    a_bad_migration(shop(&cluster, 15).await?).await
}

async fn so_it_is_with_postgresql_18(cluster: Arc<Cluster>) -> Result<()> {
    a_bad_migration(shop(&cluster, 18).await?).await?;
    harmless_migrations(shop(&cluster, 18).await?).await
}

async fn a_bad_migration(mut copy: Scratch) -> Result<()> {
    let sidecar = copy.begin().await?;
    let like_the_real_one = ["SHOW fsync", "SHOW wal_level", "SHOW shared_buffers"];
    assert_eq!(copy.sql(&like_the_real_one).await?, "on\nreplica\n16MB");
    assert_eq!(copy.sql(&["SELECT count(*) FROM pg_stats WHERE tablename = 'orders'"]).await?, "3");
    copy.sql(&[
        "ALTER TABLE users DROP phone, DROP fax; ALTER TABLE users RENAME nick TO handle",
        "DELETE FROM visits",
        "DROP TABLE legacy, unused; TRUNCATE guarded",
        "ALTER TABLE \"<b>%s\n;--\" DROP \"ü'%I\"; ALTER TABLE \"<b>%s\n;--\" RENAME TO plain",
        "DROP TABLE events_1",
        "ALTER TABLE orders ALTER cents TYPE bigint; CREATE INDEX ON events_2 (what); REINDEX INDEX tags_tag; \
         REFRESH MATERIALIZED VIEW totals; SELECT pg_sleep(1)",
    ])
    .await?;
    for statement in [
        "ALTER TABLE orders ALTER note TYPE int USING note::int",
        "DO $$ BEGIN RAISE E'\"%\"\\n00000||FATAL:  %', (SELECT min(mail) FROM users), 'canary'; END $$",
        "CREATE UNIQUE INDEX ON users (mail)",
    ] {
        let said = copy.sql(&[statement]).await.err().context("it has succeeded")?.to_string();
        ensure!(said.contains("canary"), "the server has quoted no row: {said}");
    }
    let findings = copy.end(sidecar, Signal::TERM).await?;
    let columns = json!([
        {"name": "phone", "values": 70}, {"name": "nick", "renamedTo": "handle", "values": 1000}, {"name": "fax", "values": 0},
    ]);
    let widened = json!([{"name": "cents", "values": 2000, "kept": true, "oldType": "integer", "newType": "bigint"}]);
    let odd = json!({
        "renamedTo": "Odd \"one\".plain", "rowsBefore": 1, "rowsAfter": 1, "columns": [{"name": "ü'%I", "values": 1}],
    });
    let wanted = json!({
        "users": {"rowsBefore": 1000, "rowsAfter": 1000, "columns": columns},
        "orders": {"rowsBefore": 2000, "rowsAfter": 2000, "rewritten": true, "columns": widened},
        "visits": {"rowsBefore": 300, "rowsAfter": 0},
        "guarded": {"rowsBefore": 6, "rowsAfter": 0},
        "events": {"rowsBefore": 50, "rowsAfter": 30},
        "legacy": {"rowsBefore": 4},
        "unused": {"rowsBefore": 0},
        "Odd \"one\".<b>%s\n;--": odd,
    });
    assert_eq!(changes(&findings), wanted);
    for name in ["orders", "tags", "totals", "events"] {
        let TableFindings { reads_blocked_millis: reads, writes_blocked_millis: writes, .. } = table(&findings, name)?;
        ensure!(*writes >= SEEN && (name == "events" || *reads >= SEEN), "{name}: {findings:#?}");
    }
    let errors =
        Vec::from_iter(findings.errors.iter().map(|error| format!("{} {}", error.code, error.names.join(" "))));
    assert_eq!(errors, ["22P02 ", "P0001 ", "23505 mail"]);
    ensure!(findings.millis >= SEEN && findings.bytes > 1 << 20, "{findings:#?}");
    // The releases that follow find the migrated copy.
    assert_eq!(copy.sql(&["SELECT count(handle) FROM users"]).await?, "1000");
    assert_eq!(copy.stop().await?, "");
    Ok(())
}

async fn harmless_migrations_block_nothing_for_long_and_lose_nothing(cluster: Arc<Cluster>) -> Result<()> {
    harmless_migrations(shop(&cluster, 15).await?).await
}

async fn harmless_migrations(mut copy: Scratch) -> Result<()> {
    let slow = "CREATE FUNCTION public.slow(text) RETURNS text IMMUTABLE LANGUAGE plpgsql \
                AS 'BEGIN PERFORM pg_sleep(1); RETURN $1; END'";
    // As the restore does for the roles of policies.
    copy.sql(&[slow, r#"SELECT bko_make_roles('["app", "a reader"]')"#]).await?;
    assert_eq!(copy.sql(&["SELECT rolcanlogin FROM pg_roles WHERE rolname = 'a reader'"]).await?, "f");
    let sidecar = copy.begin().await?;
    copy.sql(&[
        "ALTER TABLE users ADD born date, ADD level int NOT NULL DEFAULT 1",
        "CREATE TABLE public.fresh AS SELECT 1 AS n; LOCK fresh; SELECT pg_sleep(1)",
        "CREATE INDEX CONCURRENTLY ON tags (public.slow(tag))",
        "ALTER TABLE orders ADD CONSTRAINT paid CHECK (cents > 0) NOT VALID",
        "ALTER TABLE orders VALIDATE CONSTRAINT paid",
        "GRANT SELECT ON orders TO \"a reader\"",
        "UPDATE events SET year = 2; INSERT INTO visits VALUES ('canary')",
    ])
    .await?;
    let findings = copy.end(sidecar, Signal::TERM).await?;
    let year = json!({"name": "year", "values": 50, "kept": true, "changed": 20});
    let wanted = json!({
        "fresh": {"rowsAfter": 1},
        "visits": {"rowsBefore": 300, "rowsAfter": 301},
        "events": {"rowsBefore": 50, "rowsAfter": 50, "columns": [year]},
    });
    assert_eq!(changes(&findings), wanted);
    ensure!(
        table(&findings, "fresh")?.writes_blocked_millis == 0 && table(&findings, "tags").is_err(),
        "{findings:#?}"
    );
    ensure!(findings.errors.is_empty() && findings.millis >= SEEN, "{findings:#?}");
    Ok(())
}

async fn a_migration_that_hangs_is_ended_and_told(cluster: Arc<Cluster>) -> Result<()> {
    let mut copy = shop(&cluster, 15).await?;
    let sidecar = copy.begin().await?;
    let mut command = copy.client("psql");
    let mut client =
        command.args(["-Xqc", "DELETE FROM users; CREATE INDEX ON orders (id); SELECT pg_sleep(3600)"]).spawn()?;
    eventually("it has slept for a second", async || {
        let sleeps = "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
        ensure!(copy.sql(&[sleeps]).await? == "1", "not yet");
        copy.sql(&["SELECT pg_sleep(1)"]).await
    })
    .await?;
    client.kill().await?;
    let findings = copy.end(sidecar, Signal::TERM).await?;
    let orders = table(&findings, "orders")?;
    ensure!(orders.writes_blocked_millis >= SEEN && orders.reads_blocked_millis == 0, "{findings:#?}");
    assert_eq!(
        (findings.unfinished.as_deref(), changes(&findings)),
        (Some("a statement was still running"), json!({}))
    );
    assert_eq!(copy.sql(&["BEGIN; LOCK orders NOWAIT; SELECT count(*) FROM users"]).await?, "1000");
    Ok(())
}

async fn no_command_runs_unwatched_or_unproved(cluster: Arc<Cluster>) -> Result<()> {
    let order = Serve { extensions: vec!["absent".into()], ..Serve::default() };
    let said = Scratch::start(cluster.tools(), 15, order).await.err().context("it has started")?.to_string();
    ensure!(said.starts_with("the temporary server cannot create the extension absent"), "{said}");
    let order = Serve { settings: vec![("absent".into(), "1".into())], ..Serve::default() };
    let said = Scratch::start(cluster.tools(), 15, order).await.err().context("it has started")?.to_string();
    assert_eq!(said, "the temporary server exited: unrecognized configuration parameter \"absent\"");

    let mut copy = shop(&cluster, 15).await?;
    let said = copy.prove(copy.address(2)?).await.err().context("it has passed")?.to_string();
    assert_eq!(said, format!("{NOT_ISOLATED}: it reaches the witness"));
    let sidecar = copy.begin().await?;
    copy.sql(&["DELETE FROM legacy"]).await?;
    assert_eq!(changes(&copy.end(sidecar, Signal::KILL).await?), json!({"legacy": {"rowsBefore": 4, "rowsAfter": 0}}));
    let said = copy.sql(&["DELETE FROM users"]).await.err().context("it has succeeded")?.to_string();
    ensure!(said.contains("not permitted to log in"), "{said}");
    Ok(())
}

async fn early_pods_wait_for_the_restore_and_the_comparison(cluster: Arc<Cluster>) -> Result<()> {
    let mut copy = Scratch::start(cluster.tools(), 15, Serve::default()).await?;
    let sidecar = copy.hold(true)?;
    let (mut command, mut instance) = (copy.prove_at_gate(Stage::Surveyed)?, copy.prove_at_gate(Stage::Compared)?);
    // A restore has several sessions, and the end of one is not its end.
    copy.sql(&["CREATE TABLE late (n int); SELECT pg_sleep(1)"]).await?;
    copy.sql(&["SELECT pg_sleep(1); INSERT INTO late SELECT generate_series(1, 7)"]).await?;
    assert_eq!(copy.sql(&["SHOW fsync"]).await?, "off");
    ensure!(command.try_wait()?.is_none(), "the command has not waited for the restore");

    copy.sql(&[r#"SELECT bko_make_roles('["bko_restored"]')"#]).await?;
    ensure!(in_time("the command's gate opens", command.wait()).await??.success(), "its proof has failed");
    assert_eq!(copy.sql(&["SHOW fsync"]).await?, "on");
    copy.sql(&["DELETE FROM late; SELECT pg_sleep(1)"]).await?;
    ensure!(instance.try_wait()?.is_none(), "the instance has not waited for the comparison");

    assert_eq!(changes(&copy.end(sidecar, Signal::TERM).await?), json!({"late": {"rowsBefore": 7, "rowsAfter": 0}}));
    ensure!(in_time("the instance's gate opens", instance.wait()).await??.success(), "its proof has failed");
    Ok(())
}
