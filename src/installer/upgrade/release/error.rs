//! Why there is no verified release. Pure.

use std::io;
use std::path::Path;

use bko_base::error::{Problem, Reason};
use bko_base::printable;

const MAX_MESSAGE_CHARACTERS: usize = 1000;

/// What has failed. It decides whether a release may be tried again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ErrorKind {
    /// The list or the archive is missing, or its download failed.
    Unreachable,
    /// No pinned key has signed the list.
    WrongSignature,
    /// The list is too large, malformed or of a later format.
    InvalidList,
    /// The archive is not the listed one, or does not contain the listed version.
    DamagedArchive,
    /// The executable fails or hangs on `--version`.
    DoesNotStart,
    /// The settings, the arguments or this machine are at fault, and not the release.
    Local,
}

impl ErrorKind {
    /// The message may quote a server or a program, so it is made one printable line.
    pub(super) fn error(self, message: impl AsRef<str>, hint: impl Into<String>) -> Error {
        let message = printable::line(message.as_ref(), MAX_MESSAGE_CHARACTERS);
        Error { kind: self, problem: Problem::new(Reason::Failed, message).hint(hint) }
    }
}

/// A message with its hint, and the kind of failure.
#[derive(Debug)]
pub(crate) struct Error {
    pub(crate) kind: ErrorKind,
    pub(crate) problem: Problem,
}

impl Error {
    /// The same for a server that is away or busy, so that waiting may help.
    pub(super) fn temporary(mut self) -> Self {
        self.problem.reason = Reason::Unavailable;
        self
    }

    /// The same for a file that does not exist.
    pub(super) fn not_found(mut self) -> Self {
        self.problem.reason = Reason::NotFound;
        self
    }
}

pub(super) fn cannot_write(path: &Path, error: &io::Error) -> Error {
    ErrorKind::Local
        .error(format!("cannot write to {path:?}: {error}"), "check the free disk space and the permissions")
}
