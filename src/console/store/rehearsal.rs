//! Tries the pending migrations on a copy of the live rows.
//!
//! The copy is a schema in one transaction that is never committed. So nobody else sees it, a pooler may be in
//! between, and the server discards it if the client dies. The live tables are only read.

use std::collections::BTreeMap;

use bko_api_core::problem::{Problem, Reason};
use bko_sql_core::Migration;
use serde::Serialize;
use tokio_postgres::Client;

use crate::dump::{self, SETTINGS, ask, failure, run};
use crate::{Outcome, credentials, load, schema, unavailable};

/// The result of a rehearsal that has passed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Rehearsed {
    /// The version of the live database.
    pub version: usize,
    /// The pending migrations, such as `0005_receipts`.
    pub migrations: Vec<String>,
}

pub(crate) async fn rehearse(client: &Client, files: &[schema::File]) -> Outcome<Rehearsed> {
    let idle_timeout = "SET LOCAL idle_in_transaction_session_timeout = '1min'";
    run(client, &format!("BEGIN ISOLATION LEVEL REPEATABLE READ; {SETTINGS}; {idle_timeout}")).await?;
    let (version, all) = (dump::version(client).await?, schema::migrations(files));
    let Some((applied, pending)) = all.split_at_checked(version) else {
        let error = format!("has version {version}, but this release supports only up to version {}", all.len());
        return Err(unavailable(error).hint("use the executable of the installed release, or a later one"));
    };
    if !pending.is_empty() {
        let copy = format!("bko_rehearsal_{}", hex::encode(credentials::random::<4>()?));
        run(client, &format!("CREATE SCHEMA {copy}; SET LOCAL search_path = {copy}")).await?;
        for migration in applied {
            apply(client, &copy, migration).await?;
        }
        copy_rows(client, &copy).await?;
        for migration in pending {
            let before = count_rows(client, &copy).await?;
            apply(client, &copy, migration).await?;
            let after = count_rows(client, &copy).await?;
            if let Some((table, _)) = after.iter().find(|(table, count)| before.get(*table) > Some(*count)) {
                return Err(failed(migration, &format!("it deletes rows of the table {table}")));
            }
        }
    }
    run(client, "ROLLBACK").await?;
    Ok(Rehearsed { version, migrations: pending.iter().map(|it| format!("{:04}_{}", it.order, it.name)).collect() })
}

async fn copy_rows(client: &Client, copy: &str) -> Outcome<()> {
    let (live, tables) = (dump::tables_in(client, schema::NAME).await?, dump::tables_in(client, copy).await?);
    let add_foreign_keys = load::drop_foreign_keys(client).await?;
    for (table, columns) in tables.iter().filter(|(table, _)| live.contains_key(*table)) {
        let (columns, from) = (columns.join(", "), schema::NAME);
        run(client, &format!("TRUNCATE {table}; INSERT INTO {table} ({columns}) SELECT {columns} FROM {from}.{table}"))
            .await?;
    }
    load::copy_sequences(client, schema::NAME).await?;
    run(client, &add_foreign_keys).await
}

async fn count_rows(client: &Client, copy: &str) -> Outcome<BTreeMap<String, u64>> {
    let mut counts = BTreeMap::new();
    for table in dump::tables_in(client, copy).await?.into_keys() {
        let count = ask(client, &format!("SELECT count(*) FROM {table}")).await?;
        counts.insert(table, count);
    }
    Ok(counts)
}

async fn apply(client: &Client, copy: &str, migration: &Migration) -> Outcome<()> {
    let script = migration.script.as_ref().map_err(|problem| failed(migration, &problem.message))?;
    run(client, &format!("SET LOCAL statement_timeout = {}", migration.timeout.as_millis())).await?;
    // The statements of a script include no COMMIT, and after the replacement none of them names the live schema.
    let statements = script.statements.iter().map(|statement| statement.text.replace(schema::NAME, copy));
    for statement in statements.chain(["SET CONSTRAINTS ALL IMMEDIATE".to_owned()]) {
        let Err(error) = client.batch_execute(&statement).await else { continue };
        let Some(rejection) = error.as_db_error() else { return Err(failure(error)) };
        let (code, message) = (rejection.code().code(), rejection.message());
        // The message of a data exception may quote a stored value.
        let message = if code.starts_with("22") { message.split([':', '"']).next().unwrap_or("") } else { message };
        return Err(failed(migration, &format!("{} (SQLSTATE {code})", message.trim_end())));
    }
    Ok(())
}

fn failed(Migration { order, name, .. }: &Migration, why: &str) -> Problem {
    let error = format!("migration {order} ({name}) fails on a copy of the console's database: {why}");
    Problem::new(Reason::Failed, error).hint("the database was not changed; do not upgrade to this release")
}
