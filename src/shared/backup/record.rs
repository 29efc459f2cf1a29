//! What lies beside a backup, and whether the backup counts. IO: none.
//!
//! `NAME.begun` is written before the first byte of `NAME`, and `NAME.json` after the last one was read back. So
//! what a killed run leaves is known as ours and never counts, and a file with neither is never touched.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::digest::Digest;
use crate::values;

pub(crate) const RECORD: &str = ".json";
pub(crate) const BEGUN: &str = ".begun";
pub(crate) const RECORD_FORMAT: u32 = 1;
/// The longest record, in bytes.
pub(crate) const LONGEST_RECORD: usize = 1 << 20;
/// Its most values of JSON. A listing holds all records of a place in memory.
const MOST_VALUES: u64 = 10_000;

/// The proof that a backup was read back. It is not encrypted.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Record {
    /// The version of this record.
    pub format: u32,
    /// The name of the backup.
    pub name: String,
    /// When it was begun.
    pub created: Timestamp,
    /// When it was read back.
    pub verified: Timestamp,
    /// Of the bytes in the place.
    #[serde(flatten)]
    pub digest: Digest,
    /// What its maker wants a listing to show. Nothing secret.
    #[serde(default)]
    pub about: Value,
}

/// One backup in a place.
#[derive(Clone, Debug, PartialEq)]
pub struct Backup {
    /// The name of its object.
    pub name: String,
    /// When it was begun, or else when it was written.
    pub created: Timestamp,
    /// In bytes; none if the object is not there.
    pub size: Option<u64>,
    /// Whether it counts.
    pub state: State,
}

/// Whether a backup counts.
#[derive(Clone, Debug, PartialEq)]
pub enum State {
    /// It was read back, and still has that size.
    Good(Record),
    /// Its run is under way, or was killed.
    Unfinished,
    /// It has no record, as when it was copied here alone. It is never deleted.
    Unrecorded,
    /// It is gone or has another size, or its record cannot be read.
    Damaged,
    /// A later release wrote its record. It is never deleted.
    Newer,
}

impl State {
    /// One word for people and programs.
    pub fn word(&self) -> &'static str {
        match self {
            Self::Good(_) => "good",
            Self::Unfinished => "unfinished",
            Self::Unrecorded => "unrecorded",
            Self::Damaged => "damaged",
            Self::Newer => "newer",
        }
    }
}

impl Backup {
    /// The record, if the backup counts.
    pub fn record(&self) -> Option<&Record> {
        match &self.state {
            State::Good(record) => Some(record),
            _ => None,
        }
    }
}

/// The backup that a restore takes unless it is told another.
pub fn newest_good(backups: &[Backup]) -> Option<&Record> {
    backups.iter().filter_map(Backup::record).max_by_key(|record| (record.created, &record.name))
}

/// A name that sorts by time, such as `20260102T030405.678Z.tar.zst.age`. A backup's name ends with `.age`.
pub fn name_at(now: Timestamp, suffix: &str) -> String {
    format!("{}{suffix}", now.strftime("%Y%m%dT%H%M%S%.3fZ"))
}

/// Reads a record, or says what its backup is without one.
pub(crate) fn parse(bytes: &[u8]) -> Result<Record, Box<State>> {
    if !values::count(bytes, MOST_VALUES).is_ok_and(|count| count <= MOST_VALUES) {
        return Err(State::Damaged.into());
    }
    let value: Value = bko_base::json::from_slice(bytes).map_err(|_| State::Damaged)?;
    if value["format"].as_u64().is_some_and(|format| format > RECORD_FORMAT.into()) {
        return Err(State::Newer.into());
    }
    bko_base::json::from_value(&value).map_err(|_| State::Damaged.into())
}
