//! The logs that an administrator has erased. Their rows outlive their builds, since a spool or a backup may too.

use bko_farm_history_core::id;
use rusqlite::Connection;

use super::error::Result;
use super::sql;

/// It is no part of the format, so a release without it still opens the file.
pub(super) const TABLE: &str =
    "CREATE TABLE IF NOT EXISTS erased (id TEXT NOT NULL UNIQUE, key TEXT NOT NULL, reference TEXT NOT NULL)";

/// Drops a log. Lines of it that come later are only counted.
pub(super) fn add(db: &Connection, key: &str, reference: &str, now: i64) -> Result<()> {
    let id = id::of_build(key, reference);
    sql::run(db, "DELETE FROM chunks WHERE id = ?", [&id])?;
    let dropped = "INSERT INTO logs (id, begun, is_dropped) VALUES (?, ?, 1) ON CONFLICT DO UPDATE SET is_dropped = 1";
    sql::run(db, dropped, (&id, now))?;
    sql::run(db, "INSERT OR IGNORE INTO erased VALUES (?, ?, ?)", (&id, key, reference)).map(drop)
}

pub(super) fn has(db: &Connection, id: &str) -> Result<bool> {
    Ok(sql::value::<i64>(db, "SELECT 1 FROM erased WHERE id = ?", [id])?.is_some())
}

/// The key and the reference of each.
pub(super) fn all(db: &Connection) -> Result<Vec<(String, String)>> {
    sql::all(db, "SELECT key, reference FROM erased ORDER BY rowid", [], |row| Ok((row.get(0)?, row.get(1)?)))
}

/// The references of a project's newest. A spool holds no more builds.
pub(super) fn of_project(db: &Connection, key: &str) -> Result<Vec<String>> {
    sql::all(db, "SELECT reference FROM erased WHERE key = ? ORDER BY rowid DESC LIMIT 500", [key], |row| {
        Ok(row.get(0)?)
    })
}
