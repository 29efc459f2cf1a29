//! The backup method of volumes, buckets and persistent Redis stores: snapshots in a restic repository.
//!
//! In: a [`BackupSource`], and what was [`Observed`] around it. Out: writes. IO: none.
//!
//! The volume or add-on itself is created by its own reconciler. This module writes only the list of backups and the
//! conditions about backups and restores, from which that reconciler derives `status.phase`.
//!
//! | | |
//! |---|---|
//! | `observed`, `site` | the inputs: the source's Jobs, and its project's quotas and nodes |
//! | `last_user` | the user of a destroyed app, who still owns the files |
//! | `pass` | the plan while it is being made |
//! | `method`, `restore`, `fetch` | how to back up, to restore, and to open a backup for reading single files |
//! | `run` | runs the one or two Jobs that each of these needs |
//! | `writers` | stops the processes that write to a volume while it is read |
//! | `pod`, `claim`, `snapshot` | build the Jobs, mount the claim, and take a snapshot of it |

mod claim;
mod fetch;
mod last_user;
mod method;
mod observed;
mod pass;
mod pod;
mod restore;
mod run;
mod site;
mod snapshot;
#[cfg(test)]
mod tests;
mod writers;

use bko_apps_core::api::{BACKUPS, FETCH, RESTORED, annotation};
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::config::Config;
use bko_apps_core::data_loss;
use bko_apps_core::facts::VERIFIED_ORIGIN;
use bko_apps_core::reconcile::Settings;
use bko_base::condition;
use bko_workload::fields::MetadataExt as _;
use jiff::Timestamp;

pub use self::last_user::LastUser;
pub use self::observed::{Observed, Side};
use self::pass::{Restic, ResticPass};
pub use self::site::Site;
use super::planner;
use crate::pass::{Plan, hash};
use crate::restic::Kind;

/// The value of the label `shpyrd.io/data` on a source's Jobs. It has no uid in it, because a later object of the same
/// name uses the same repository.
pub fn tag(kind: Kind, namespace: &str, name: &str) -> String {
    hash(&format!("{namespace}/{}/{name}", kind.word()))
}

/// Whether two versions of a source lead to the same plan. It ignores fields such as a bucket's usage.
pub fn is_unchanged(old: &BackupSource, new: &BackupSource) -> bool {
    let (before, after) = (&old.metadata, &new.metadata);
    (&before.uid, before.generation, &before.annotations) == (&after.uid, after.generation, &after.annotations)
        && (&old.phase, &old.conditions, &old.data) == (&new.phase, &new.conditions, &new.data)
}

/// Whether a source certainly needs no backup, restore or cleanup, so that nothing has to be read for it.
pub fn is_idle(source: &BackupSource, config: &Config) -> bool {
    let is_asked =
        [annotation::BACKUP_AT, annotation::FETCH].iter().any(|name| source.metadata.annotation(name).is_some());
    let has_state = [BACKUPS, RESTORED, FETCH].iter().any(|type_| condition::find(&source.conditions, type_).is_some());
    let is_scheduled = config.backup.volumes && source.keeps_data();
    // Without a phase, the plan that creates the object has not run yet.
    source.phase.is_none()
        || !(is_scheduled || is_asked || has_state || source.recovery.is_some() || !source.data.backups.is_empty())
}

/// Plans the next writes for the restore, backups and file fetches of a volume, bucket or Redis. Returns `None` if the
/// caller must first read [`Observed::site`].
pub fn plan(source: &BackupSource, observed: &Observed, settings: &Settings, now: Timestamp) -> Option<Plan> {
    let Some(kind) = Kind::of(source.kind) else { return Some(Plan::default()) };
    let method = Restic::new(kind, observed, &settings.key);
    let mut pass = ResticPass::new(source, &settings.config, &observed.secrets, now, method);
    if source.recovery.is_none() && data_loss::find(&source.conditions).is_none() {
        pass.remove_condition(RESTORED);
        pass.remove_condition(VERIFIED_ORIGIN);
    }
    planner::keep(&mut pass);
    writers::release(&mut pass);
    fetch::keep(&mut pass);
    pass.finish()
}
