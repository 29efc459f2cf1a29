//! A warning about a backup location, with its hint as a field.
//!
//! In: a message and a hint. Out: both in one line, for output that has no field for the hint. IO: none.

use std::fmt;

use serde::{Deserialize, Serialize};

/// A fault of a backup location that does not prevent backups.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Warning {
    /// What is wrong.
    pub message: String,
    /// How to fix the fault.
    pub hint: String,
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}; hint: {}", self.message, self.hint)
    }
}
