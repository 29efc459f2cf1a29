//! What the controller tells the Job of a backup or a restore, and what the Job answers. Pure.
//!
//! Each step is a container that runs `bko-install app-agent dump STEP`, once the one before it has succeeded.

use bko_apps_core::config::Place;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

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
/// Its file with the project's [`secret`](super::secret).
pub const KEY: &str = "key";
/// Its file with the authority of the database's certificate, which is empty if there is none. The Secret with the URL
/// of an external database has it under the same key.
pub const CA: &str = "ca.crt";
/// The key in that Secret for a URL that only backups use.
pub const BACKUP_URL: &str = "backup-url";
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
    /// A member of the URL's user, with the same password, from whom row-level security hides nothing.
    pub reader: Option<String>,
    /// For a restore: what cannot be restored is left out and named.
    pub skips_errors: bool,
    /// For a backup: the disk space of the scratch server, beyond which the pod would be evicted.
    pub disk_bytes: Option<u64>,
    /// For a backup without the step `prove`: how that step has ended the Job before this one.
    pub lost_proof: Option<String>,
}

/// The termination message of the last step, as JSON. That of a step that fails is a sentence.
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
}
