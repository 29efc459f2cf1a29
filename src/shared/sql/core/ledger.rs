//! What a database knows: its ledger, its lock, and the outcome of a statement.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::{Decision, Effect, Problem};

/// How far the current statement of a migration is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum State {
    /// It may have been sent.
    #[default]
    Started,
    /// The server has taken it, and finishes it in the background.
    Submitted,
    /// It is the next to run.
    Partial,
    /// None is left.
    Applied,
    /// It failed, and may run again.
    Failed,
    /// A person must tell its outcome.
    Unknown,
}

/// A row of the ledger. Rows are only ever added.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// Of the lock under which it was written.
    pub epoch: u64,
    /// Counts the rows of an epoch, from 1.
    pub sequence: u64,
    /// Of the migration.
    pub order: u64,
    /// Of the migration.
    pub name: String,
    /// Of the migration.
    pub checksum: String,
    /// Of the current statement.
    pub state: State,
    /// How many statements are done, which is the index of the current one.
    pub statement: usize,
    /// The holder of the lock.
    pub by: String,
    /// By the server's clock. It orders nothing.
    pub at: Timestamp,
    /// The rest, in one column of JSON.
    pub detail: Detail,
}

/// The origin of a row, and all that is needed to settle its statement without the migration's text.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Detail {
    /// Of the program that wrote the row.
    pub version: String,
    /// Where the migration came from.
    pub object: String,
    /// The digest of its package.
    pub package: String,
    /// How long its statements were seen to run.
    pub duration_ms: u64,
    /// From 1. It grows when a statement runs again.
    pub attempt: u32,
    /// Of the latest statement.
    pub query_id: String,
    /// The error, or the evidence.
    pub note: String,
    /// The decision that this row carries out.
    pub decision: Option<Decision>,
    /// How many statements the migration has.
    pub statements: usize,
    /// How many are done after the latest segment.
    pub end: usize,
    /// The fingerprint of the statements that are done.
    pub prefix: String,
    /// The fingerprint of the statements up to `end`.
    pub end_prefix: String,
    /// The latest statement may run twice.
    pub repeatable: bool,
    /// An error may leave a part of it done.
    pub compound: bool,
    /// What it may leave behind.
    pub effect: Effect,
    /// The fingerprint of its index or table.
    pub subject: Option<String>,
    /// Where it can be seen running.
    pub server: String,
    /// The server's name for its work in the background.
    pub task: String,
    /// The fingerprint of the migration's text without the white space at its end. Rows of earlier releases have none.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub trimmed: String,
    /// The decision to run in spite of another tool's table. Earlier releases could not read its verb in `decision`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub consent: Option<Decision>,
}

impl Entry {
    /// Whether the migration may have changed the database.
    pub fn has_effect(&self) -> bool {
        self.state != State::Failed || self.statement > 0
    }

    /// Whether the server may be working on it.
    pub fn in_flight(&self) -> bool {
        matches!(self.state, State::Started | State::Submitted)
    }

    /// Why a person may not tell this outcome of its statement.
    pub fn objection(&self, applied: bool) -> Option<&'static str> {
        match self.state {
            State::Partial | State::Applied => {
                Some("the statement's outcome is already known; it may already have been resolved")
            }
            State::Submitted if applied => None,
            // To call it failed would send it a second time.
            State::Started | State::Submitted => {
                Some("the server is still running this statement; kill it there first, or wait")
            }
            State::Failed if applied && self.detail.end.saturating_sub(self.statement) > 1 => Some(
                "the migration's transaction was rolled back, and --applied would skip all of its statements; \
                     fix the SQL, or remove what the database already has",
            ),
            State::Failed | State::Unknown => None,
        }
    }
}

/// The latest row of each order.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Ledger(BTreeMap<u64, Entry>);

impl Ledger {
    /// Takes a row, unless it has a later one. Rows may come in any sequence.
    pub fn add(&mut self, entry: Entry) {
        if self.get(entry.order).is_none_or(|known| (known.epoch, known.sequence) < (entry.epoch, entry.sequence)) {
            self.0.insert(entry.order, entry);
        }
    }

    /// The latest row of an order.
    pub fn get(&self, order: u64) -> Option<&Entry> {
        self.0.get(&order)
    }

    /// The latest rows, lowest order first.
    pub fn entries(&self) -> impl DoubleEndedIterator<Item = &Entry> {
        self.0.values()
    }

    /// The highest order that may have changed the database.
    pub fn highest(&self) -> Option<u64> {
        self.entries().rfind(|entry| entry.has_effect()).map(|entry| entry.order)
    }
}

/// The right to write. Its times only tell when to take it over; the epoch is what fences.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Lock {
    /// Grows with each holder; 0 before the first.
    pub epoch: u64,
    /// Who took it last.
    pub holder: String,
    /// When.
    pub since: Timestamp,
    /// When it expires; `None` once it is released.
    pub until: Option<Timestamp>,
}

/// One reading of a database.
#[derive(Clone, Debug, Default)]
pub struct Snapshot {
    /// Empty if there is none.
    pub ledger: Ledger,
    /// Its lock.
    pub lock: Lock,
    /// The server's clock.
    pub now: Timestamp,
}

/// What a server says of a statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It is applied.
    Done,
    /// It was turned away before it began.
    Refused,
    /// It failed, and running it again does no harm.
    Failed(String),
    /// It goes on in the background under this name.
    Submitted(String),
    /// It has not ended.
    Running(Problem),
    /// It does not run now, and nothing tells whether it did.
    Untraced(String),
    /// It may be half done, or run where we cannot see it.
    Doubtful(String),
}
