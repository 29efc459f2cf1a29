//! The list of builds. Its cursor holds while builds come and go.

use bko_farm_history_core::answer::{BuildList, BuildRow};
use bko_farm_history_core::question::{Builds, MOST_BUILDS, PAGE};
use bko_farm_history_core::report::Status;
use rusqlite::{Connection, params_from_iter};

use super::builds::{self, ROW};
use super::entry::Entry;
use super::error::{Error, Result};
use super::live::Live;
use super::sql::{self, Filter};

const SORTS: [(&str, &str); 4] = [("started", "started"), ("duration", "duration"), ("hit", "hit"), ("saved", "saved")];

pub(super) fn builds(db: &Connection, live: &Live, asked: &Builds) -> Result<BuildList> {
    let sort = given(&asked.sort).unwrap_or("-started");
    let (column, direction) = sql::order(sort, &SORTS)?;
    let mut filter = filter(asked)?;
    if let Some(cursor) = given(&asked.after) {
        let (value, seq) = place(cursor, sort).ok_or_else(|| {
            Error::wrong(
                format!("{cursor:?} is not a valid cursor for the sort order {sort:?}"),
                "start again without `after`",
            )
        })?;
        filter.and(&format!("({column}, seq) {} (?, ?)", if direction == "ASC" { '>' } else { '<' }), Some(value));
        filter.values.push(seq.into());
    }
    let limit = asked.limit.unwrap_or(PAGE).clamp(1, MOST_BUILDS);
    filter.values.push((limit + 1).into());
    let order = format!("ORDER BY {column} {direction}, seq {direction}");
    let page = format!("SELECT seq, started, duration, hit, saved FROM builds {} {order} LIMIT ?", filter.sql);
    let select = format!("SELECT {ROW}, {column}, seq FROM ({page}) CROSS JOIN details USING (seq) {order}");
    let mut found = sql::all(db, &select, params_from_iter(&filter.values), |row| {
        Ok((builds::row(row)?, format!("{sort}_{}_{}", row.get::<_, i64>(4)?, row.get::<_, i64>(5)?)))
    })?;
    let has_more = found.len() > limit as usize;
    found.truncate(limit as usize);
    let next = found.last().filter(|_| has_more).map(|(_, cursor)| cursor.clone());
    let rows = found.into_iter().map(|(row, _)| fresh(live.get(&row.id).entry.as_deref(), row)).collect();
    Ok(BuildList { rows, next, sort: sort.to_owned() })
}

/// A stored row with what its build has told since.
pub(super) fn fresh(told: Option<&Entry>, stored: BuildRow) -> BuildRow {
    match told.filter(|_| stored.status == Status::Running) {
        Some(told) => BuildRow { started: stored.started, repo: stored.repo, name: stored.name, ..told.row.clone() },
        None => stored,
    }
}

/// A form sends its empty fields too.
fn given(text: &Option<String>) -> Option<&str> {
    text.as_deref().map(str::trim).filter(|text| !text.is_empty())
}

fn filter(asked: &Builds) -> Result<Filter> {
    let mut filter = Filter::search(&asked.q)?;
    // With `+`, a project's few builds are read by their own index.
    let status = if given(&asked.project).is_some() { "+status = ?" } else { "status = ?" };
    filter.and(status, asked.status.map(|status| status.as_str().to_owned()));
    filter.and("key = ?", given(&asked.project).map(str::to_owned));
    filter.and("instr(revision, ?) = 1", given(&asked.commit).map(sql::searched).transpose()?);
    // The pages have words of their own for two callers.
    match given(&asked.who).map(sql::searched).transpose()?.as_deref() {
        Some("unattributed") => filter.and("who = ?", Some(String::new())),
        Some("the api token" | "api token") => filter.and("instr(who, ?) = 1", Some("bearer".to_owned())),
        who => filter.and("instr(who, ?)", who.map(str::to_owned)),
    }
    filter.and("started >= ?", asked.since.map(|time| time.as_millisecond()));
    filter.and("started < ?", asked.until.map(|time| time.as_millisecond()));
    Ok(filter)
}

fn place(cursor: &str, sort: &str) -> Option<(i64, i64)> {
    let (value, seq) = cursor.strip_prefix(sort)?.strip_prefix('_')?.split_once('_')?;
    Some((value.parse().ok()?, seq.parse().ok()?))
}
