//! `cluster backup`, `backups` and `restore`. Each family says what it contributes; this names none.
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
mod note;
mod outcome;
mod ownership;
mod restore;
mod shelf;
mod summary;

pub use backup::{BackupArgs, expiry};
pub use backups::BackupsArgs;
pub use cli::Verb;
pub use contract::{
    Blobs, Closing, Conflict, Contents, Contribution, Contributor, Data, Held, Opener, Reader, Restore, Saved, Saving,
    Stage, StateDir, Step, Steps, Verdict,
};
pub use family::FAMILY;
pub use flags::InstallationArgs;
pub use health::{absence, health};
pub use installation::Installation;
pub use key::KeyArgs;
pub use keys::homes;
pub use outcome::{Attempt, Changes, Listed, Outcome, Status, status};
pub use restore::RestoreArgs;
