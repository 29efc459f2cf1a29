//! Plans the backups and restores of volumes, buckets and persistent Redis stores. Each of these is a *backup source*.
//!
//! In: a [`BackupSource`], and what was [`Observed`] around it. Out: writes. IO: none.
//!
//! The volume or add-on itself is created by its own reconciler. This module writes only the list of backups and the
//! conditions about backups and restores, from which that reconciler derives `status.phase`.
//!
//! | | |
//! |---|---|
//! | `source`, `observed`, `site` | the inputs: the object, its Jobs, and its project's quotas and nodes |
//! | `last_user` | the user of a destroyed app, who still owns the files |
//! | `pass` | the plan while it is being made |
//! | `backups`, `restore`, `fetch` | when to back up, to restore, and to open a backup for reading single files |
//! | `run` | runs the one or two Jobs that each of these needs |
//! | `writers` | stops the processes that write to a volume while it is read |
//! | `pod`, `claim`, `snapshot` | build the Jobs, mount the claim, and take a snapshot of it |

mod backups;
mod claim;
mod fetch;
mod last_user;
mod observed;
mod pass;
mod pod;
mod restore;
mod run;
mod site;
mod snapshot;
mod source;
#[cfg(test)]
mod tests;
mod writers;

use bko_apps_core::api::{BACKUPS, FETCH, RESTORED, annotation};
use bko_apps_core::config::Config;
use bko_apps_core::data_loss;
use bko_apps_core::reconcile::Settings;
use bko_base::condition;
use jiff::Timestamp;

pub use self::backups::{check, due, has_failed, is_opted_out, trouble};
pub use self::last_user::LastUser;
pub use self::observed::{Observed, Side};
use self::pass::BackupPass;
pub use self::site::Site;
/// The former name of [`BackupSource`], kept for compatibility.
pub use self::source::BackupSource as Holding;
pub use self::source::{BackupSource, kind_name, tag};
use crate::pass::Plan;

/// Whether a source certainly needs no backup, restore or cleanup, so that nothing has to be read for it.
pub fn is_idle(source: &BackupSource, config: &Config) -> bool {
    let is_asked = [annotation::BACKUP_AT, annotation::FETCH].iter().any(|name| source.annotation(name).is_some());
    let has_state = [BACKUPS, RESTORED, FETCH].iter().any(|type_| condition::find(&source.conditions, type_).is_some());
    let is_scheduled = config.backup.volumes && source.keeps_data();
    // Without a phase, the plan that creates the object has not run yet.
    source.phase.is_none()
        || !(is_scheduled || is_asked || has_state || source.recovery.is_some() || !source.data.backups.is_empty())
}

/// Plans the next writes for the restore, backups and file fetches of a volume, bucket or Redis. Returns `None` if the
/// caller must first read [`Observed::site`].
pub fn plan(source: &BackupSource, observed: &Observed, settings: &Settings, now: Timestamp) -> Option<Plan> {
    let mut pass = BackupPass::new(source, observed, settings, now);
    // A restore waits for the disk that replaces a lost one.
    let is_filled = data_loss::find(&source.conditions).is_none() && restore::keep(&mut pass);
    backups::keep(&mut pass, is_filled);
    writers::release(&mut pass);
    fetch::keep(&mut pass);
    pass.finish()
}
