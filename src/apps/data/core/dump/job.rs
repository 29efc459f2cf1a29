//! What the controller tells the Job of a backup or a restore, and what the Job answers. Pure.
//!
//! Each step is a container that runs `bko-install app-agent dump STEP`, once the one before it has succeeded.

use bko_apps_core::bindings::AddonKind;
use bko_apps_core::config::Place;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};

use super::Proof;

/// The variable that holds the [`Order`] as JSON.
pub const ORDER: &str = "BKO_DUMP";
/// The folder in which a step leaves the encrypted dump for the next.
pub const WORK: &str = "/work";
/// A folder for the scratch server and small files.
pub const SCRATCH: &str = "/scratch";
/// The Job's own Secret, of which a step sees what it needs.
pub const SECRETS: &str = "/run/bko/dump";
/// Its file with the database's URL.
pub const URL: &str = "url";
/// Its file with the URL of the role [`STREAMER`](super::log::STREAMER), for the steps that read the log or a base.
pub const LOG_URL: &str = "log-url";
/// Its file with the project's [`secret`](super::secret).
pub const KEY: &str = "key";
/// Its file with the SQL that scrubs the copy for a preview.
pub const SCRUB: &str = "scrub.sql";
/// Its key with the secret of the project that such a copy is of.
pub(crate) const SOURCE_KEY: &str = "source-key";
/// The folder in which the step `scrub` has that as [`KEY`].
pub const SOURCE: &str = "source";
/// Its file with the authority of the database's certificate, which is empty if there is none. The Secret with the URL
/// of an external database has it under the same key.
pub const CA: &str = "ca.crt";
/// The key in that Secret for a URL that only backups use.
pub const BACKUP_URL: &str = "backup-url";
/// What the step `fetch` says if, and only if, the place holds neither a dump nor a base of that database.
pub const NO_BACKUP: &str = "this project has no verified backup of a database of that name";
/// How many backups the status of a database lists.
pub const LISTED: usize = 30;

/// What to do.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Order {
    /// Where dumps lie.
    pub place: Place,
    /// The database's [`folder`](super::folder) there.
    pub folder: String,
    /// The backup. Without one, a restore takes the newest.
    pub name: Option<String>,
    /// For a restore: the latest snapshot that will do.
    pub not_after: Option<Timestamp>,
    /// For a restore: a database that has tables is left as it is, and that is no failure.
    pub keeps_data: bool,
    /// For a backup: how much older the others may be. Without it, none is deleted.
    pub retention_hours: Option<u32>,
    /// For a backup: the UID of the data's object, which tells it from an earlier one of the same name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_uid: Option<String>,
    /// A member of the URL's user, with the same password, from whom row-level security hides nothing.
    pub reader: Option<String>,
    /// For a restore: what cannot be restored is left out and named.
    pub skips_errors: bool,
    /// For a backup: the disk space of the scratch server, beyond which the pod would be evicted.
    pub disk_bytes: Option<u64>,
    /// For a backup without the step `prove`: the encoded `Failure` with which that step has killed the previous Job.
    pub lost_proof: Option<String>,
    /// For the steps of the log and its bases. A restore with it and without a name may replay the log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log: Option<LogOrder>,
    /// For a restore of another app's dump, which must pass the step `scrub`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub scrub: Option<Scrub>,
    /// Whether the database is a MariaDB, and not a PostgreSQL.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_mariadb: bool,
    /// For a restore into the scratch server of a rehearsal: its last statement reports its success there.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub announces_end: bool,
}

impl Order {
    /// Sets the kind of the database.
    #[must_use]
    pub fn with_kind(self, kind: AddonKind) -> Self {
        Self { is_mariadb: kind == AddonKind::MariaDb, ..self }
    }

    /// The kind of the database.
    pub fn kind(&self) -> AddonKind {
        if self.is_mariadb { AddonKind::MariaDb } else { AddonKind::Postgres }
    }
}

/// What is particular to the copy for a preview.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
pub struct Scrub {
    /// The extensions that a superuser makes in the scratch server.
    pub extensions: Vec<String>,
    /// Of the SQL. It tells a Job that has an earlier one.
    pub hash: String,
}

impl Scrub {
    /// For this SQL.
    pub fn new(extensions: Vec<String>, sql: &str) -> Self {
        Self { extensions, hash: hex::encode(Sha256::digest(sql)) }
    }
}

/// What is particular to the log.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct LogOrder {
    /// The database's [`folder`](super::log::folder) of the log.
    pub folder: String,
    /// How often a log that has grown is stored. All other times of the stream are multiples of it.
    pub interval_seconds: u32,
    /// The most of the log that waits on the pod's disk. With its own files, the folder takes up to three segments more.
    pub spool_bytes: u64,
    /// The port that accepts connections while the log is being stored, for a probe.
    pub ready_port: Option<u16>,
}

impl Default for LogOrder {
    fn default() -> Self {
        Self { folder: String::new(), interval_seconds: 15, spool_bytes: 256 << 20, ready_port: None }
    }
}

/// The termination message of the last step, as JSON. A step that fails writes a `Failure`.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// The backup that was stored or restored.
    pub name: String,
    /// Its size in the place.
    pub bytes: u64,
    /// What it holds.
    pub proof: Proof,
    /// The newest [`LISTED`] backups that retention has deleted.
    pub expired: Vec<String>,
    /// Why retention has not finished, why nothing was restored, or how a restored database differs from its source.
    pub warning: Option<String>,
    /// Why the proof of a backup has failed, and the remedy. The dump is stored all the same.
    pub unproved: Option<String>,
    /// For a restore that has replayed the log: the time that the database has returned to. `name` is then the base.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub instant: Option<Timestamp>,
    /// For a restore: whether the place has later data that it could not use. The warning says which.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_later_data: bool,
}
