//! What other tools keep to take a migration back: a section after a marker, or a file of its own. Neither ever runs.

mod file;
mod section;

pub use file::{file_problem, is_file, takes_back};
pub(crate) use section::{forward_part, is_up};

/// The reason for a migration that is, or may hold, an undo.
pub const REASON: &str = "Undo";
