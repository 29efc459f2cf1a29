//! Events that are reported once and have no end, such as the result of an upgrade. Pure.

use jiff::Timestamp;

/// One event.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Notice {
    /// Together with `time`, it identifies the event.
    pub(crate) key: String,
    /// When it happened, as its source has recorded it.
    pub(crate) time: Timestamp,
    /// For programs, such as `upgrade`.
    pub(crate) kind: &'static str,
    pub(crate) app: Option<String>,
    pub(crate) title: String,
    pub(crate) detail: String,
    pub(crate) command: String,
}
