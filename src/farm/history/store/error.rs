//! Why the store has not done something.

use std::io;
use std::path::PathBuf;

use bko_base::error::{Problem, Reason};
use rusqlite::{ErrorCode, ffi};

pub(super) type Result<T> = std::result::Result<T, Error>;

/// Why the store has not done something.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// What it was given makes no sense.
    #[error("{}", .0.line())]
    Invalid(Problem),
    /// A later release has written the file.
    #[error("{}", self.problem().line())]
    Newer {
        /// The file.
        path: PathBuf,
        /// Its format.
        found: i64,
    },
    /// There is no room, and nothing more to drop.
    #[error("{}", self.problem().line())]
    Full,
    /// The file is damaged.
    #[error("the history's file is corrupt: {0}")]
    Corrupt(String),
    /// Anything else.
    #[error("the history's store has failed: {0}")]
    Failed(String),
}

impl Error {
    pub(super) fn invalid(what: impl std::fmt::Display) -> Self {
        Self::Invalid(Problem::new(Reason::Invalid, what))
    }

    pub(super) fn wrong(what: String, hint: impl Into<String>) -> Self {
        Self::Invalid(Problem::new(Reason::Invalid, what).hint(hint))
    }

    /// As the API tells it.
    pub(crate) fn problem(&self) -> Problem {
        let unavailable = |what: &str| Problem::new(Reason::Unavailable, what);
        match self {
            Self::Invalid(problem) => problem.clone(),
            Self::Newer { path, found } => {
                unavailable(&format!("the history {path:?} has format {found}, which was written by a newer release"))
                    .hint("upgrade bko-install, or move the file away")
            }
            Self::Full => unavailable("the history's disk is full")
                .hint("give the history a larger volume, or free up space on its disk"),
            Self::Corrupt(_) | Self::Failed(_) => unavailable(&self.to_string()),
        }
    }
}

impl From<rusqlite::Error> for Error {
    fn from(error: rusqlite::Error) -> Self {
        match error.sqlite_error_code() {
            Some(ErrorCode::DiskFull) => Self::Full,
            Some(ErrorCode::DatabaseCorrupt | ErrorCode::NotADatabase) => Self::Corrupt(error.to_string()),
            _ if error.sqlite_extended_error_code() == Some(ffi::SQLITE_IOERR_SHMSIZE) => Self::Full,
            _ => Self::Failed(error.to_string()),
        }
    }
}

impl From<io::Error> for Error {
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::StorageFull { Self::Full } else { Self::Failed(error.to_string()) }
    }
}

impl From<serde_json::Error> for Error {
    fn from(error: serde_json::Error) -> Self {
        Self::Failed(error.to_string())
    }
}
