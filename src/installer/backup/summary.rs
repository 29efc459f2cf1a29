//! What the unencrypted record of an archive or a save says about its contents. Pure.
//!
//! A cluster cannot decrypt its archives, so retention and the detection of changes rely on this.

use bko_backup::{Backup, Record};
use serde::{Deserialize, Serialize};

/// Fields of a record's `about`. The records of earlier releases have none of them.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Summary {
    /// Identifies the saved state. It is absent if the state changed while it was read.
    pub(crate) fingerprint: Option<String>,
    /// The saved projects, separated by spaces, because a record may have only a limited number of JSON values.
    pub(crate) projects: Option<String>,
    /// The projects that could not be saved, in the same form.
    pub(crate) left_out: String,
    /// Whether a project, a dump, a source or an image could not be read.
    pub(crate) incomplete: bool,
    /// Whether a blob is among what could not be read.
    pub(crate) lacks_blobs: bool,
    /// Whether it lacks anything, including data that has no verified backup yet.
    pub(crate) has_gaps: bool,
    /// How many incomplete saves of the same state came before it.
    pub(crate) retries: u32,
}

impl Summary {
    pub(crate) fn of(record: &Record) -> Self {
        Self::deserialize(&record.about).unwrap_or_default()
    }

    /// `None` for a backup that was not read back.
    pub(crate) fn of_backup(backup: &Backup) -> Option<Self> {
        backup.record().map(Self::of)
    }

    pub(crate) fn may_hold(&self, project: &str) -> bool {
        self.projects.as_ref().is_none_or(|names| names.split_whitespace().any(|name| name == project))
    }

    pub(crate) fn leaves_out(&self, project: &str) -> bool {
        self.left_out.split_whitespace().any(|name| name == project)
    }
}
