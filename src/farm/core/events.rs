//! The steps of a daemon's life that are published as Kubernetes Events. Pure.

use bko_base::condition;

use crate::api::{BuildProjectStatus, Phase};
use crate::health::{DaemonFault, End};
use crate::provisioner::TenancyReason;
use crate::roll::Cause;
use crate::status::{DEGRADED, Report};
use crate::tenancy::TenancyRefusal;

/// One step, published once when it happens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DaemonEvent {
    /// The daemon's objects were made.
    Created,
    /// It left zero.
    ScaledUp,
    /// It takes builds.
    Ready,
    /// It went to zero because nothing wants it.
    ScaledToZero,
    /// It goes to zero before its idle time is over, because nodes are full.
    GaveWay,
    /// A changed template waits for builds to end.
    RollHeld,
    /// It goes through zero to come back with its template.
    Rolled(Cause),
    /// It cannot start, or cannot work as configured, until a person fixes the cause.
    Failed(DaemonFault),
    /// A container ended and was started again.
    Ended(End),
    /// BuildKit replaced a broken database.
    CacheLost,
    /// Something happened to a volume or its snapshots: type, reason and note.
    Volume(EventType, &'static str, String),
    /// An idle fork was deleted with its cache.
    Reaped,
    /// The clone with this key was made.
    CloneCreated(String),
    /// The clone with this key gets no more builds.
    CloneRetiring(String),
    /// An idle retiring clone was deleted with its cache.
    CloneReaped,
    /// A build was refused: it belongs to another repository, or its key collides with another project's.
    Denied(TenancyRefusal),
}

/// The content of a Kubernetes Event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    /// Whether somebody should look.
    pub type_: EventType,
    /// Why it happened, in one word.
    pub reason: &'static str,
    /// What the controller did.
    pub action: &'static str,
    /// The message.
    pub note: String,
}

/// The type of a Kubernetes Event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EventType {
    /// All is well.
    Normal,
    /// Something went wrong.
    Warning,
}

impl DaemonEvent {
    /// As an Event about the project.
    pub fn event(&self) -> Event {
        let (type_, reason, action, note) = match self {
            Self::Created => {
                (EventType::Normal, "DaemonCreated", "Create", "created the daemon and its cache".to_owned())
            }
            Self::ScaledUp => (EventType::Normal, "ScaledUp", "Scale", "scaling the daemon up from zero".to_owned()),
            Self::Ready => (EventType::Normal, "DaemonReady", "Observe", "the daemon is ready for builds".to_owned()),
            Self::ScaledToZero => (
                EventType::Normal,
                "ScaledToZero",
                "Scale",
                "scaled the idle daemon to zero; its cache is kept".to_owned(),
            ),
            Self::GaveWay => {
                let note =
                    "no node has capacity for another daemon, so this idle daemon is scaled to zero; its cache is kept";
                (EventType::Normal, "GaveWay", "Scale", note.to_owned())
            }
            Self::RollHeld => {
                let note = "the pod template changed; the daemon restarts when its running builds have finished";
                (EventType::Normal, "RollHeld", "Roll", note.to_owned())
            }
            Self::Rolled(cause) => {
                let type_ = if cause.is_forced() { EventType::Warning } else { EventType::Normal };
                (type_, "Rolled", "Roll", format!("restarting the daemon: {cause}"))
            }
            Self::Failed(fault) => (EventType::Warning, fault.reason, "Observe", fault.message.clone()),
            Self::Ended(end) => {
                let reason = if end.out_of_memory { "OutOfMemory" } else { "DaemonRestarted" };
                let note = format!("container {} {end} and was restarted", end.container);
                (EventType::Warning, reason, "Observe", note)
            }
            Self::CacheLost => {
                let note = "BuildKit found its database corrupt, which can happen when the process is killed, and created \
                     a new one: the cache is lost";
                (EventType::Warning, "CacheLost", "Observe", note.to_owned())
            }
            Self::Volume(type_, reason, note) => (*type_, *reason, "Maintain", note.clone()),
            Self::Denied(denied) => {
                let reason = if denied.why == TenancyReason::OtherIds { "RepositoryChanged" } else { "KeyContested" };
                (EventType::Warning, reason, "Route", denied.message.clone())
            }
            Self::CloneCreated(key) => {
                (EventType::Normal, "CloneCreated", "Create", format!("created the clone {key}"))
            }
            Self::CloneRetiring(key) => (
                EventType::Normal,
                "CloneRetiring",
                "Retire",
                format!("the clone {key} will be deleted when its builds have finished"),
            ),
            Self::CloneReaped => {
                (EventType::Normal, "CloneReaped", "Delete", "deleted the idle clone with its cache".to_owned())
            }
            Self::Reaped => {
                (EventType::Normal, "ForkReaped", "Delete", "deleted the idle fork with its cache".to_owned())
            }
        };
        let note = note.char_indices().take_while(|(at, _)| *at < NOTE_BYTES).map(|(_, c)| c).collect();
        Event { type_, reason, action, note }
    }
}

/// The API server refuses notes of 1,024 bytes and more.
const NOTE_BYTES: usize = 1000;

/// The Events for the changes between the previous status and a report.
pub fn told_by(before: &BuildProjectStatus, report: &Report) -> Vec<DaemonEvent> {
    let mut moments = Vec::new();
    if report.phase == Phase::Warm && before.phase != Some(Phase::Warm) {
        moments.push(DaemonEvent::Ready);
    }
    let known = condition::find_true(&before.conditions, DEGRADED);
    for verdict in report.conditions.iter().filter(|v| v.type_ == DEGRADED && v.holds) {
        if known.is_none_or(|known| known.reason != verdict.reason) {
            let fault = DaemonFault {
                reason: verdict.reason,
                message: verdict.message.clone(),
                tolerate_for: None,
                heard: None,
            };
            moments.push(DaemonEvent::Failed(fault));
        }
    }
    moments
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::DaemonState;
    use crate::status::Facts;

    fn report(daemon: &DaemonState) -> Report {
        Report::new(Facts { replicas: 1, daemon, roll_held: false, base: None, volume: None }, String::new(), 1)
    }

    #[test]
    fn a_step_is_told_when_it_happens_and_not_again() {
        let fault = |reason| DaemonFault { reason, message: "m".into(), tolerate_for: None, heard: None };
        let now = jiff::Timestamp::from_second(1).unwrap();
        let mut status = BuildProjectStatus::default();
        let mut tell = |daemon: &DaemonState| {
            let report = report(daemon);
            let told = told_by(&status, &report);
            report.apply(&mut status, now);
            told
        };
        assert_eq!(tell(&DaemonState::Starting(String::new())), []);
        assert_eq!(tell(&DaemonState::Failed(fault("A"))), [DaemonEvent::Failed(fault("A"))]);
        assert_eq!(tell(&DaemonState::Failed(fault("A"))), []);
        assert_eq!(tell(&DaemonState::Failed(fault("B"))), [DaemonEvent::Failed(fault("B"))]);
        assert_eq!(tell(&DaemonState::Ready), [DaemonEvent::Ready]);
        assert_eq!(tell(&DaemonState::Ready), []);
        assert_eq!(tell(&DaemonState::Failed(fault("B"))), [DaemonEvent::Failed(fault("B"))]);
    }

    #[test]
    fn a_note_is_cut_to_what_the_api_server_takes() {
        let fault = DaemonFault { reason: "R", message: "é".repeat(2000), tolerate_for: None, heard: None };
        let note = DaemonEvent::Failed(fault).event().note;
        assert!(note.len() <= 1001 && note.len() > 990, "{}", note.len());
    }
}
