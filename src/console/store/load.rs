//! A dump takes the place of all tables, in one transaction that commits only after the dump's last line.

use std::fmt::Display;
use std::pin::pin;

use bko_api_core::problem::{Problem, Reason};
use bytes::Bytes;
use futures::SinkExt as _;
use serde_json::Value;
use sha2::{Digest as _, Sha256};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, BufReader};
use tokio_postgres::Client;
use tokio_postgres::types::Type;

use crate::address::Settings;
use crate::dump::{self, END, FORMAT, Header, SETTINGS, Summary, ask, failure, run};
use crate::{Outcome, schema};

const LONGEST_LINE: u64 = 16 << 20;
/// The first line is parsed as JSON, which may take a hundred times its length.
const LONGEST_HEADER: usize = 1 << 20;

/// The name of the schema with the previous tables, until the transaction drops it.
pub(crate) const REPLACED: &str = "bko_console_replaced";

/// Empties the schema of all but its ledger, whatever a later release has made in it.
const EMPTY: &str = "
  ALTER SCHEMA bko_console RENAME TO bko_console_replaced; CREATE SCHEMA bko_console;
  ALTER TABLE bko_console_replaced._bko_migrations SET SCHEMA bko_console;
  ALTER TABLE bko_console_replaced._bko_lock SET SCHEMA bko_console";

/// The statements that drop the foreign keys, and those that add them again. So tables come in any order.
const FOREIGN_KEYS: &str = "
  SELECT json_build_array(
    coalesce(string_agg(format('ALTER TABLE %s DROP CONSTRAINT %I', conrelid::regclass, conname), ';'), ''),
    coalesce(string_agg(format('ALTER TABLE %s ADD CONSTRAINT %I %s', conrelid::regclass, conname,
      pg_get_constraintdef(oid)), ';'), ''))
  FROM pg_constraint WHERE connamespace = to_regnamespace(current_schema()::text) AND contype = 'f'";

const PRESENT: &str = "SELECT json_build_array((SELECT count(*) FROM people), (SELECT id FROM workspace))";

/// A dump cannot tell which sessions have been closed since. Codes would become sessions.
pub(crate) const SIGN_OUT: &str = "DELETE FROM sessions; DELETE FROM device_codes; DELETE FROM edge_codes";

/// For a dump of the database that it replaces. A revocation deletes its token, so one that is gone was revoked.
pub(crate) const KEEP_REVOCATIONS: &str = "
  DELETE FROM tokens WHERE hash NOT IN (SELECT hash FROM bko_console_replaced.tokens);
  UPDATE people SET disabled = true WHERE id IN (SELECT id FROM bko_console_replaced.people WHERE disabled)";

/// What came of a load.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Loaded {
    /// The database holds the dump, without its sessions and without the tokens that are known to be revoked.
    Replaced {
        /// What that is.
        summary: Summary,
        /// Tables of the dump that no migration makes. They are left out.
        foreign: Vec<String>,
    },
    /// The database has people, and was not changed.
    Kept {
        /// How many.
        people: u64,
        /// Whether it is the database that was dumped, at whatever time.
        is_same: bool,
    },
}

fn damaged(why: impl Display) -> Problem {
    Problem::new(Reason::Invalid, format!("the dump cannot be loaded, and nothing was changed: {why}"))
}

/// The lines of a dump, and the hash of those that were read.
pub(crate) struct Lines<R> {
    from: BufReader<R>,
    hash: Sha256,
}

impl<R: AsyncRead + Unpin> Lines<R> {
    pub(crate) fn new(from: R) -> Self {
        Self { from: BufReader::new(from), hash: Sha256::new() }
    }

    pub(crate) async fn next(&mut self) -> Outcome<Vec<u8>> {
        let mut line = Vec::new();
        (&mut self.from).take(LONGEST_LINE).read_until(b'\n', &mut line).await.map_err(damaged)?;
        self.hash.update(&line);
        if line.ends_with(b"\n") {
            Ok(line)
        } else {
            Err(damaged("the file is truncated, or has a line longer than 16 MiB"))
        }
    }

    pub(crate) async fn row(&mut self) -> Outcome<Option<Vec<u8>>> {
        Ok(Some(self.next().await?).filter(|line| line != END))
    }

    pub(crate) async fn finish(mut self) -> Outcome<()> {
        let wanted = format!("{}\n", hex::encode(self.hash.clone().finalize()));
        let is_whole =
            self.next().await? == wanted.as_bytes() && self.from.fill_buf().await.map_err(damaged)?.is_empty();
        if is_whole { Ok(()) } else { Err(damaged("the file does not match its checksum")) }
    }
}

pub(crate) fn header(line: &[u8], known: usize) -> Outcome<Header> {
    let later = |what: String| damaged(what).hint("use the release that created the dump, or a later one");
    let foreign = || damaged("the file is not a dump of the console's database");
    if line.len() > LONGEST_HEADER {
        return Err(foreign());
    }
    let first: Value = bko_base::json::from_slice(line).map_err(|_| foreign())?;
    if let Some(format) = first["format"].as_u64().filter(|format| *format > FORMAT.into()) {
        return Err(later(format!("the dump has format {format}, but this release supports only format {FORMAT}")));
    }
    let header: Header = bko_base::json::from_value(&first).map_err(|_| foreign())?;
    match header.summary.version {
        0 => Err(foreign()),
        found if found > known => {
            Err(later(format!("the dump has version {found}, but this release supports only up to version {known}")))
        }
        _ => Ok(header),
    }
}

pub(crate) async fn read(
    settings: &Settings,
    files: &[schema::File],
    from: impl AsyncRead + Unpin,
    replace: bool,
) -> Outcome<Loaded> {
    let mut lines = Lines::new(from);
    let header = header(&lines.next().await?, files.len())?;
    let (files, client) = (&files[..header.summary.version], settings.client().await?);
    if dump::version(&client).await? == 0 {
        // That makes the ledger.
        schema::migrate(&mut *settings.engine().await?, files).await?;
    }
    let tables = dump::names(&dump::tables(&client).await?);
    run(&client, &format!("BEGIN; {SETTINGS}; LOCK TABLE _bko_lock, {tables}")).await?;
    let (people, workspace): (u64, Option<String>) = ask(&client, PRESENT).await?;
    let is_same = workspace.as_ref() == Some(&header.summary.workspace);
    if people > 0 && !replace {
        return Ok(Loaded::Kept { people, is_same });
    }
    make_tables(&client, files).await?;
    let foreign = fill(&client, &header, &mut lines).await?;
    lines.finish().await?;
    run(&client, SIGN_OUT).await?;
    if is_same {
        run(&client, KEEP_REVOCATIONS).await?;
    }
    run(&client, "DROP SCHEMA bko_console_replaced CASCADE; COMMIT").await?;
    Ok(Loaded::Replaced { summary: header.summary, foreign })
}

pub(crate) async fn make_tables(client: &Client, files: &[schema::File]) -> Outcome<()> {
    let (found, wanted) = (dump::version(client).await?, files.len());
    if found < wanted {
        let why = format!("the dump has version {wanted}, but the database has version {found}");
        return Err(damaged(why).hint("upgrade the installation first, with `bko-install cluster init`"));
    }
    run(client, &format!("{EMPTY}; DELETE FROM _bko_migrations WHERE \"order\" > {wanted}")).await?;
    for (_, sql) in files {
        run(client, sql).await?;
    }
    Ok(())
}

/// Returns the tables that it has passed over. Only names that the database itself gives become part of a statement.
pub(crate) async fn fill(
    client: &Client,
    header: &Header,
    lines: &mut Lines<impl AsyncRead + Unpin>,
) -> Outcome<Vec<String>> {
    let (tables, mut foreign) = (dump::tables(client).await?, Vec::new());
    if let Some((table, _)) = tables.iter().find(|(table, columns)| header.tables.get(*table) != Some(columns)) {
        return Err(damaged(format!("the dump's table {table} does not have the expected columns")));
    }
    let add_foreign_keys = drop_foreign_keys(client).await?;
    run(client, &format!("TRUNCATE {}", dump::names(&tables))).await?;
    for table in header.tables.keys() {
        let Some(columns) = tables.get(table) else {
            while lines.row().await?.is_some() {}
            foreign.push(table.clone());
            continue;
        };
        let copy = format!("COPY {table} ({}) FROM STDIN", columns.join(", "));
        let mut sink = pin!(client.copy_in::<_, Bytes>(&copy).await.map_err(failure)?);
        while let Some(row) = lines.row().await? {
            sink.feed(row.into()).await.map_err(failure)?;
        }
        sink.finish().await.map_err(|error| match error.code() {
            Some(code) => damaged(format!("a row of the dump's table {table} was rejected (SQLSTATE {})", code.code())),
            None => failure(error),
        })?;
    }
    for (name, value) in &header.sequences {
        let set = "SELECT setval(oid, $2) FROM pg_class
          WHERE relnamespace = 'bko_console'::regnamespace AND relkind = 'S' AND quote_ident(relname) = $1";
        client.query_typed(set, &[(name, Type::TEXT), (value, Type::INT8)]).await.map_err(failure)?;
    }
    run(client, &add_foreign_keys).await?;
    Ok(foreign)
}

/// Drops the foreign keys of the current schema, and returns the statements that add them again.
pub(crate) async fn drop_foreign_keys(client: &Client) -> Outcome<String> {
    let [drop, add]: [String; 2] = ask(client, FOREIGN_KEYS).await?;
    run(client, &drop).await?;
    Ok(add)
}

/// Gives each sequence of the current schema the value that it has in the schema `from`.
pub(crate) async fn copy_sequences(client: &Client, from: &str) -> Outcome<()> {
    let set = "SELECT setval(to_regclass(quote_ident(sequencename)), last_value) FROM pg_sequences";
    run(client, &format!("{set} WHERE schemaname = '{from}'")).await
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_dump_of_a_later_release_is_refused_by_its_first_line() {
        let first = |format: u32, version: u32| {
            let line = json!({
                "format": format, "version": version, "takenAt": "2026-01-01T00:00:00+00:00", "workspace": "w",
                "people": 1, "auditEntries": 0, "auditHash": "", "tables": {}, "sequences": {},
            });
            header(line.to_string().as_bytes(), 2).map(|read| read.summary.version).map_err(|problem| problem.error)
        };
        assert_eq!([first(1, 1), first(1, 2)], [Ok(1), Ok(2)]);
        assert!(first(2, 1).unwrap_err().contains("format 2"));
        assert!(first(1, 3).unwrap_err().contains("version 3"));
        assert!(first(1, 0).unwrap_err().contains("not a dump"));
        assert!(header(b"-- PostgreSQL database dump\n", 1).is_err());
    }
}
