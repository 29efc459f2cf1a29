//! Collects the decisions of one pass over the backups of a volume, a bucket or a Redis, and orders their writes.
//!
//! In: the backup source, what was observed around it, and each decision. Out: a [`Plan`]. IO: none.

use std::time::Duration;

use bko_apps_core::api::DataStatus;
use bko_apps_core::config::Config;
use bko_apps_core::reconcile::Settings;
use bko_base::{condition, printable};
use jiff::Timestamp;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use serde::Serialize;

use super::observed::Observed;
use super::site::Site;
use super::source::BackupSource;
use crate::jobs::{pod, seed};
use crate::pass::{Plan, Write};

const MAX_MESSAGE_CHARS: usize = 1000;

/// The inputs and the unfinished plan of one round of reconciling the backups of a volume, bucket or Redis.
pub(super) struct BackupPass<'a> {
    pub(super) source: &'a BackupSource,
    pub(super) observed: &'a Observed,
    pub(super) config: &'a Config,
    /// The installation's secret key, from which backup keys are derived together with each project's seed.
    pub(super) key: &'a [u8],
    pub(super) now: Timestamp,
    /// The conditions that the status will have.
    pub(super) conditions: Vec<Condition>,
    /// The backups that the status will list.
    pub(super) data: DataStatus,
    /// The Jobs to keep. All other Jobs of the source are deleted.
    pub(super) in_use: Vec<&'a Job>,
    plan: Plan,
    /// The Events to write after the status, which keeps the next pass from repeating them.
    pub(super) events: Vec<Write>,
    /// Whether the running backup needs the writers of its volume stopped.
    pub(super) stops_writers: bool,
    lacks_site: bool,
}

impl<'a> BackupPass<'a> {
    pub(super) fn new(
        source: &'a BackupSource,
        observed: &'a Observed,
        settings: &'a Settings,
        now: Timestamp,
    ) -> Self {
        Self {
            source,
            observed,
            config: &settings.config,
            key: &settings.key,
            now,
            conditions: source.conditions.clone(),
            data: source.data.clone(),
            in_use: Vec::new(),
            plan: Plan::default(),
            events: Vec::new(),
            stops_writers: false,
            lacks_site: false,
        }
    }

    pub(super) fn has_location(&self) -> bool {
        !self.config.backup.url.is_empty()
    }

    /// The project's pods, releases and quotas. If they were not read, the plan is discarded and made again with them.
    pub(super) fn site(&mut self) -> Option<&'a Site> {
        self.lacks_site |= self.observed.site.is_none();
        self.observed.site.as_ref()
    }

    /// Whether the project has the seed of its backup keys. Without it, the project has no backups.
    pub(super) fn has_seed(&self) -> bool {
        seed::find(&self.observed.secrets).is_ok()
    }

    /// Creates the seed of the project's backup keys, unless it exists. Returns whether it existed.
    pub(super) fn ensure_seed(&mut self) -> bool {
        seed::ensure(self.source.namespace(), &self.observed.secrets, &self.observed.random, &mut self.plan.writes)
    }

    pub(super) fn create(&mut self, object: &impl Serialize) {
        self.plan.writes.push(Write::create(object));
    }

    /// Asks for another pass after at most this time.
    pub(super) fn again(&mut self, after: Duration) {
        self.plan.again = Some(self.plan.again.map_or(after, |asked| asked.min(after)));
    }

    /// Asks for another pass as soon as another Job frees its slot.
    pub(super) fn await_slot(&mut self) {
        self.plan.awaits_slot = true;
    }

    /// Records an Event, provided that this pass changes the status.
    pub(super) fn event(&mut self, is_warning: bool, reason: &str, message: &str) {
        let message = printable::line(message, MAX_MESSAGE_CHARS);
        self.events.push(Write::Event { is_warning, reason: reason.into(), message });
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

    /// Completes the plan, or returns `None` if the project's pods, releases and quotas must be read first. Unused Jobs
    /// are deleted last, once the status has their outcome.
    pub(super) fn finish(mut self) -> Option<Plan> {
        if (&self.conditions, &self.data) != (&self.source.conditions, &self.source.data) {
            self.plan.writes.push(self.source.write_status(self.conditions, self.data));
            self.plan.writes.append(&mut self.events);
        }
        let jobs = self.observed.project.jobs.iter().chain(&self.observed.trusted.jobs);
        let unused = jobs.filter(|job| self.in_use.iter().all(|used| used.metadata != job.metadata));
        self.plan.writes.extend(unused.filter(|job| job.metadata.deletion_timestamp.is_none()).map(pod::delete));
        (!self.lacks_site).then_some(self.plan)
    }
}
