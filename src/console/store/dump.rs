//! A dump, and how it is written.
//!
//! Its first line is a [`Header`] in JSON. Each table follows in the text format of `COPY`, and ends with a line `\.`.
//! The last line is the SHA-256 of all before it, in hex. It holds no SQL: the migrations make the tables again.

use std::collections::BTreeMap;
use std::pin::pin;

use bko_api_core::problem::{Problem, Reason};
use futures::TryStreamExt as _;
use jiff::Timestamp;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use tokio::io::{AsyncWrite, AsyncWriteExt as _, BufWriter};
use tokio_postgres::{Client, SimpleQueryMessage};

use crate::schema::NAME;
use crate::{Outcome, unavailable};

pub(crate) const FORMAT: u32 = 1;
/// No row is written so, since `COPY` doubles a backslash.
pub(crate) const END: &[u8] = b"\\.\n";

/// No setting of the role changes how a value is written, hides a row, or ends a long copy.
pub(crate) const SETTINGS: &str = "
  SET LOCAL search_path = bko_console; SET LOCAL timezone = 'UTC'; SET LOCAL datestyle = ISO;
  SET LOCAL intervalstyle = postgres; SET LOCAL extra_float_digits = 3; SET LOCAL row_security = off;
  SET LOCAL statement_timeout = 0; SET LOCAL lock_timeout = '30s';
  SET LOCAL idle_in_transaction_session_timeout = '10min'";

/// It ends with the condition on the schema.
const TABLES: &str = "
  SELECT coalesce(json_object_agg(quote_ident(relname), (
    SELECT coalesce(json_agg(quote_ident(attname) ORDER BY attnum), '[]') FROM pg_attribute
    WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped AND attgenerated = '')), '{}')
  FROM pg_class c WHERE relkind = 'r' AND relnamespace =";

const SEQUENCES: &str = "
  SELECT coalesce(json_object_agg(quote_ident(sequencename), last_value), '{}')
  FROM pg_sequences WHERE schemaname = 'bko_console' AND last_value IS NOT NULL";

const SUMMARY: &str = "
  SELECT json_build_object('version', (SELECT max(\"order\") FROM _bko_migrations WHERE state = 'applied'),
    'takenAt', now(), 'workspace', (SELECT id FROM workspace), 'people', (SELECT count(*) FROM people),
    'auditEntries', sequence, 'auditHash', hash)
  FROM audit_head";

/// What a dump holds.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Summary {
    /// Of its tables.
    pub version: usize,
    /// The moment that it shows.
    pub taken_at: Timestamp,
    /// The uuid that the database got when it was made.
    pub workspace: String,
    /// How many people it has.
    pub people: u64,
    /// The length of its audit trail.
    pub audit_entries: u64,
    /// The hash of the newest entry.
    pub audit_hash: String,
}

/// The columns that are stored, by table. All names are quoted.
pub(crate) type Tables = BTreeMap<String, Vec<String>>;

#[derive(Deserialize, Serialize)]
pub(crate) struct Header {
    pub(crate) format: u32,
    #[serde(flatten)]
    pub(crate) summary: Summary,
    /// The rows follow in this order.
    pub(crate) tables: Tables,
    pub(crate) sequences: BTreeMap<String, i64>,
}

/// The server's detail is left out: it quotes rows.
pub(crate) fn failure(error: tokio_postgres::Error) -> Problem {
    unavailable(error.as_db_error().map_or("has closed the connection".into(), |error| {
        format!("rejected a statement (SQLSTATE {}): {}", error.code().code(), error.message())
    }))
}

/// The one value of a query, which is JSON.
pub(crate) async fn ask<T: DeserializeOwned>(client: &Client, sql: &str) -> Outcome<T> {
    let read = |message: &SimpleQueryMessage| match message {
        SimpleQueryMessage::Row(row) => serde_json::from_str(row.get(0).unwrap_or("null")).ok(),
        _ => None,
    };
    let messages = client.simple_query(sql).await.map_err(failure)?;
    messages.iter().find_map(read).ok_or_else(|| unavailable("is missing a required row"))
}

pub(crate) async fn run(client: &Client, sql: &str) -> Outcome<()> {
    client.batch_execute(sql).await.map_err(failure)
}

/// The tables that a dump holds.
pub(crate) async fn tables(client: &Client) -> Outcome<Tables> {
    Ok(tables_in(client, NAME).await?.into_iter().filter(|(table, _)| !table.starts_with("_bko_")).collect())
}

/// All tables of a schema.
pub(crate) async fn tables_in(client: &Client, schema: &str) -> Outcome<Tables> {
    ask(client, &format!("{TABLES} to_regnamespace('{schema}')")).await
}

pub(crate) fn names(tables: &Tables) -> String {
    Vec::from_iter(tables.keys().map(String::as_str)).join(", ")
}

/// The number of the last migration that was applied, or 0.
pub(crate) async fn version(client: &Client) -> Outcome<usize> {
    if !ask::<bool>(client, &format!("SELECT to_json(to_regclass('{NAME}._bko_migrations') IS NOT NULL)")).await? {
        return Ok(0);
    }
    ask(client, &format!("SELECT coalesce(max(\"order\"), 0) FROM {NAME}._bko_migrations WHERE state = 'applied'"))
        .await
}

/// Begins the transaction whose snapshot is dumped. The locks come first: a table that a migration rewrites after the
/// snapshot would look empty.
async fn begin(client: &Client) -> Outcome<Header> {
    let locked = tables(client).await?;
    if locked.is_empty() {
        return Err(unavailable("has no tables yet")
            .hint("the console creates them when it starts; see `bko-install cluster check`"));
    }
    let lock = format!("LOCK TABLE {} IN ACCESS SHARE MODE", names(&locked));
    run(client, &format!("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY; {SETTINGS}; {lock}")).await?;
    if tables(client).await? != locked {
        return Err(unavailable("is being migrated").hint("try again"));
    }
    let (summary, sequences) = (ask(client, SUMMARY).await?, ask(client, SEQUENCES).await?);
    Ok(Header { format: FORMAT, summary, tables: locked, sequences })
}

pub(crate) async fn write(client: &Client, to: impl AsyncWrite + Unpin) -> Outcome<Summary> {
    let unwritten = |error| Problem::new(Reason::Failed, format!("the dump cannot be written: {error}"));
    let (header, mut to, mut hash) = (begin(client).await?, BufWriter::new(to), Sha256::new());
    let first = format!("{}\n", serde_json::json!(header));
    hash.update(&first);
    to.write_all(first.as_bytes()).await.map_err(unwritten)?;
    for (table, columns) in &header.tables {
        let copy = format!("COPY {table} ({}) TO STDOUT", columns.join(", "));
        let mut rows = pin!(client.copy_out(&copy).await.map_err(failure)?);
        while let Some(row) = rows.try_next().await.map_err(failure)? {
            hash.update(&row);
            to.write_all(&row).await.map_err(unwritten)?;
        }
        hash.update(END);
        to.write_all(END).await.map_err(unwritten)?;
    }
    run(client, "COMMIT").await?;
    to.write_all(format!("{}\n", hex::encode(hash.finalize())).as_bytes()).await.map_err(unwritten)?;
    to.shutdown().await.map_err(unwritten)?;
    Ok(header.summary)
}
