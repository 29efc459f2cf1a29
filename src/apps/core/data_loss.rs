//! What controllers, commands and notifications agree on about data whose disk was wiped or replaced. Pure.
//!
//! Whoever notices the loss sets the condition `DataLost`, which keeps the object failed and its backups paused. It
//! ends when the disk comes back, or when a person answers it with `restore` or `accept-empty`. The controller then
//! deletes the old disk, and treats the object as a new one, which begins from its `spec.recovery` if it has one.
//!
//! | Loss | Noticed by |
//! |---|---|
//! | the files of a database or a Redis | the script that starts its server, and its probe |
//! | a bucket | the controller, when Garage no longer knows it |
//! | the files of a volume, or a whole folder | the node's agent, through [`MARKER`] |
//! | a claim | the controller |

use bko_base::condition;
use bko_workload::fields::MetadataExt as _;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};

use crate::api::RESTORED;
use crate::data_kind::DataKind;
use crate::facts::VERIFIED_ORIGIN;

/// The type of the condition, and the reason of `Ready` while nobody has answered it.
pub const DATA_LOST: &str = "DataLost";
/// The reason of `Ready` after the answer, until the old disk is gone.
pub const REPLACING_DISK: &str = "ReplacingDisk";
/// The annotation with a person's answer. It holds the [`id`] of the loss, and so counts for no later one.
pub const ANSWER: &str = "shpyrd.io/replace-disk";
/// The file at the top of a volume that stays when an app deletes its own files.
pub const MARKER: &str = ".bko-volume";
/// The annotation of a claim that records where and when the node's agent saw its folder.
pub const FOLDER_SEEN: &str = "shpyrd.io/folder-seen";
/// The annotation of a claim whose folder is no longer the one that was seen. It holds the reason of a [`Cause`].
pub const FOLDER_LOST: &str = "shpyrd.io/folder-lost";

/// How data was lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// The disk is there without the data.
    Wiped,
    /// The node no longer has the claim's folder.
    FolderMissing,
    /// The claim or its PersistentVolume was deleted.
    ClaimDeleted,
}

impl Cause {
    /// The reason of the condition `DataLost`.
    pub fn reason(self) -> &'static str {
        match self {
            Self::Wiped => "DiskWiped",
            Self::FolderMissing => "FolderMissing",
            Self::ClaimDeleted => "ClaimDeleted",
        }
    }

    /// What the node's agent has found wrong with the folder of a claim.
    pub fn of_claim(claim: &ObjectMeta) -> Option<Self> {
        let reason = claim.annotation(FOLDER_LOST)?;
        [Self::Wiped, Self::FolderMissing].into_iter().find(|cause| cause.reason() == reason)
    }

    /// The condition for this loss of the object `name` in the project `app`.
    pub fn condition(self, kind: DataKind, app: &str, name: &str, now: Timestamp) -> Condition {
        let what = match self {
            Self::Wiped => "its disk was wiped or replaced",
            Self::FolderMissing => "its folder is missing on the node",
            Self::ClaimDeleted => "its volume claim or its disk was deleted",
        };
        let (restore, verb) = (restore_command(kind, app, name), kind.verb());
        let message = format!(
            "the data of the {} {name} is gone, because {what}; `{restore}` replaces the disk and restores the newest \
             backup, and `bko-install app {verb} accept-empty {name} --app {app}` continues without the data",
            kind.row().noun
        );
        condition::new(DATA_LOST, true, self.reason(), &message, None, now)
    }
}

/// The command that restores lost data under its own name.
pub fn restore_command(kind: DataKind, app: &str, name: &str) -> String {
    format!("bko-install app {} restore {name} --as {name} --app {app}", kind.verb())
}

/// The condition of an object whose data is lost.
pub fn find(conditions: &[Condition]) -> Option<&Condition> {
    condition::find_true(conditions, DATA_LOST)
}

/// Tells one loss from all others of the same object.
pub fn id(loss: &Condition) -> String {
    loss.last_transition_time.0.as_second().to_string()
}

/// Whether a person has decided to give up the disk of an object whose data is lost.
pub fn is_answered(object: &ObjectMeta, conditions: &[Condition]) -> bool {
    find(conditions).is_some_and(|loss| object.annotation(ANSWER) == Some(id(loss).as_str()))
}

/// Removes the loss, and what the conditions say of an earlier restore, once the old disk is given up.
pub fn start_over(conditions: &mut Vec<Condition>) {
    conditions.retain(|condition| ![DATA_LOST, RESTORED, VERIFIED_ORIGIN].contains(&condition.type_.as_str()));
}
