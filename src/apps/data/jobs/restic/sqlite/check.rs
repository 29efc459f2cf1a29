//! Runs SQLite's integrity check on a database, also if it needs extensions that only the app has. IO: files.

use std::path::Path;

use anyhow::{bail, ensure};
use rusqlite::{Connection, Error, ffi};

use super::files;

/// Lets SQLite apply or roll back the journal of a copy, and checks the result. The copy is then a single file.
pub(super) fn recover(copy: &Path) -> anyhow::Result<()> {
    let connection = Connection::open(copy).map_err(describe)?;
    connection.execute_batch("PRAGMA synchronous = OFF").map_err(describe)?;
    // The checkpoint at the close would hide its failure, as on a full disk.
    connection.query_row("PRAGMA wal_checkpoint(TRUNCATE)", [], |_| Ok(())).map_err(describe)?;
    integrity(&connection)
}

/// Checks a database that nobody writes, where it lies.
pub(super) fn in_place(database: &Path) -> anyhow::Result<()> {
    let parameters = if files::wal_header(database)?.is_some() { "readonly_shm=1" } else { "immutable=1" };
    integrity(&files::connect_read_only(database, parameters).map_err(describe)?)
}

fn integrity(connection: &Connection) -> anyhow::Result<()> {
    // The pod has no folder for SQLite's temporary files. The cache has 32 MiB.
    connection.execute_batch("PRAGMA temp_store = MEMORY; PRAGMA cache_size = -32768").map_err(describe)?;
    if run(connection, "PRAGMA integrity_check(1)")? {
        return Ok(());
    }
    // Some table needs a collation, function or tokenizer of the app. Each gets the strictest check that can run.
    connection.execute_batch("PRAGMA ignore_check_constraints = ON").map_err(describe)?;
    for table in tables(connection).map_err(describe)? {
        let name = table.replace('\'', "''");
        if !run(connection, &format!("PRAGMA integrity_check('{name}')"))? {
            run(connection, &format!("PRAGMA quick_check('{name}')"))?;
        }
    }
    // This walks the pages of every table and index without comparing any keys.
    let pages = "SELECT iif(count(*) = count(DISTINCT pageno) AND total(pagetype = 'corrupted') = 0, \
                 'ok', 'a page is malformed or used twice') FROM dbstat('main')";
    ensure!(run(connection, pages)?, "its pages cannot be listed");
    Ok(())
}

/// The check of `sqlite_schema` also covers the list of free pages.
fn tables(connection: &Connection) -> rusqlite::Result<Vec<String>> {
    let sql = "SELECT name FROM sqlite_schema WHERE type = 'table' UNION ALL SELECT 'sqlite_schema'";
    connection.prepare(sql)?.query_map([], |row| row.get(0))?.collect()
}

/// Fails if the check finds a fault. Returns false if it cannot run, since the schema names something unknown.
fn run(connection: &Connection, check: &str) -> anyhow::Result<bool> {
    match connection.query_row(check, [], |row| row.get::<_, String>(0)) {
        Ok(verdict) if verdict == "ok" => Ok(true),
        Ok(fault) => bail!("{}", fault.trim_start_matches("*** in database main ***\n")),
        // Damage and failed reads have codes of their own.
        Err(Error::SqliteFailure(error, _) | Error::SqlInputError { error, .. }) if is_generic(&error) => Ok(false),
        Err(error) => Err(describe(error)),
    }
}

fn is_generic(error: &ffi::Error) -> bool {
    error.code == ffi::ErrorCode::Unknown
}

/// Leaves out the error's source, which repeats its message.
fn describe(error: Error) -> anyhow::Error {
    anyhow::anyhow!("{error}")
}
