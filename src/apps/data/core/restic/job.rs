//! What the controller tells the Jobs that work with restic, and what they answer. Pure.
//!
//! Each step is a container that runs `bko-install app-agent restic STEP`. Only a pod of the project can mount a claim,
//! and it never has the bucket's key. So it works through a Job in the namespace of backups, which listens on [`PORT`].
//! There `bring` runs in the image of restic, `take` in that of the store, and the others in that of rclone. In the
//! project all run in that of restic.
//!
//! | | In the namespace of backups | In the project |
//! |---|---|---|
//! | back up a volume | `bring`, `back-up` | `save` |
//! | back up a bucket | `bring`, `back-up` | |
//! | back up a store | `take`, `bring`, `back-up` | |
//! | restore a volume or a store | `serve` | `fill` |
//! | restore a bucket | `bring`, `load` | |
//! | fetch one file or object | `serve` | `wait`, and in it `cat` |

use bko_apps_core::config::Place;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{Contents, Kind};

/// The variable that holds the [`Order`] as JSON.
pub const ORDER: &str = "BKO_RESTIC";
/// Where `back-up` of a volume and `serve` listen.
pub const PORT: u16 = 8000;
/// Where `save` and `fill` have the claim.
pub const DATA: &str = "/data";
/// A folder for restic's cache, the proof's copy of a repository, copies of SQLite databases, and the file of a store.
pub const SCRATCH: &str = "/scratch";
/// The Job's own Secret.
pub const SECRETS: &str = "/run/bko/restic";
/// Its file with the project's [`secret`](crate::dump::secret). No pod of the project has it.
pub const KEY: &str = "key";
/// Its file with the first repository's [`password`](super::password), for the pod of the project.
pub const PASSWORD: &str = "password";
/// Its file with a secret of this one run, which both Jobs have. It has at least 16 characters.
pub const TOKEN: &str = "token";
/// Its file with the password of a store, or with the key of a bucket as `ID:SECRET`.
pub const ACCESS: &str = "access";
/// How the message of a restore begins when the place was read, and has no backup at all of that data.
pub const NO_BACKUP: &str = "there is no backup";

/// What to do. A pod of the project gets only `kind`, `address`, `keeps_data`, `restore`, `empties`, `is_live` and
/// `is_trial`.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Order {
    /// What is backed up or restored.
    pub kind: Kind,
    /// Where backups lie.
    pub place: Place,
    /// The data's [`folder`](super::folder) there.
    pub folder: String,
    /// The backup. Without one, a restore takes the newest.
    pub name: Option<String>,
    /// For a restore: the latest time that will do.
    pub not_after: Option<Timestamp>,
    /// For a restore under the data's own name: data that is there stays, and an unproved backup is not passed over.
    pub keeps_data: bool,
    /// For `fill` and `load`: what all attempts of one restore share. Each replaces what the one before has left.
    pub restore: String,
    /// For a restore: it takes no backup, and only deletes what its earlier attempts have left.
    pub empties: bool,
    /// For `save`: the app may write to the files while they are read.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_live: bool,
    /// For `fill`: the copy is for a rehearsal, and must leave enough of the node's disk free.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_trial: bool,
    /// For a backup: how much older the others may be. Without it, none is deleted.
    pub retention_hours: Option<u32>,
    /// For a backup: the UID of the data's object, which tells it from an earlier one of the same name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub data_uid: Option<String>,
    /// For a backup: the size of [`SCRATCH`], beyond which the pod would be evicted.
    pub disk_bytes: Option<u64>,
    /// For the backup of a volume: how much the pod of the project may send and read.
    pub most_bytes: Option<u64>,
    /// In the project, `IP:PORT` of the other Job's pod. Else `HOST:PORT` of a store, or `http://HOST:PORT/BUCKET`.
    pub address: String,
    /// For `take`: `valkey` or `redis`.
    pub engine: String,
}

/// The termination message of `back-up`, `serve` and `load`, as JSON. A step that fails writes a `Failure`.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Report {
    /// The backup that was stored or restored. It is empty if data was kept.
    pub name: String,
    /// What it holds.
    pub contents: Contents,
    /// By how many bytes the repository has grown with it.
    pub added: u64,
    /// The newest [`LISTED`](crate::dump::job::LISTED) backups that retention has deleted.
    pub expired: Vec<String>,
    /// Why retention has not finished, why nothing was restored, or how the restored data differs.
    pub warning: Option<String>,
    /// Why a backup is not proved, and the remedy. It is stored all the same.
    pub unproved: Option<String>,
}
