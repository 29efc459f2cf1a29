//! The builds on the disk. Each counts once in the sums, however often it is told.

use std::collections::BTreeMap;

use bko_farm_history_core::answer::BuildRow;
use bko_farm_history_core::mirror::Project;
use bko_farm_history_core::report::Status;
use rusqlite::{Connection, Row, params};

use super::entry::Entry;
use super::error::Result;
use super::sql::{self, UNKNOWN};
use super::sums::{Additions, Sums};
use super::{projects, routes};

/// Of one project. A further build is only kept once it has ended.
const MOST_RUNNING: i64 = 256;
/// What [`row`] reads of `builds` and `details`.
pub(super) const ROW: &str = "listed, started, repo, name";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Standing {
    Unknown,
    Running,
    /// Its daemon has gone, and may yet tell how it ended.
    PresumedLost,
    /// It has ended, and may have been dropped since.
    Final,
}

pub(super) fn standing(db: &Connection, id: &str) -> Result<Standing> {
    let known = "SELECT is_final, status = 'running' FROM builds WHERE id = ?1
        UNION ALL SELECT 1, 0 FROM dropped WHERE id = ?1";
    Ok(match sql::first(db, known, [id], |row| Ok((row.get(0)?, row.get(1)?)))? {
        None => Standing::Unknown,
        Some((true, _)) => Standing::Final,
        Some((false, true)) => Standing::Running,
        Some((false, false)) => Standing::PresumedLost,
    })
}

/// Whether viewers find a running build, also by its routes, without a further write.
pub(super) fn is_listed(db: &Connection, entry: &Entry) -> Result<bool> {
    Ok(standing(db, &entry.row.id)? == Standing::Running && routes::of_build(db, &entry.row.id)? == entry.routes)
}

pub(super) fn running(db: &Connection) -> Result<Vec<(String, String)>> {
    let running =
        "SELECT key, reference FROM builds JOIN details USING (seq) WHERE status = 'running' ORDER BY started";
    sql::all(db, running, [], |row| Ok((row.get(0)?, row.get(1)?)))
}

pub(super) fn row(row: &Row<'_>) -> Result<BuildRow> {
    Ok(BuildRow { started: sql::time(row.get(1)?), repo: row.get(2)?, name: row.get(3)?, ..sql::json(row, 0)? })
}

pub(super) fn get(db: &Connection, id: &str) -> Result<Option<BuildRow>> {
    sql::first(db, &format!("SELECT {ROW} FROM builds JOIN details USING (seq) WHERE id = ?"), [id], row)
}

/// Adds builds, or replaces those that are not final.
pub(super) fn write(db: &Connection, entries: &[&Entry], now: i64) -> Result<()> {
    let (mut additions, mut touched) = (Additions::default(), BTreeMap::new());
    for entry in entries {
        let (id, key) = (&entry.row.id, entry.row.key.as_str());
        let before = match standing(db, id)? {
            Standing::Final => continue,
            Standing::Unknown if entry.row.status == Status::Running && is_crowded(db, key)? => continue,
            Standing::Unknown => None,
            Standing::Running | Standing::PresumedLost => get(db, id)?,
        };
        // The first time holds. One that was moved back to now would otherwise move with each report.
        let started = before.as_ref().unwrap_or(&entry.row).started.as_millisecond();
        if let Some(before) = &before {
            sql::run(db, "DELETE FROM builds WHERE id = ?", [id])?;
            if before.status != Status::Running {
                additions.add(key, started, Sums::of(before, None).negated());
            }
        }
        if entry.row.status != Status::Running {
            additions.add(key, started, entry.sums);
        }
        if !touched.contains_key(key) {
            let (repo, name) = before.map(|row| (row.repo, row.name)).unwrap_or_default();
            let gone = Project { key: key.to_owned(), repo, name, ..Project::default() };
            touched.insert(key, projects::get(db, key)?.unwrap_or(gone));
        }
        insert(db, entry, &touched[key], started)?;
    }
    additions.write(db)?;
    touched.keys().try_for_each(|key| projects::roll_up(db, key, now))
}

fn is_crowded(db: &Connection, key: &str) -> Result<bool> {
    let running = sql::value(db, "SELECT count(*) FROM builds WHERE status = 'running' AND key = ?", [key])?;
    Ok(running >= Some(MOST_RUNNING))
}

fn insert(db: &Connection, entry: &Entry, project: &Project, started: i64) -> Result<()> {
    let it = &entry.row;
    let caller = it.by.as_ref().map(|by| format!("{} {}", by.provider, by.subject));
    let deployer = it.deploy.as_ref().and_then(|deploy| deploy.by.clone());
    let who = Vec::from_iter(caller.into_iter().chain(deployer)).join(" ").to_lowercase();
    let app = it.deploy.as_ref().map_or("", |deploy| deploy.app.as_str());
    let texts = [&it.branch, &it.target, &it.commit, &it.error].map(|text| text.as_deref().unwrap_or_default());
    let words = format!("{} {app} {who} {}", projects::words(project), texts.join(" ").to_lowercase());
    let [duration, hit, saved] = [it.duration_ms, it.hit_percent, it.saved_ms].map(|figure| figure.unwrap_or(UNKNOWN));
    let (status, commit) = (it.status.as_str(), it.commit.as_deref().unwrap_or_default().to_lowercase());
    let values = params![it.id, it.key, status, entry.is_final, started, duration, hit, saved, commit, who, words];
    sql::run(db, "INSERT INTO builds VALUES (NULL, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)", values)?;
    let seq = db.last_insert_rowid();
    let details = params![seq, entry.reference, project.repo, project.name, entry.listed, entry.summary];
    sql::run(db, "INSERT INTO details VALUES (?, ?, ?, ?, ?, ?)", details)?;
    sql::run(db, "INSERT INTO steps VALUES (?, ?)", (seq, &entry.steps))?;
    entry.routes.iter().try_for_each(|route| sql::run(db, "INSERT INTO origins VALUES (?, ?)", (seq, route)).map(drop))
}
