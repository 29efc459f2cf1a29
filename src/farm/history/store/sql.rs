//! Cached statements with bound parameters, and what the lists have in common.

use bko_farm_history_core::question::LONGEST_SEARCH;
use jiff::Timestamp;
use rusqlite::types::{FromSql, Value};
use rusqlite::{Connection, Params, Row};
use serde::de::DeserializeOwned;

use super::error::{Error, Result};

pub(super) const HOUR: i64 = 3_600_000;
pub(super) const DAY: i64 = 24 * HOUR;
/// Sorts before every figure.
pub(super) const UNKNOWN: i64 = i64::MIN;

/// Gives the number of rows that have changed.
pub(super) fn run(db: &Connection, sql: &str, params: impl Params) -> Result<usize> {
    Ok(db.prepare_cached(sql)?.execute(params)?)
}

pub(super) fn all<T>(
    db: &Connection,
    sql: &str,
    params: impl Params,
    read: impl FnMut(&Row<'_>) -> Result<T>,
) -> Result<Vec<T>> {
    db.prepare_cached(sql)?.query_and_then(params, read)?.collect()
}

pub(super) fn first<T>(
    db: &Connection,
    sql: &str,
    params: impl Params,
    read: impl FnMut(&Row<'_>) -> Result<T>,
) -> Result<Option<T>> {
    db.prepare_cached(sql)?.query_and_then(params, read)?.next().transpose()
}

/// The first column of the first row.
pub(super) fn value<T: FromSql>(db: &Connection, sql: &str, params: impl Params) -> Result<Option<T>> {
    first(db, sql, params, |row| Ok(row.get(0)?))
}

pub(super) fn json<T: DeserializeOwned>(row: &Row<'_>, column: usize) -> Result<T> {
    Ok(serde_json::from_str(&row.get::<_, String>(column)?)?)
}

pub(super) fn time(millis: i64) -> Timestamp {
    Timestamp::from_millisecond(millis).unwrap_or_default()
}

/// When the hour or the day of a time began.
pub(super) fn floor(millis: i64, period: i64) -> i64 {
    millis - millis.rem_euclid(period)
}

/// What is searched for, as it is compared.
pub(super) fn searched(text: &str) -> Result<String> {
    if text.len() > LONGEST_SEARCH {
        return Err(Error::wrong(format!("the search has more than {LONGEST_SEARCH} bytes"), "use a shorter search"));
    }
    Ok(text.to_lowercase())
}

/// The column and the direction of a sort, out of names with their columns.
pub(super) fn order(sort: &str, known: &[(&str, &'static str)]) -> Result<(&'static str, &'static str)> {
    let (name, direction) = sort.strip_prefix('-').map_or((sort, "ASC"), |name| (name, "DESC"));
    known.iter().find(|known| known.0 == name).map(|known| (known.1, direction)).ok_or_else(|| {
        let names = Vec::from_iter(known.iter().map(|known| known.0)).join(", ");
        Error::wrong(format!("cannot sort by {sort:?}"), format!("use one of {names}, with `-` for descending order"))
    })
}

/// The conditions of a list.
#[derive(Default)]
pub(super) struct Filter {
    /// A `WHERE` clause, or nothing.
    pub(super) sql: String,
    pub(super) values: Vec<Value>,
}

impl Filter {
    /// Every word must be in the column `words`.
    pub(super) fn search(text: &str) -> Result<Self> {
        let mut filter = Self::default();
        for word in searched(text)?.split_whitespace() {
            filter.and("instr(words, ?)", Some(word.to_owned()));
        }
        Ok(filter)
    }

    /// Adds the condition if there is a value.
    pub(super) fn and(&mut self, condition: &str, value: Option<impl Into<Value>>) {
        if let Some(value) = value {
            self.sql += if self.sql.is_empty() { "WHERE " } else { " AND " };
            self.sql += condition;
            self.values.push(value.into());
        }
    }
}
