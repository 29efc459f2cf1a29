//! The backups of volumes, buckets and key-value stores in the place: where they lie, and their records. Pure.
//!
//! ```text
//! volumes/NAMESPACE/TAG/KIND/NAME/restic-KEY/                          a repository of restic
//! volumes/NAMESPACE/TAG/KIND/NAME/restic-KEY-RECIPIENTS/               its successor, once a recipient was removed
//! volumes/NAMESPACE/TAG/KIND/NAME/staging/                             what a running backup has written
//! volumes/NAMESPACE/TAG/KIND/NAME/20260301-020000.password.age         its password, encrypted with age
//! volumes/NAMESPACE/TAG/KIND/NAME/20260301-020000.password.age.json    the record of one snapshot, with the About
//! ```
//!
//! A snapshot without a record does not count. Each backup has the password again, for the recipients of its day. Tag,
//! key and names are those of [dumps](crate::dump).

pub mod job;

use bko_apps_core::data_kind::DataKind;
use bko_apps_core::project::keyed;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use crate::dump::{PROVED, UNPROVED, key_id, later_format};

/// The version of a new [`About`], and of what its snapshot holds. Version 1 is read in the same way: it never has
/// [`SqliteCopies`], and always lies in the first repository.
pub const FORMAT: u32 = 2;
/// How the file of a backup ends.
pub const SUFFIX: &str = ".password.age";

/// What is backed up.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// The folder `/data` of a snapshot has its files.
    #[default]
    Volume,
    /// The file `/objects.tar` has its objects.
    Bucket,
    /// The file `/dump.rdb` has the keys of a server of Valkey or Redis.
    Redis,
}

impl Kind {
    /// Each of them.
    pub const ALL: [Self; 3] = [Self::Volume, Self::Bucket, Self::Redis];

    /// The format of the snapshots of a kind of data, or `None` if restic does not back that kind up.
    pub fn of(kind: DataKind) -> Option<Self> {
        Self::ALL.into_iter().find(|format| DataKind::from(*format) == kind)
    }

    /// Its name in a [`folder`].
    pub fn word(self) -> &'static str {
        match self {
            Self::Volume => "volume",
            Self::Bucket => "bucket",
            Self::Redis => "redis",
        }
    }

    /// What a snapshot has at its top.
    pub fn entry(self) -> &'static str {
        match self {
            Self::Volume => "data",
            Self::Bucket => "objects.tar",
            Self::Redis => "dump.rdb",
        }
    }
}

impl From<Kind> for DataKind {
    fn from(kind: Kind) -> Self {
        match kind {
            Kind::Volume => Self::Volume,
            Kind::Bucket => Self::ObjectBucket,
            Kind::Redis => Self::Redis,
        }
    }
}

/// The folder of one piece of data below the place's prefix, with a slash at its end.
pub fn folder(namespace: &str, seed: &[u8], kind: Kind, name: &str) -> String {
    format!("volumes/{namespace}/{}/{}/{name}/", hex::encode(&Sha256::digest(seed)[..8]), kind.word())
}

/// The password of the repository in a [`folder`]. It tells nothing of the project's [`secret`](crate::dump::secret).
pub fn password(secret: &str, folder: &str) -> String {
    keyed(secret.as_bytes(), &format!("restic {folder}"))
}

/// The name of the repository in a [`folder`]. Under another key the backups go on in another one.
pub fn repository(secret: &str) -> String {
    format!("restic-{}", key_id(secret))
}

/// Whether this is the name of the first [`repository`] of a secret, or of one that has followed it.
pub fn is_repository_of(secret: &str, name: &str) -> bool {
    let is_hash = |text: &str| text.len() == 32 && text.bytes().all(|digit| digit.is_ascii_hexdigit());
    name.strip_prefix(&repository(secret))
        .is_some_and(|rest| rest.is_empty() || rest.strip_prefix('-').is_some_and(is_hash))
}

/// Whether restic could have given this name to a file: a SHA-256 in lower case.
pub fn is_id(text: &str) -> bool {
    text.len() == 64 && text.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'))
}

/// How much a backup holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct Contents {
    /// Regular files, objects or keys.
    pub count: u64,
    /// Their size together; of keys, that of their file.
    pub bytes: u64,
}

impl Contents {
    /// Such as `3 files with 1 byte`.
    pub fn describe(self, kind: Kind) -> String {
        let some = |count: u64, what: &str| format!("{count} {what}{}", if count == 1 { "" } else { "s" });
        let what = match kind {
            Kind::Volume => "file",
            Kind::Bucket => "object",
            Kind::Redis => "key",
        };
        format!("{} with {}", some(self.count, what), some(self.bytes, "byte"))
    }
}

/// A user and a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct Owner {
    /// The user.
    pub uid: u32,
    /// The group.
    pub gid: u32,
}

/// What restic made of the data, as the step says that has run it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub struct Saved {
    /// The id of the snapshot.
    pub snapshot: String,
    /// What was read.
    pub contents: Contents,
    /// The SHA-256 of the one file of a bucket or a store.
    pub sha256: Option<String>,
    /// As whom a volume was read.
    pub reader: Option<Owner>,
    /// The owner and the mode of a volume's own folder.
    pub top: Option<(Owner, u32)>,
    /// The copies of a volume's SQLite databases. They are not counted in `contents`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sqlite: Option<SqliteCopies>,
}

/// A second folder of a volume's snapshot, with consistent copies that replace the SQLite databases in `/data`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct SqliteCopies {
    /// Its path in the snapshot.
    pub folder: String,
    /// What it holds.
    pub contents: Contents,
}

/// The field `about` of a record. That is not encrypted, so it names no file, object or key.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct About {
    /// At most [`FORMAT`].
    pub format: u32,
    /// The [`repository`] that has the snapshot.
    pub repository: String,
    /// The snapshot.
    #[serde(flatten)]
    pub saved: Saved,
    /// Whether all of the data was read, and came back from the place as it was.
    pub proved: bool,
    /// By how many bytes the repository has grown.
    pub added: u64,
    /// The operator's public keys of age, whose private keys open the password.
    pub recipients: Vec<String>,
    /// The retention under which it was taken, if that could be read.
    pub retention_hours: Option<u32>,
}

impl About {
    /// Reads the field `about` of a record.
    pub fn parse(about: &Value) -> Result<Self, String> {
        if let Some(format) = about["format"].as_u64().filter(|format| *format > FORMAT.into()) {
            return Err(later_format(format, FORMAT).line());
        }
        let about = Self::deserialize(about).map_err(|error| format!("the backup's record cannot be read: {error}"))?;
        if is_id(&about.saved.snapshot) { Ok(about) } else { Err("the backup's record has no snapshot ID".into()) }
    }

    /// [`PROVED`] or [`UNPROVED`].
    pub fn state(&self) -> &'static str {
        if self.proved { PROVED } else { UNPROVED }
    }

    /// Whether the key of this [`secret`](crate::dump::secret) opens the snapshot.
    pub fn is_opened_by(&self, secret: &str) -> bool {
        is_repository_of(secret, &self.repository)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn each_piece_of_data_has_its_own_folder_and_password() {
        let folders = Kind::ALL.map(|kind| folder("app-shop", b"abc", kind, "files"));
        assert_eq!(folders[0], "volumes/app-shop/ba7816bf8f01cfea/volume/files/");
        assert_eq!(password("ab", &folders[0]), keyed(b"ab", "restic volumes/app-shop/ba7816bf8f01cfea/volume/files/"));
        assert_ne!(password("ab", &folders[0]), password("ab", &folders[1]));
        assert_ne!(password("ab", &folders[0]), password("cd", &folders[0]));
    }

    #[test]
    fn a_stored_record_opens_and_a_later_one_is_refused() {
        let mut stored = json!({
            "format": 1, "repository": repository("ab"), "snapshot": "a".repeat(64), "proved": true, "added": 9,
            "contents": {"count": 3, "bytes": 1}, "top": [{"uid": 1, "gid": 2}, 448], "recipients": [], "later": 1,
        });
        let about = About::parse(&stored).unwrap();
        assert_eq!(about.saved.contents.describe(Kind::Volume), "3 files with 1 byte");
        assert_eq!((about.state(), about.is_opened_by("ab"), about.is_opened_by("cd")), (PROVED, true, false));
        assert_eq!(About::parse(&json!(about)), Ok(about));
        stored["snapshot"] = json!("latest");
        assert_eq!(About::parse(&stored).unwrap_err(), "the backup's record has no snapshot ID");
        assert!(About::parse(&json!({"format": 3})).unwrap_err().contains("has format 3"));
    }
}
