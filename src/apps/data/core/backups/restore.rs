//! What the restores of all kinds of data share: the backup that `spec.recovery` asks for, and the report of success.
//!
//! In: a recovery, or what a Job has restored. Out: a [`Target`], or the condition `Restored`. IO: none.

use bko_apps_core::api::{RESTORED, Recovery};
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::data_kind::BackupMethod;
use bko_base::{condition, dns};
use jiff::Timestamp;

use super::pass::BackupPass;
use crate::own;
use crate::{dump, names};

/// The backup that a restore asks for.
pub(super) struct Target {
    /// The backup's name. Without one, the restore takes the newest.
    pub(super) name: Option<String>,
    /// The latest time that the backup may have.
    pub(super) not_after: Option<Timestamp>,
    /// Whether the data is restored under its own name, so that data which already exists stays.
    pub(super) keeps_data: bool,
}

impl Target {
    /// Validates a source's `spec.recovery`.
    pub(super) fn of(source: &BackupSource, recovery: &Recovery) -> Result<Self, String> {
        // `recovery.from` becomes a part of a path in the backup location.
        let from = &recovery.from;
        match source.kind.row().backup_method {
            BackupMethod::Dump => names::check(from).map_err(|why| format!("recovery.from: {why}"))?,
            BackupMethod::Restic if dns::is_name(from) => {}
            BackupMethod::Restic => return Err(format!("recovery.from: expected a name, found {from:?}")),
        }
        let not_after = dump::check_recovery(recovery.backup.as_deref(), recovery.target_time.as_deref())?;
        Ok(Self { name: recovery.backup.clone(), not_after, keeps_data: !source.is_copy() })
    }
}

/// The message of the condition `Restored`: where the data came from, what it holds, and how it differs from the
/// original.
pub(super) fn describe(origin: &str, contents: &str, warning: Option<&str>) -> String {
    let warning = warning.map(|warning| format!("{}{warning}", dump::WARNING)).unwrap_or_default();
    format!("restored from {origin}: {contents}{warning}")
}

/// Ends a restore with the condition `Restored` and an Event.
pub(super) fn succeed<M>(pass: &mut BackupPass<'_, M>, is_warning: bool, message: String) {
    condition::set(&mut pass.conditions, condition::new(RESTORED, true, RESTORED, &message, None, pass.now));
    pass.after.push(own::event(is_warning, RESTORED, message));
}
