//! Settings and transactions that a file brings along.

use std::time::Duration;

use anyhow::{Result, ensure};
use bko_testkit::ADDRESS;

use crate::migrations::runner::PASSWORD;
use crate::migrations::support::Database;

pub(crate) async fn a_setting_holds_for_its_file_and_no_longer(database: Database) -> Result<()> {
    let note = "INSERT INTO public.t SELECT current_setting('search_path') || ' ' || current_setting('work_mem')";
    let first = format!(
        "CREATE SCHEMA other; SET search_path = other; SELECT set_config('work_mem', '7MB', false);
         CREATE TABLE u (a int); CREATE INDEX CONCURRENTLY ON u (a); {note}; SELECT ${{LATER}}"
    );
    // It fails after the index, and goes on in another session.
    database
        .expect(&database.wanted(&[first.replace("${LATER}", "1 / 0")]), "ExecutionFailed", "line 2, statement 7")
        .await?;
    let temporary = "CREATE TEMP TABLE scratch AS SELECT 1; TABLE scratch";
    database.apply(&database.wanted(&[&first.replace("${LATER}", "1"), temporary, temporary, note])).await?;
    assert_eq!(database.sql("SELECT v FROM t").await?, "other 7MB\n\"$user\", public 4MB");
    ensure!(database.count("pg_indexes WHERE schemaname = 'other'").await? == 1);
    let (name, port) = (&database.target.database, database.target.addresses[0].1);
    let left = "SELECT name FROM pg_settings WHERE source = 'session' AND name ~ 'timeout|path|mem'";
    let dsn = format!("postgres://app:{PASSWORD}@{ADDRESS}:{port}/{name}");
    assert_eq!(database.servers.postgres.sql_at(&dsn, left).await?, "");
    Ok(())
}

pub(crate) async fn a_file_has_a_say_in_its_transaction(database: Database) -> Result<()> {
    let level = "INSERT INTO t SELECT current_setting('transaction_isolation')";
    let mut texts = vec![
        "CREATE TYPE size AS ENUM ('small'); CREATE TABLE p (a int) PARTITION BY LIST (a); CREATE INDEX i ON p (a);
         CREATE PROCEDURE fill() LANGUAGE plpgsql AS $$ BEGIN INSERT INTO t VALUES ('called'); COMMIT; END $$"
            .to_owned(),
        "-- Nothing is left of this one.".to_owned(),
        format!("SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; {level}"),
        format!("BEGIN ISOLATION LEVEL SERIALIZABLE; {level}; COMMIT; {level}"),
        "REINDEX TABLE p; DO $$ BEGIN INSERT INTO t VALUES ('batch'); COMMIT; END $$".to_owned(),
    ];
    for text in ["CALL fill()", "ALTER TYPE size ADD VALUE 'large'; INSERT INTO t SELECT 'large'::size"] {
        texts.push(text.to_owned());
        database.expect(&database.wanted(&texts), "ExecutionFailed", "`-- bko:no-transaction`").await?;
        texts.last_mut().unwrap().insert_str(0, "-- bko:no-transaction\n");
    }
    database.apply(&database.wanted(&texts)).await?;
    let rows = database.sql("SELECT string_agg(v, ', ') FROM t").await?;
    assert_eq!(rows, "repeatable read, serializable, read committed, batch, called, large");
    // An editor has ended each file with white space.
    texts.iter_mut().for_each(|text| *text += "\n\t\n");
    database.apply(&database.wanted(&texts)).await?;
    ensure!(database.count("t").await? == 6);
    texts.push("DO $$ BEGIN INSERT INTO t VALUES ('once'); COMMIT; INSERT INTO missing VALUES (1); END $$".to_owned());
    for _ in 0..2 {
        database.expect(&database.wanted(&texts), "OutcomeUnknown", "may be partly applied").await?;
    }
    ensure!(database.count("t").await? == 7);
    Ok(())
}

pub(crate) async fn a_dump_gives_its_schema_and_keeps_the_timeout(original: Database) -> Result<()> {
    original
        .sql(
            "SET ROLE app; DROP TABLE t; CREATE SCHEMA sales; CREATE TABLE sales.orders (id serial PRIMARY KEY, doc jsonb);
             CREATE FUNCTION twice(int) RETURNS int LANGUAGE sql AS $$ SELECT $1 * 2; $$; CREATE VIEW v AS TABLE sales.orders",
        )
        .await?;
    let schema = async |it: &Database| it.servers.postgres.schema(&it.target.database, &["*._bko_*"]).await;
    let (dump, mut copy) = (schema(&original).await?, Database::new(&original.servers, original.kind).await?);
    copy.sql("DROP TABLE t").await?;
    copy.scope.search_path = vec!["sales".to_owned()];
    let mut wanted = copy.wanted(&[&dump, "SET statement_timeout = 0; SELECT pg_sleep(900)"]);
    wanted[1].timeout = Duration::from_secs(1);
    copy.expect(&wanted, "ExecutionFailed", "statement timeout").await?;
    // The key of `\restrict` is random.
    let plain = |dump: &str| Vec::from_iter(dump.lines().filter(|line| !line.starts_with('\\')).map(str::to_owned));
    assert_eq!(plain(&schema(&copy).await?), plain(&dump));
    Ok(())
}

/// Before PostgreSQL 17 there is no such setting, and this shows that none is sent.
pub(crate) async fn a_transaction_timeout_ends_no_session(database: Database) -> Result<()> {
    let slow = "INSERT INTO t SELECT pg_sleep(1.5)::text";
    let mut texts = vec![slow.to_owned(), format!("-- bko:no-transaction\n{slow}")];
    let has_limit = database.count("pg_settings WHERE name = 'transaction_timeout'").await? == 1;
    if has_limit {
        let limit = format!("ALTER ROLE app IN DATABASE {} SET transaction_timeout = '1s'", database.target.database);
        database.sql(&limit).await?;
    }
    database.apply(&database.wanted(&texts)).await?;
    ensure!(database.count("t").await? == 2);
    if has_limit {
        texts.push(format!("SET LOCAL transaction_timeout = '100ms'; {slow}"));
        let report = database.pass(&database.wanted(&texts)).await?;
        ensure!(report.standings[2].as_ref().is_err_and(|it| it.message.contains("transaction_timeout")), "{report:?}");
        ensure!(report.retry_after > Some(Duration::from_secs(60)));
    }
    Ok(())
}
