//! Copies of the store's file, for backups. All of this blocks.

use std::path::Path;

use bko_base::error::hinted;
use rusqlite::{Connection, OpenFlags};

use super::error::{Error, Result};
use super::file::{FILES, FORMAT};
use super::{erased, sql};

fn open(file: &Path) -> Result<Connection> {
    let db = Connection::open_with_flags(file, OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_NO_MUTEX)?;
    // A container may have no other folder to write to.
    db.execute_batch("PRAGMA temp_store = MEMORY")?;
    Ok(db)
}

/// Writes the store in `folder`, as it is at one moment, into an empty file. Its writer goes on meanwhile.
pub fn copy(folder: &Path, into: &Path) -> Result<()> {
    let target = into.to_str().ok_or_else(|| Error::invalid(format!("{into:?} is not UTF-8")))?;
    let copied = open(&folder.join(FILES[0]))?.execute("VACUUM INTO ?", [target]).map_err(Error::from);
    match copied {
        Err(Error::Full) => {
            let message = format!("there is not enough disk space for a copy in {:?}", into.parent().unwrap_or(into));
            Err(Error::Failed(hinted(message, "a backup needs as much free space there as the history uses").line()))
        }
        Ok(_) if sound(into)? == 0 => Err(Error::Failed(hinted("the database has no tables yet", "try again").line())),
        other => other.map(drop),
    }
}

/// Refuses a copy that is damaged, or that this release could not open.
pub fn check(file: &Path) -> Result<()> {
    match sound(file)? {
        1..=FORMAT => Ok(()),
        found if found > FORMAT => Err(Error::Newer { path: file.to_owned(), found }),
        _ => Err(Error::Corrupt("the file is not a build history database".into())),
    }
}

/// Erases logs in a copy, by the keys and the references of their builds. If that fails, the copy is of no use.
pub(super) fn erase(file: &Path, logs: &[(String, String)], now: i64) -> Result<()> {
    if logs.is_empty() {
        return Ok(());
    }
    let mut db =
        Connection::open_with_flags(file, OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX)?;
    // A journal would hold the logs, and could outlive the copy.
    db.execute_batch("PRAGMA temp_store = MEMORY; PRAGMA journal_mode = OFF; PRAGMA secure_delete = ON")?;
    let transaction = db.transaction()?;
    transaction.execute_batch(erased::TABLE)?;
    logs.iter().try_for_each(|(key, reference)| erased::add(&transaction, key, reference, now))?;
    Ok(transaction.commit()?)
}

/// The format of a file whose pages are in order.
fn sound(file: &Path) -> Result<i64> {
    let db = open(file)?;
    match sql::value::<String>(&db, "PRAGMA quick_check(1)", [])? {
        Some(verdict) if verdict == "ok" => Ok(sql::value(&db, "PRAGMA user_version", [])?.unwrap_or(0)),
        verdict => Err(Error::Corrupt(verdict.unwrap_or_default())),
    }
}
