//! What snapshots and growth share: the pause of an idle daemon, and their part of the status. Pure.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::StatefulSet;

use crate::api::{BuildProject, BuildProjectStatus, Tier};
use crate::cached::CachedClaim;
use crate::events::{DaemonEvent, EventType};
use crate::key::clone;
use crate::names::DAEMON_PREFIX;
use crate::settings::Settings;
use crate::status::{UndatedCondition, holds_since};
use crate::{build, lifecycle};

/// The newest snapshot can be used. Present on projects that ask for snapshots.
pub const SNAPSHOT_READY: &str = "SnapshotReady";
/// The volume is growing. False if it should and cannot, and absent otherwise.
pub const VOLUME_RESIZING: &str = "VolumeResizing";

/// The longest time that a hot daemon stays down for a snapshot.
pub const PAUSE: Duration = Duration::from_secs(90);
/// A pause that did not help is repeated after this long.
pub(crate) const PAUSES_APART: Duration = Duration::from_secs(900);

/// Whether this is the key of a fork or a clone, whose cache is disposable.
pub fn is_copy(key: &str) -> bool {
    key.starts_with("fork") || clone::split(key).is_some()
}

/// The key of the project whose cache's claim has this name.
pub fn key_of_claim(name: &str) -> Option<&str> {
    name.strip_prefix("cache-")?.strip_suffix("-0")?.strip_prefix(DAEMON_PREFIX)
}

/// Whether a claim has its volume and is not being deleted.
pub fn is_bound(claim: &CachedClaim) -> bool {
    claim.status.phase == "Bound" && claim.metadata.deletion_timestamp.is_none()
}

/// Whether a StatefulSet has been at zero since the gate closed at `epoch`, and its pod is gone.
/// Every start raises its epoch.
pub fn is_at_rest(set: &StatefulSet, epoch: i64) -> bool {
    let ended =
        set.status.as_ref().is_some_and(|s| s.replicas == 0 && s.observed_generation == set.metadata.generation);
    ended && set.spec.as_ref().and_then(|spec| spec.replicas) == Some(0) && build::epoch(set) <= epoch
}

/// Whether no build is in flight.
pub fn is_idle(project: &BuildProject, settings: &Settings, now: Timestamp) -> bool {
    project.status.iter().all(|status| lifecycle::live_entries(status, settings.max_build, now).next().is_none())
}

/// How long a paused hot daemon may still stay down. A build ends the pause.
pub fn pause_left(project: &BuildProject, settings: &Settings, now: Timestamp) -> Option<Duration> {
    let status = project.status.as_ref()?;
    let pause = status.last_pause.as_ref().filter(|pause| status.gate.closed && pause.epoch == status.gate.epoch)?;
    let left = PAUSE.saturating_sub(distance(pause.since.0, now));
    (project.spec.tier == Tier::Hot && !left.is_zero() && is_idle(project, settings, now)).then_some(left)
}

/// How long until the last pause may be repeated.
pub(crate) fn next_pause_in(project: &BuildProject, now: Timestamp) -> Duration {
    let pause = project.status.as_ref().and_then(|status| status.last_pause.as_ref());
    pause.map_or(Duration::ZERO, |pause| PAUSES_APART.saturating_sub(distance(pause.since.0, now)))
}

/// In either direction, so that a time from a wrong clock holds nothing for long.
fn distance(then: Timestamp, now: Timestamp) -> Duration {
    now.duration_since(then).unsigned_abs()
}

/// Whether the status says that the volume should grow and cannot.
pub fn cannot_grow(project: &BuildProject) -> bool {
    project.status.iter().flat_map(|s| &s.conditions).any(|c| c.type_ == VOLUME_RESIZING && c.status == "False")
}

/// What snapshots or growth report of a project.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VolumeReport {
    /// [`SNAPSHOT_READY`], [`VOLUME_RESIZING`] or [`VOLUME_REACHABLE`](crate::lost_node::VOLUME_REACHABLE).
    pub type_: &'static str,
    /// That condition; `None` removes it.
    pub condition: Option<UndatedCondition>,
    /// The new `lastSnapshot`; `None` leaves it.
    pub last_snapshot: Option<String>,
    /// Generation of the project that this report is about.
    pub generation: i64,
}

impl VolumeReport {
    /// A report of one condition.
    pub fn new(project: &BuildProject, type_: &'static str, condition: Option<UndatedCondition>) -> Self {
        Self { type_, condition, last_snapshot: None, generation: project.metadata.generation.unwrap_or(0) }
    }

    /// Sets the reported fields.
    pub fn apply(&self, status: &mut BuildProjectStatus, now: Timestamp) {
        match &self.condition {
            Some(condition) => condition.apply(&mut status.conditions, self.generation, now),
            None => status.conditions.retain(|condition| condition.type_ != self.type_),
        }
        if let Some(name) = &self.last_snapshot {
            status.last_snapshot.clone_from(name);
        }
    }

    /// The Event for the change from the previous status.
    pub fn event(&self, before: &BuildProjectStatus) -> Option<DaemonEvent> {
        let Some(new) = &self.condition else {
            let grown = self.type_ == VOLUME_RESIZING && holds_since(before, VOLUME_RESIZING).is_some();
            let note = "the volume has the requested size";
            return grown.then(|| DaemonEvent::Volume(EventType::Normal, "VolumeResized", note.to_owned()));
        };
        let known = before.conditions.iter().any(|old| old.type_ == new.type_ && old.reason == new.reason);
        let silent = known || matches!(new.reason, "NoSnapshotYet" | "SnapshotPending");
        let type_ = if new.holds { EventType::Normal } else { EventType::Warning };
        (!silent).then(|| DaemonEvent::Volume(type_, new.reason, new.message.clone()))
    }
}
