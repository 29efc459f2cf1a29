//! `cluster backup`, `backups` and `restore`. Each family says what it contributes; this names none.
//! `cluster setup` is here too, because it ends with a backup or a restore.
//!
//! In: the families' [`Contributor`]s, and a command line. Out: archives, or an installation. IO: the API server, S3,
//! files.

pub mod api;
mod backup;
mod backups;
mod blobs;
mod cli;
mod contract;
mod failpoint;
mod family;
mod flags;
mod health;
mod installation;
mod key;
mod keys;
mod latest;
mod layout;
mod local;
mod location;
mod note;
mod outcome;
mod own_key;
mod ownership;
mod recovery;
mod restore;
mod setup;
mod shelf;
mod summary;

pub use backup::{BackupArgs, expiry};
pub use backups::BackupsArgs;
pub use bko_backup::local::{Coverage, FOLDER as LOCAL_FOLDER};
pub use cli::Verb;
pub use contract::{
    Blobs, Closing, Conflict, Contents, Contribution, Contributor, Data, Held, Opener, Reader, Restore, Saved, Saving,
    Stage, StateDir, Step, Steps, Unverified, Verdict,
};
pub use family::FAMILY;
pub use flags::InstallationArgs;
pub use health::{absence, health, next_steps, trouble};
pub use installation::Installation;
pub use key::KeyArgs;
pub use keys::homes;
pub use local::{coverage_notice, prepare_local_folder};
pub use location::command::LocationArgs;
pub use location::form::{BucketForm, TestedBucket};
pub use location::{Candidate, writer_id};
pub use outcome::{Attempt, Changes, Listed, Outcome, Status, status};
pub use recovery::{RECOVERY_FILE, RecoveryFile, RecoveryFileArgs, recovery_text, write_recovery_file};
pub use restore::RestoreArgs;
pub use setup::SetupArgs;
