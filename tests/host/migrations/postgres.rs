//! Transactions, indexes, lock queues and standbys.

use std::time::Duration;

use anyhow::{Result, bail, ensure};
use bko_testkit::ADDRESS;
use bko_testkit::postgres::Postgres;
use bko_testkit::tcp_proxy::Moment;

use crate::migrations::runner::PASSWORD;
use crate::migrations::support::{Database, inserts};

const HERE: &str = "pg_stat_activity WHERE datname = current_database()";

pub(crate) async fn an_invalid_index_is_named_and_resolved(database: Database) -> Result<()> {
    let text = "INSERT INTO t VALUES (1), (1); CREATE UNIQUE INDEX CONCURRENTLY IF NOT EXISTS One_V ON t (v);
                INSERT INTO t VALUES (2)";
    let mut wanted = database.wanted(&[text]);
    // The second time, the server reports success because the invalid index exists.
    for _ in 0..2 {
        database.expect(&wanted, "OutcomeUnknown", "DROP INDEX CONCURRENTLY one_v").await?;
        database.resolve(&mut wanted[0], false).await?;
    }
    database.sql("DROP INDEX one_v; DELETE FROM t").await?;
    database.apply(&wanted).await?;
    ensure!(database.sql("SELECT v FROM t").await? == "2");
    ensure!(database.count("_bko_migrations WHERE detail -> 'decision' ->> 'by' = 'ada'").await? == 2);
    Ok(())
}

pub(crate) async fn a_rolled_back_transaction_is_not_skipped(database: Database) -> Result<()> {
    let mut wanted = database.wanted(&["CREATE TABLE t (); VACUUM t; INSERT INTO t VALUES (1); CREATE TABLE t ()"]);
    // The first transaction has one statement, which a person may skip. The second has two.
    for statement in ["statement 1:", "statement 4:"] {
        database.expect(&wanted, "ExecutionFailed", statement).await?;
        database.resolve(&mut wanted[0], true).await?;
    }
    database.expect(&wanted, "ExecutionFailed", "statement 4:").await
}

/// Runs `body` while another session is in a long SELECT of `t`.
async fn behind_a_select(database: &Database, body: impl Future<Output = Result<()>>) -> Result<()> {
    let sleeper = format!("{HERE} AND wait_event = 'PgSleep'");
    tokio::select! {
        ended = database.sql("SELECT count(*), pg_sleep(900) FROM t") => bail!("{ended:?}"),
        ended = async { database.until_any(&sleeper).await?; body.await } => ended?,
    }
    database.sql(&format!("SELECT pg_terminate_backend(pid) FROM {sleeper}")).await.map(drop)
}

pub(crate) async fn a_waiting_alter_lets_others_read(mut database: Database) -> Result<()> {
    database.options.lock_timeout = Duration::from_secs(1);
    let wanted = database.wanted(&["ALTER TABLE t ADD COLUMN w int"]);
    let read = async {
        database.until_any(&format!("{HERE} AND wait_event = 'relation'")).await?;
        database.count("t").await.map(drop)
    };
    let both = async {
        tokio::select! {
            ended = database.apply(&wanted) => bail!("{ended:?}"),
            ended = read => ended?,
        }
        database.expect(&wanted, "TableBusy", "statement 1").await
    };
    behind_a_select(&database, both).await?;
    database.apply(&wanted).await
}

pub(crate) async fn an_index_build_outlives_its_client(database: Database) -> Result<()> {
    let texts = ["CREATE INDEX CONCURRENTLY IF NOT EXISTS made ON t (v)".to_owned()];
    let wanted = database.wanted(&texts);
    let gone = async {
        let (proxy, victim) = database.proxied().await?;
        let (_trap, waits) =
            (proxy.trap("made", 0, Moment::AfterSend), format!("{HERE} AND wait_event = 'virtualxid'"));
        tokio::select! {
            ended = victim.apply(&wanted) => bail!("{ended:?}"),
            ended = database.until_any(&waits) => ended,
        }
    };
    behind_a_select(&database, async {
        gone.await?;
        database.expect(&wanted, "StatementRunning", "instead of sending it again").await
    })
    .await?;
    database.apply(&wanted).await
}

pub(crate) async fn a_file_is_one_transaction_and_leaves_no_setting(database: Database) -> Result<()> {
    let mut wanted = database.wanted(&["INSERT INTO t VALUES (1); SELECT pg_sleep(900)"]);
    wanted[0].timeout = Duration::from_secs(2);
    database.expect(&wanted, "ExecutionFailed", "statement timeout").await?;
    let deferred = "CREATE TABLE u (a int UNIQUE INITIALLY DEFERRED); INSERT INTO u VALUES (1), (1)";
    database.expect(&database.wanted(&[deferred]), "ExecutionFailed", "at the commit").await?;
    database
        .apply(&database.wanted(&["SET LOCAL search_path = ''; SELECT pg_sleep(0.1)", "INSERT INTO t VALUES (2)"]))
        .await?;
    ensure!(database.sql("SELECT v FROM t").await? == "2");
    ensure!(
        database.count("_bko_migrations WHERE state = 'applied' AND (detail ->> 'duration_ms')::int >= 2100").await?
            > 0
    );
    let dsn =
        format!("postgres://app:{PASSWORD}@{ADDRESS}:{}/{}", database.target.addresses[0].1, database.target.database);
    let set = "SELECT name FROM pg_settings WHERE source = 'session' AND name ~ 'timeout|path|commit'";
    ensure!(database.servers.postgres.sql_at(&dsn, set).await?.is_empty());
    Ok(())
}

pub(crate) async fn a_standby_is_named_and_passed_over(primary: Database) -> Result<()> {
    let (standby, wanted) = (Postgres::start().await?, primary.wanted(&inserts(1)));
    standby.create("app", PASSWORD).await?;
    standby.sql("postgres", &format!("ALTER DATABASE app RENAME TO {}", primary.target.database)).await?;
    standby.crash(true).await?;
    let mut database = primary.at(standby.port);
    database.expect(&wanted, "Standby", &format!("{ADDRESS}:{}", standby.port)).await?;
    database.target.addresses.extend(primary.target.addresses);
    database.apply(&wanted).await
}
