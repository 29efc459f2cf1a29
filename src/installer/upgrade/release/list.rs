//! The format of `releases.json`. In: bytes whose signature has been verified. Out: the releases. Pure.
//!
//! Unknown fields and architectures are ignored, so a publisher can add them without a new format.

use std::collections::BTreeMap;

use bko_base::printable::printable;
use bko_base::quantity::size;
use jiff::Timestamp;
use semver::Version;
use serde::{Deserialize, Deserializer};

use super::{Error, ErrorKind, signature};

/// The format that this executable reads.
const FORMAT: u64 = 1;

pub(super) const MAX_ARCHIVE_BYTES: u64 = 512 << 20;

#[derive(Debug, Deserialize)]
pub(super) struct List {
    /// The publisher's current public keys, each as one line of base64.
    pub(super) keys: Vec<String>,
    /// Newest first.
    pub(super) releases: Vec<Release>,
}

/// One release of the list.
#[derive(Clone, Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Release {
    #[serde(deserialize_with = "version")]
    pub(crate) version: Version,
    pub(super) published: Timestamp,
    /// The oldest version that upgrades directly to this one.
    #[serde(deserialize_with = "version")]
    pub(super) upgrades_from: Version,
    pub(super) notes: String,
    /// By architecture: `amd64` or `arm64`.
    pub(super) archives: BTreeMap<String, Archive>,
}

#[derive(Clone, Debug, Deserialize)]
pub(super) struct Archive {
    /// Absolute, or relative to the list.
    pub(super) url: String,
    pub(super) size: u64,
    /// Lower-case hexadecimal.
    pub(super) sha256: String,
}

impl Archive {
    pub(super) fn file_name(&self) -> &str {
        self.url.rsplit('/').next().unwrap_or_default()
    }
}

fn version<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Version, D::Error> {
    String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
}

impl List {
    pub(super) fn parse(bytes: &[u8]) -> Result<Self, Error> {
        #[derive(Deserialize)]
        struct Header {
            format: u64,
        }
        let invalid = |why: String| {
            ErrorKind::InvalidList.error(format!("the list of releases is not valid: {why}"), "tell its publisher")
        };
        let Header { format } = bko_base::json::from_slice(bytes).map_err(|error| invalid(error.to_string()))?;
        if format != FORMAT {
            return Err(ErrorKind::InvalidList.error(
                format!("the list of releases has format {format}, but this version reads only format {FORMAT}"),
                "install the new executable with its install.sh, and run `bko-install cluster init`",
            ));
        }
        let mut list: Self = bko_base::json::from_slice(bytes).map_err(|error| invalid(error.to_string()))?;
        list.releases.sort_by(|a, b| b.version.cmp(&a.version));
        list.validate().map_err(invalid)?;
        Ok(list)
    }

    fn validate(&self) -> Result<(), String> {
        // An upgrade pins these keys, so an unusable one would prevent all later upgrades.
        if self.keys.is_empty() || self.keys.iter().any(|key| key.contains(char::is_whitespace)) {
            return Err("\"keys\" needs at least one public key, each as one line of base64".to_owned());
        }
        signature::trust("keys", &self.keys).map_err(|error| error.to_string())?;
        if let Some(pair) = self.releases.windows(2).find(|pair| pair[0].version == pair[1].version) {
            return Err(format!("it has release {} twice", pair[0].version));
        }
        let is_digest = |text: &str| text.len() == 64 && text.bytes().all(|c| matches!(c, b'0'..=b'9' | b'a'..=b'f'));
        for Release { version, archives, .. } in &self.releases {
            if !archives.values().all(|archive| is_digest(&archive.sha256)) {
                return Err(format!("an archive of {version} has no SHA-256 of 64 lower-case hexadecimal digits"));
            }
            if archives.values().any(|archive| archive.size > MAX_ARCHIVE_BYTES) {
                return Err(format!("an archive of {version} exceeds the limit of {}", size(MAX_ARCHIVE_BYTES)));
            }
        }
        Ok(())
    }

    /// The notes of `target` and of the final releases between `installed` and it, each under its version.
    pub(super) fn notes(&self, installed: &Version, target: &Version) -> String {
        let is_skipped = |version: &Version| installed < version && version < target && version.pre.is_empty();
        let shown = self.releases.iter().filter(|release| release.version == *target || is_skipped(&release.version));
        let sections = shown.map(|release| {
            let date = release.published.strftime("%Y-%m-%d");
            format!("{} ({date})\n\n{}", release.version, printable(release.notes.trim()))
        });
        Vec::from_iter(sections).join("\n\n")
    }
}
