//! The archive: a tar file, compressed with zstd and encrypted with age.
//!
//! It begins with `format`, which holds the version, and ends with `index.json`. Tar needs a size before the bytes,
//! so a stream of unknown size beyond 8 MiB becomes `PATH.parts/000000` and so on: `cat PATH.parts/*` joins them.

mod read;
mod write;

use anyhow::ensure;
use bko_base::printable;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::Value;

pub use read::{Archive, EntryReader};
pub use write::ArchiveWriter;

use crate::digest::Digest;

/// The newest format that this release reads, and the one that it writes.
pub const FORMAT: u32 = 1;
/// What an archive's name ends with.
pub const SUFFIX: &str = ".tar.zst.age";
/// How many values of JSON are read of one archive, unless its reader allows more. An object counts as eight.
pub const MOST_VALUES: u64 = 10_000_000;

const FORMAT_FILE: &str = "format";
const INDEX_FILE: &str = "index.json";
const PARTS: &str = ".parts/";
const MOST_ENTRIES: usize = 200_000;
const LONGEST_INDEX: u64 = 128 << 20;

/// What an archive holds.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Index {
    /// The version of the archive's format.
    pub format: u32,
    /// The release that wrote it.
    pub version: String,
    /// When it was begun.
    pub created: Timestamp,
    /// What its maker says of it.
    #[serde(default)]
    pub about: Value,
    /// In the order in which they were added.
    pub entries: Vec<Entry>,
}

/// One file of an archive.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Entry {
    /// A relative path.
    pub path: String,
    /// How many things it holds, such as objects or rows.
    pub count: u64,
    /// Of all its bytes.
    #[serde(flatten)]
    pub digest: Digest,
}

/// Refuses a path that could leave the folder in which the archive is unpacked, or that the format uses itself.
fn check_path(path: &str) -> anyhow::Result<()> {
    let is_name = |name: &str| !matches!(name, "" | "." | "..") && name.len() <= 240 && !name.ends_with(".parts");
    let is_plain = path.len() <= 1024 && !path.contains('\\') && printable::line(path, 1024) == path;
    let is_ours = matches!(path.split('/').next(), Some(FORMAT_FILE | INDEX_FILE));
    let has_drive = path.as_bytes().get(1) == Some(&b':');
    ensure!(
        is_plain && !is_ours && !has_drive && path.split('/').all(is_name),
        "{:?} is not a safe path for an entry",
        printable::line(path, 200)
    );
    Ok(())
}

fn part_path(path: &str, number: usize) -> String {
    format!("{path}{PARTS}{number:06}")
}
