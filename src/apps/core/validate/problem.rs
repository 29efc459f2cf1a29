//! The result of a failed check. Modules that validation itself uses import it from here.

/// Why something cannot go on.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Problem {
    /// In one word: the reason of the condition and of the Event.
    pub reason: &'static str,
    /// What, where, and how to mend it.
    pub message: String,
}

impl Problem {
    pub(crate) fn new(reason: &'static str, message: impl Into<String>) -> Self {
        Self { reason, message: message.into() }
    }
}
