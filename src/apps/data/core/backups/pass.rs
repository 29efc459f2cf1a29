//! Collects the decisions of one pass over the backups of a source: its new status, and the writes around that.
//!
//! In: the source, and each decision. Out: conditions, the list of backups, and writes. IO: none.

use std::time::Duration;

use bko_apps_core::api::DataStatus;
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::config::Config;
use bko_base::write::Write;
use bko_base::{condition, printable};
use bko_workload::fields::MetadataExt as _;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::planner::Method;
use crate::dump::listing::{self, Listing};
use crate::own;

/// The longest message of a condition or an Event.
pub(super) const MAX_MESSAGE_CHARS: usize = 1000;

/// The inputs and the unfinished results of one round of reconciling a source's backups with the method `M`.
pub(super) struct BackupPass<'a, M> {
    /// The source as it was before this pass.
    pub(super) source: &'a BackupSource,
    pub(super) config: &'a Config,
    /// All Secrets of the project.
    pub(super) secrets: &'a [Secret],
    pub(super) now: Timestamp,
    /// The conditions that the status will have.
    pub(super) conditions: Vec<Condition>,
    /// The backups that the status will list.
    pub(super) data: DataStatus,
    /// The writes that follow the status, such as Events, which the status keeps the next pass from repeating.
    pub(super) after: Vec<Write>,
    pub(super) method: M,
}

impl<'a, M: Method<'a>> BackupPass<'a, M> {
    pub(super) fn new(
        source: &'a BackupSource,
        config: &'a Config,
        secrets: &'a [Secret],
        now: Timestamp,
        method: M,
    ) -> Self {
        let (conditions, data) = (source.conditions.clone(), source.data.clone());
        Self { source, config, secrets, now, conditions, data, after: Vec::new(), method }
    }

    pub(super) fn has_location(&self) -> bool {
        !self.config.backup.url.is_empty()
    }

    /// Whether the project has the seed of its backup keys. Without it, the project has no backups.
    pub(super) fn has_seed(&self) -> bool {
        crate::jobs::seed::find(self.secrets).is_ok()
    }

    /// What the backup location held of the project when it was last read.
    pub(super) fn listing(&self) -> Listing {
        let secret = self.secrets.iter().find(|secret| secret.metadata.name() == listing::SECRET);
        secret.and_then(Listing::of).unwrap_or_default()
    }

    /// Asks for another pass after at most this time.
    pub(super) fn again(&mut self, after: Duration) {
        self.method.plan().again_within(after);
    }

    /// Records an Event after the status.
    pub(super) fn event(&mut self, is_warning: bool, reason: &str, message: &str) {
        let message = printable::line(message, MAX_MESSAGE_CHARS);
        self.after.push(own::event(is_warning, reason, message));
    }

    /// A condition as it was before this pass.
    pub(super) fn old_condition(&self, type_: &str) -> Option<&'a Condition> {
        condition::find(&self.source.conditions, type_)
    }

    /// Sets a condition. Returns whether its reason has changed.
    pub(super) fn set_condition(&mut self, type_: &str, holds: bool, reason: &str, message: &str) -> bool {
        let message = printable::line(message, MAX_MESSAGE_CHARS);
        condition::set(&mut self.conditions, condition::new(type_, holds, reason, &message, None, self.now));
        self.old_condition(type_).is_none_or(|old| old.reason != reason)
    }

    pub(super) fn remove_condition(&mut self, type_: &str) {
        self.conditions.retain(|condition| condition.type_ != type_);
    }
}
