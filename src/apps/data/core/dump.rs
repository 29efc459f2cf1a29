//! The dumps of databases in the place for backups: where they lie, what opens them, and their records. Pure.
//!
//! ```text
//! databases/NAMESPACE/TAG/DATABASE/20260301-020000.dump.age         pg_dump -Fc, encrypted with age
//! databases/NAMESPACE/TAG/DATABASE/20260301-020000.dump.age.json    its record, with the About
//! databases/NAMESPACE/TAG/DATABASE.mariadb/…                        the same of a MariaDB: SQL, compressed with zstd
//! ```
//!
//! A dump without a record does not count. The tag and the key come from a random seed in the project's namespace, so a
//! later project of the same name has others.

mod about;
pub mod job;
pub mod listing;
pub mod log;

use bko_apps_core::bindings::AddonKind;
use bko_apps_core::project::keyed;
use bko_base::error::{Problem, hinted};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

pub use self::about::{About, PROVED, UNPROVED, key_id};

/// The version of a [`Proof`], and of the dump that it is about.
pub const FORMAT: u32 = 1;
/// The project's Secret that holds the seed. It has no owner, so it goes only with the namespace.
pub const SEED_SECRET: &str = "bko-backups";
/// The key of the seed in that Secret.
pub const SEED: &str = "seed";
/// How the file of a dump ends.
pub const DUMP: &str = ".dump.age";
/// In the condition `Restored`, what follows this says how the database differs from its source.
pub const WARNING: &str = "; warning: ";

const NAME: &str = "%Y%m%d-%H%M%S";

/// The folder of a database's dumps below the place's prefix, with a slash at its end.
pub fn folder(namespace: &str, seed: &[u8], database: &str) -> String {
    format!("databases/{namespace}/{}/{database}/", hex::encode(&Sha256::digest(seed)[..8]))
}

/// The [`folder`] of a database of either kind.
pub fn folder_of(kind: AddonKind, namespace: &str, seed: &[u8], database: &str) -> String {
    let suffix = kind.engine().map_or("", |engine| engine.folder_suffix);
    folder(namespace, seed, &format!("{database}{suffix}"))
}

/// The kind and the name of the database whose dumps lie in a folder. `folder` is the last part of [`folder_of`].
pub fn database_of(folder: &str) -> Option<(AddonKind, &str)> {
    AddonKind::ALL.into_iter().find_map(|kind| {
        let name = folder.strip_suffix(kind.engine()?.folder_suffix)?;
        crate::names::check(name).is_ok().then_some((kind, name))
    })
}

/// The secret of the age key that opens a project's dumps, in hex. `key` is the installation's.
pub fn secret(key: &[u8], namespace: &str, seed: &[u8]) -> String {
    keyed(key, &format!("dumps {namespace} {}", hex::encode(seed)))
}

/// The name of the backup that is begun at this time. Names sort by time.
pub fn name(begun: Timestamp) -> String {
    begun.strftime(NAME).to_string()
}

/// When the backup of this name was begun, if it is such a name.
pub fn begun(text: &str) -> Option<Timestamp> {
    let time = jiff::civil::DateTime::strptime(NAME, text).ok()?;
    jiff::tz::Offset::UTC.to_timestamp(time).ok().filter(|time| name(*time) == text)
}

/// Checks the fields of a `recovery` that choose its backup, and returns the time.
pub(crate) fn check_recovery(backup: Option<&str>, target_time: Option<&str>) -> Result<Option<Timestamp>, String> {
    if let Some(name) = backup.filter(|name| begun(name).is_none()) {
        return Err(format!("recovery.backup: expected a name such as \"20260301-020000\", found {name:?}"));
    }
    let time = |text: &str| {
        text.parse::<Timestamp>().map_err(|_| {
            format!("recovery.targetTime: expected a time such as \"2026-03-01T12:00:00Z\", found {text:?}")
        })
    };
    target_time.map(time).transpose()
}

/// The error for a record whose `format` is newer than the `supported` one.
pub(crate) fn later_format(format: u64, supported: u32) -> Problem {
    hinted(format!("the backup has format {format}, but this version reads {supported}"), "upgrade the platform")
}

/// What a dump's record says about it. That is not encrypted, so it names nothing that the database holds.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
pub struct Proof {
    /// [`FORMAT`].
    pub format: u32,
    /// The major version of `pg_dump`. An older PostgreSQL cannot restore the dump. MariaDB 11.8 has 1108.
    pub version: u32,
    /// How many tables were compared.
    pub tables: u64,
    /// Their rows together.
    pub rows: u64,
    /// A SHA-256 over the name of each table with the number of its rows.
    pub counts: String,
}

impl Proof {
    /// Reads the field `about` of a proved dump's record. [`About::parse`] reads that of any.
    pub fn parse(about: &serde_json::Value) -> Result<Self, String> {
        match about["format"].as_u64() {
            Some(format) if format > FORMAT.into() => Err(later_format(format, FORMAT).line()),
            _ => Self::deserialize(about)
                .map_err(|error| format!("the backup's record has no verification result: {error}")),
        }
    }

    /// Such as `3 tables with 1 row`.
    pub fn contents(&self) -> String {
        let some = |count: u64, what: &str| format!("{count} {what}{}", if count == 1 { "" } else { "s" });
        format!("{} with {}", some(self.tables, "table"), some(self.rows, "row"))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn another_seed_or_namespace_gives_another_folder_and_key() {
        assert_eq!(folder("app-shop", b"abc", "db"), "databases/app-shop/ba7816bf8f01cfea/db/");
        assert_ne!(folder("app-shop", b"abd", "db"), folder("app-shop", b"abc", "db"));
        let own = secret(b"key", "app-shop", b"abc");
        assert_eq!(own, keyed(b"key", "dumps app-shop 616263"));
        assert!(own != secret(b"key", "app-shop", b"abd") && own != secret(b"key", "app-blog", b"abc"));
    }

    #[test]
    fn the_name_of_a_folder_gives_its_database() {
        for kind in AddonKind::ALL.into_iter().filter(|kind| kind.is_database()) {
            let folder = folder_of(kind, "app-shop", b"abc", "db");
            assert_eq!(database_of(folder.split('/').nth(3).unwrap()), Some((kind, "db")));
        }
        assert_eq!(database_of("db.other"), None);
    }

    #[test]
    fn a_name_is_a_time_and_nothing_else() {
        assert_eq!(begun("20260301-020000"), "2026-03-01T02:00:00Z".parse().ok());
        assert_eq!(["../20260301-020000", "20260301-020000/", "2026-03-01"].map(begun), [None; 3]);
    }

    #[test]
    fn a_wrong_recovery_names_its_field() {
        assert_eq!(check_recovery(Some("20260301-020000"), None), Ok(None));
        assert_eq!(check_recovery(None, Some("2026-03-01T02:00:00Z")), Ok(begun("20260301-020000")));
        assert!(check_recovery(Some("../other"), None).unwrap_err().starts_with("recovery.backup: "));
        assert!(check_recovery(None, Some("2026-03-01")).unwrap_err().starts_with("recovery.targetTime: "));
    }

    #[test]
    fn a_newer_proof_is_refused_by_its_format() {
        assert!(Proof::parse(&json!({"format": 2})).unwrap_err().contains("has format 2"));
        assert!(Proof::parse(&json!(null)).unwrap_err().contains("has no verification result"));
        let stored = json!({"format": 1, "version": 17, "tables": 1, "rows": 3, "counts": "ab", "later": true});
        assert_eq!(Proof::parse(&stored).unwrap().contents(), "1 table with 3 rows");
    }
}
