//! What the verbs of apps do, for the command line and for a server alike. Shell.
//!
//! An operation takes a [`Context`], returns a value, and reports its progress as [`Event`]s. It prints nothing, and
//! knows no flag, signal or working directory. To stop one, drop its future.
//!
//! What leads to a release has three steps: make a [`Change`], submit it, and follow the [`Request`] to its [`Report`].

pub(crate) mod context;
pub(crate) mod event;
pub(crate) mod update;
pub mod version;

#[cfg(test)]
pub(crate) use context::not_ready_for;
pub use context::{Context, Outcome};
pub(crate) use context::{POLL_INTERVAL, ask, because, failed, instant, ready, refused, settings, usage};
pub use event::{Event, Stage, StageKind};
