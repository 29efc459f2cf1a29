//! How an object is applied, and what an apply leaves to wait for.

use bko_base::object::ObjectId;
use bko_base::readiness::Pin;

/// Whether an apply writes, and whether it takes over fields of other managers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// The API server only says what it would do.
    DryRun {
        /// Take over fields of other managers.
        force: bool,
    },
    /// The API server does it.
    Write {
        /// Take over fields of other managers.
        force: bool,
    },
}

/// The result of an apply, or the live state if no apply was needed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Applied {
    /// The object.
    pub id: ObjectId,
    /// Component that it belongs to.
    pub component: String,
    /// Which object, and from which generation on its status counts.
    pub pin: Pin,
    /// Whether it was written.
    pub written: bool,
}
