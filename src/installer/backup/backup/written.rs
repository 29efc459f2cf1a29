//! What `cluster backup` prints.

use std::fmt;

use bko_backup::{Digest, Entry, Warning};
use bko_base::printable::printable;
use bko_engine::cli::exit::Failure;
use bko_engine::cli::{Global, Output, report};
use serde::{Serialize, Serializer};

use crate::blobs::Tally;
use crate::outcome::Listed;

/// An archive that was read back.
#[derive(Debug, Serialize)]
#[serde(tag = "event", rename = "backedUp", rename_all = "camelCase")]
pub(super) struct Written {
    pub(super) location: String,
    #[serde(flatten)]
    pub(super) digest: Digest,
    pub(super) entries: Vec<Entry>,
    pub(super) not_held: Vec<String>,
    /// The part of that which it should hold.
    pub(super) missed: Vec<String>,
    /// The part of that which could not be read.
    pub(super) failed: Vec<String>,
    /// What it holds of an earlier time than its own.
    pub(super) dated: Vec<String>,
    /// What a restore takes from the installation's place.
    pub(super) beside: Vec<String>,
    pub(super) blobs: Tally,
    /// The archives that retention has taken.
    pub(super) deleted: Vec<String>,
    /// What is unwise about the installation's place.
    #[serde(skip_serializing_if = "Option::is_none", serialize_with = "as_line")]
    pub(super) warning: Option<Warning>,
    /// Those that the installation's place holds now.
    #[serde(skip)]
    pub(super) archives: Vec<Listed>,
}

/// Encodes a warning and its hint as one string.
fn as_line<S: Serializer>(warning: &Option<Warning>, serializer: S) -> Result<S::Ok, S::Error> {
    warning.as_ref().map(Warning::to_string).serialize(serializer)
}

impl Written {
    /// The error of a backup whose archive is incomplete.
    pub(super) fn error(&self) -> Option<String> {
        let lacking = self.failed.join("; ");
        (!lacking.is_empty()).then(|| format!("{} is incomplete: it is missing {lacking}", self.location))
    }

    pub(super) fn print(&self, output: Output, global: &Global) -> Result<(), Failure> {
        if let Some(warning) = &self.warning {
            report::message(global, &format!("warning: {warning}"));
        }
        match output {
            Output::Json => report::print_json(self),
            Output::Text if global.quiet => Ok(()),
            Output::Text => report::print(&printable(&self.to_string())),
        }
    }
}

impl fmt::Display for Written {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "wrote {}, and read it back: {}", self.location, self.digest)?;
        let (streams, lists): (Vec<_>, Vec<_>) = self.entries.iter().partition(|entry| entry.path.contains("/data/"));
        let objects: u64 = lists.iter().filter(|entry| entry.path.contains('/')).map(|entry| entry.count).sum();
        let keys = lists.iter().find(|entry| entry.path == "keys.json").map_or(0, |entry| entry.count);
        let bytes: u64 = streams.iter().map(|entry| entry.digest.size).sum();
        writeln!(
            f,
            "the archive contains {keys} keys, {objects} objects, and {bytes} bytes in {} streams",
            streams.len()
        )?;
        self.dated.iter().chain(&self.blobs.held).try_for_each(|what| writeln!(f, "the archive contains {what}"))?;
        let Tally { count, bytes, new, new_bytes, deleted, .. } = self.blobs;
        if count > 0 {
            writeln!(
                f,
                "the archive's images have {count} parts with {bytes} bytes; {new} with {new_bytes} bytes were new"
            )?;
        }
        self.beside.iter().try_for_each(|what| writeln!(f, "the backup location contains {what}"))?;
        self.not_held.iter().try_for_each(|what| writeln!(f, "the archive does not contain {what}"))?;
        self.deleted.iter().try_for_each(|name| writeln!(f, "deleted the older archive {name}"))?;
        if deleted > 0 {
            writeln!(f, "deleted {deleted} parts of images that no archive needs")?;
        }
        Ok(())
    }
}
