//! Implements the planner's `Method` for restic: when the backups of a volume, a bucket or a Redis are paused, and how
//! one is taken.
//!
//! In: a pass over this backup source. Out: Jobs, and the result of a backup. IO: none.

use bko_apps_core::api::{READY, Recovery};
use bko_apps_core::data_loss::{self, Cause};
use bko_base::quantity::Quantity;
use bko_base::{condition, quantity};
use jiff::Timestamp;

use super::pass::{Restic, ResticPass};
use super::pod::Purpose;
use super::run::{self, Task};
use super::site::capacity;
use super::{restore, writers};
use crate::backups::health::{NO_DATA, OPTED_OUT};
use crate::backups::history::StoredBackup;
use crate::backups::planner::{IDLE_INTERVAL, Method, Pause};
use crate::backups::restore::Target;
use crate::job_failure::{Failure, Reason};
use crate::jobs::{Outcome, seed};
use crate::location::DRILL;
use crate::pass::Plan;
use crate::restic::Kind;
use crate::restic::job::{Order, Report};

/// The bytes that a backup of even the smallest volume may upload. Some storage lets a volume exceed its size.
const MIN_UPLOAD_LIMIT: u64 = 100 << 30;

impl<'a> Method<'a> for Restic<'a> {
    const NOUN: &'static str = "data";
    const WAITS_FOR_RESTORE: bool = false;

    fn plan(&mut self) -> &mut Plan {
        &mut self.plan
    }

    fn restore(pass: &mut ResticPass<'a>, recovery: &'a Recovery, target: Result<Target, String>) {
        // A restore waits for the disk that replaces a lost one.
        if data_loss::find(&pass.conditions).is_none() {
            restore::advance(pass, recovery, target);
        }
    }

    fn pause(pass: &mut ResticPass<'a>) -> Option<Pause> {
        if let Some(failure) = exclusion(pass) {
            return Some(Pause { obstacle: Some(failure), condition: None });
        }
        let no_data_reason = no_data_reason(pass);
        let condition = if is_opted_out(pass) {
            (OPTED_OUT, "the data is backed up only on request".into())
        } else {
            let why = no_data_reason?;
            pass.again(IDLE_INTERVAL);
            (NO_DATA, why.into())
        };
        Some(Pause { obstacle: no_data_reason.map(Failure::other), condition: Some(condition) })
    }

    fn prepare(pass: &mut ResticPass<'a>) -> bool {
        let (namespace, observed) = (pass.source.namespace(), pass.method.observed);
        exclusion(pass).is_some()
            || seed::ensure(namespace, &observed.secrets, &observed.random, &mut pass.method.plan.writes)
    }

    fn is_backup_needed(pass: &ResticPass<'a>) -> bool {
        // A copy has data from the start, and the backups of its source expire without regard to it.
        pass.source.is_copy() && pass.data.backups.is_empty() && !is_opted_out(pass)
    }

    fn in_use_since(pass: &ResticPass<'a>) -> Option<Timestamp> {
        condition::find_true(&pass.conditions, READY).map(|ready| ready.last_transition_time.0)
    }

    fn back_up(
        pass: &mut ResticPass<'a>,
        name: &str,
        retention_hours: Option<u32>,
    ) -> Result<Outcome<StoredBackup>, Failure> {
        // Twice, since what an outage has cut off is sent again.
        let size =
            pass.method.observed.claim.as_ref().and_then(capacity).and_then(Quantity::parse).map_or(0, Quantity::units);
        let most_bytes = u64::try_from(size).ok().map(|size| size.saturating_mul(2).max(MIN_UPLOAD_LIMIT));
        let data_uid = pass.source.metadata.uid.clone();
        let order = Order { name: Some(name.into()), retention_hours, data_uid, most_bytes, ..Order::default() };
        let source = pass.source.name();
        let is_second_attempt = writers::has_found_database(pass);
        let attempt = if is_second_attempt { format!("{name}-stopped") } else { name.into() };
        let outcome = match run::advance(pass, Task { purpose: Purpose::Backup, attempt, source, order }) {
            Err(failure) if failure.reason == Reason::RunningDatabase && !is_second_attempt => {
                writers::note_database(pass, &failure.message);
                Outcome::waiting("starting again, with the processes that write to the volume stopped")
            }
            outcome => outcome?,
        };
        Ok(outcome.map(|report| stored(report, pass.method.kind)))
    }
}

fn is_opted_out(pass: &ResticPass<'_>) -> bool {
    pass.source.is_opted_out(pass.method.observed.app.as_ref().map(|app| &app.spec))
}

/// Why this source is never backed up, not even on request.
fn exclusion(pass: &ResticPass<'_>) -> Option<Failure> {
    if !pass.has_location() {
        Some(Failure::no_location())
    } else if pass.config.drill {
        Some(Failure::other(DRILL))
    } else if !pass.config.backup.volumes {
        let hint = "ask an administrator to set the value backup.volumes to true";
        Some(Failure::other("backups of volumes, buckets and Redis are disabled in this installation").hint(hint))
    } else if pass.method.observed.is_preview {
        Some(Failure::other("the data of a preview is not backed up"))
    } else {
        (!pass.source.keeps_data()).then(|| Failure::other("a cache is not backed up"))
    }
}

/// Why the source has no data to back up yet. A backup of an empty disk would be mistaken for the newest state.
fn no_data_reason(pass: &ResticPass<'_>) -> Option<&'static str> {
    let claim = pass.method.observed.claim.as_ref().and_then(|claim| claim.status.as_ref()?.phase.as_deref());
    // The volume of a destroyed app has no condition about its loss.
    let folder = pass.method.observed.claim.as_ref().and_then(|claim| Cause::of_claim(&claim.metadata));
    if data_loss::find(&pass.conditions).is_some() || (folder.is_some() && !is_opted_out(pass)) {
        return Some("the disk was wiped or replaced, so the earlier backups stay the newest");
    }
    if pass.source.pending_recovery().is_some() {
        return Some("the data has not been restored from its backup yet");
    }
    match pass.method.kind {
        Kind::Bucket => pass.created_bucket().is_none().then_some("the bucket has not been created yet"),
        Kind::Volume | Kind::Redis => {
            claim.is_none_or(|phase| phase == "Pending").then_some("the volume has no disk yet")
        }
    }
}

/// Describes a stored backup for the list in the status.
fn stored(Report { contents, added, expired, warning, unproved, .. }: Report, kind: Kind) -> StoredBackup {
    let (described, added) = (contents.describe(kind), quantity::size(added));
    let summary = match &unproved {
        None => format!("{described}, read back from the backup location, which grew by {added}"),
        Some(why) => format!("the backup contains {described}, but is not verified: {why}"),
    };
    StoredBackup { is_verified: unproved.is_none(), summary, warning, bytes: contents.bytes, expired }
}
