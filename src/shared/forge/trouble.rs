//! Why a forge has not done what it was asked, in words that a tenant may read. Pure.

use bko_base::error::{Failure, not_ready, refused};
use jiff::Timestamp;

const RATE_LIMIT_HINT: &str = "wait until then, or use the token of another account";

/// Of an answer it holds only the status.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}: {hint}")]
pub struct Trouble {
    /// What went wrong.
    pub message: String,
    /// How to mend it.
    pub hint: String,
    /// Whether it may pass by itself.
    pub is_temporary: bool,
}

impl Trouble {
    pub(crate) fn new(message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { message: message.into(), hint: hint.into(), is_temporary: false }
    }

    pub(crate) fn temporary(message: impl Into<String>, hint: impl Into<String>) -> Self {
        Self { is_temporary: true, ..Self::new(message, hint) }
    }

    pub(crate) fn rate_limit(host: &str, until: Timestamp) -> Self {
        Self::temporary(format!("{host} limits requests with this token until {until}"), RATE_LIMIT_HINT)
    }

    /// Whether a rate limit is the cause. The message then says when it ends.
    pub fn is_rate_limit(&self) -> bool {
        self.hint == RATE_LIMIT_HINT
    }

    /// As an operation ends with it.
    pub fn failure(self) -> Failure {
        let failure = if self.is_temporary { not_ready(self.message) } else { refused(self.message) };
        failure.hint(self.hint)
    }
}
