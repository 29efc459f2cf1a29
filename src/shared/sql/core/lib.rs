//! The pure half of migrations: text into statements, and a ledger into the next step. No IO.

mod bind;
pub mod folder;
mod form;
pub mod history;
mod ledger;
mod marks;
mod migration;
pub mod plan;
mod remark;
mod script;
mod segment;
mod setting;
mod split;
mod token;
pub mod undo;

pub use bind::{Bound, Query};
pub use form::{Effect, Form};
pub use ledger::{Detail, Entry, Ledger, Lock, Outcome, Snapshot, State};
pub use marks::NO_TRANSACTION;
pub use migration::{Decision, Migration, Verb};
pub use remark::Remark;
pub use script::{SIZE_LIMIT, Script, Statement, Style};

/// The kind of database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Dialect {
    /// PostgreSQL.
    Postgres,
    /// ClickHouse.
    ClickHouse,
}

/// Why a migration is not applied. It holds no secret.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Problem {
    /// One word in CamelCase, fit for a condition.
    pub reason: &'static str,
    /// What is wrong and how to fix it, after the line if there is one.
    pub message: String,
    /// The line of the script, and the message without it.
    location: Option<(usize, String)>,
}

impl Problem {
    /// A problem with this reason.
    pub fn new(reason: &'static str, message: impl Into<String>) -> Self {
        Self { reason, message: message.into(), location: None }
    }

    /// A problem in a line of a script.
    pub fn at(reason: &'static str, line: usize, message: &str) -> Self {
        Self { reason, message: format!("line {line}: {message}"), location: Some((line, message.to_owned())) }
    }

    pub(crate) fn at_column(reason: &'static str, line: usize, column: usize, message: &str) -> Self {
        let message = format!("column {column}: {message}");
        Self { reason, message: format!("line {line}, {message}"), location: Some((line, message)) }
    }

    /// The line of the script, and the message without it.
    pub fn located(&self) -> Option<(usize, &str)> {
        self.location.as_ref().map(|(line, message)| (*line, message.as_str()))
    }
}

/// Sixteen hexadecimal digits that stand for a text.
pub fn fingerprint(text: &str) -> String {
    sha256(text)[..16].to_owned()
}

fn sha256(text: &str) -> String {
    hex::encode(ring::digest::digest(&ring::digest::SHA256, text.as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_line_is_read_back() {
        assert_eq!(Problem::at("Unsplittable", 3, "a, b").located(), Some((3, "a, b")));
        assert_eq!(Problem::at_column("Unsplittable", 3, 4, "a").located(), Some((3, "column 4: a")));
        assert_eq!(Problem::new("Unsplittable", "line ends: odd").located(), None);
    }
}
