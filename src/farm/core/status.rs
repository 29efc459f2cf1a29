//! What the reconcile reports of a daemon: phase, replicas and conditions as a
//! pure function of what was observed.

use bko_base::condition;
use bko_base::quantity::size;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use crate::api::{BuildProjectStatus, Phase, Ticket};
use crate::build::config::BaseError;
use crate::build::room::gib;
use crate::cached::CachedPod;
use crate::health::DaemonState;
use crate::key::ProjectKey;
use crate::validate::Invalid;

/// The daemon can take builds.
pub const READY: &str = "Ready";
/// It is on its way to a state that is wanted.
pub const PROGRESSING: &str = "Progressing";
/// Somebody has to mend something.
pub(crate) const DEGRADED: &str = "Degraded";

/// A field of the specification has no effect. The condition is present only while it holds.
pub(crate) const FIELDS_WITHOUT_EFFECT: &str = "FieldsWithoutEffect";

/// The part of a status that the reconcile owns.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Report {
    /// Where the daemon is in its life.
    pub phase: Phase,
    /// Replicas asked of the StatefulSet.
    pub replicas: i32,
    /// Where clients reach the daemon.
    pub endpoint: String,
    /// Generation of the project that this report is about.
    pub generation: i64,
    /// Its ticket in the cold-start queue.
    pub ticket: Option<Ticket>,
    /// One of each type; other types on the object are left as they are.
    pub conditions: Vec<UndatedCondition>,
}

/// One condition, before it is dated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UndatedCondition {
    /// [`READY`], [`PROGRESSING`], [`DEGRADED`] or [`FIELDS_WITHOUT_EFFECT`].
    pub type_: &'static str,
    /// Whether it holds.
    pub holds: bool,
    /// In CamelCase.
    pub reason: &'static str,
    /// One sentence for people.
    pub message: String,
}

/// What a report is made from.
#[derive(Clone, Copy, Debug)]
pub struct Facts<'a> {
    /// Replicas that the StatefulSet is asked for.
    pub replicas: i32,
    /// The daemon, as far as it is asked for.
    pub daemon: &'a DaemonState,
    /// Whether a changed template waits for builds to end.
    pub roll_held: bool,
    /// What is wrong with the configuration of all daemons.
    pub base: Option<&'a BaseError>,
    /// A volume that is smaller than what the project asks for.
    pub volume: Option<&'a Undersized>,
}

/// A cache's volume that has less than its project asks for, and cannot
/// grow: the cache is kept within what it has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Undersized {
    claim: String,
    asked: u64,
    has: u64,
}

impl Undersized {
    /// Compares what is asked for, in GiB, with what the volume has, in bytes, if it is there.
    pub fn of(key: &ProjectKey, asked: i32, has: Option<u64>) -> Option<Self> {
        let (asked, has) = (gib(asked), has?);
        (has < asked).then(|| Self { claim: key.cache_claim(), asked, has })
    }
}

impl std::fmt::Display for Undersized {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { claim, asked, has } = self;
        write!(
            f,
            "cacheVolumeGi requests {}, but the volume of claim {claim} has {} and cannot grow, so the cache is \
                 limited to that size; see the condition VolumeResizing for the reason",
            size(*asked),
            size(*has)
        )
    }
}

impl Report {
    /// The report on a daemon.
    pub fn new(facts: Facts<'_>, endpoint: String, generation: i64) -> Self {
        let (phase, reason, message) = outcome(facts);
        let ready = verdict(READY, phase == Phase::Warm, reason, &message);
        let progressing = match phase {
            Phase::Scaling => verdict(PROGRESSING, true, reason, &message),
            _ if facts.roll_held => verdict(
                PROGRESSING,
                true,
                "RollHeld",
                "the pod template changed; the daemon restarts when its running builds have finished",
            ),
            _ => verdict(PROGRESSING, false, "Settled", "no start or restart is under way"),
        };
        let degraded = match (phase, facts.base) {
            (Phase::Failed, _) => verdict(DEGRADED, true, reason, &message),
            (_, Some(fault)) => {
                let message = format!("the shared configuration of the daemons was rejected: {fault}");
                verdict(DEGRADED, true, "ConfigurationRejected", &message)
            }
            _ if let Some(volume) = facts.volume => verdict(DEGRADED, true, "VolumeNotGrown", &volume.to_string()),
            _ => verdict(DEGRADED, false, "AsExpected", "no problems found"),
        };
        let conditions = vec![ready, progressing, degraded];
        Self { phase, replicas: facts.replicas, endpoint, generation, ticket: None, conditions }
    }

    /// Adds a condition that names the fields that this version ignores.
    #[must_use]
    pub fn with_fields_without_effect(mut self, fields: &[&str]) -> Self {
        if !fields.is_empty() {
            let named: Vec<String> = fields.iter().map(|field| format!("spec.{field}")).collect();
            let message = format!("{}: accepted, but has no effect on this project", named.join(", "));
            self.conditions.push(verdict(FIELDS_WITHOUT_EFFECT, true, "NotApplicable", &message));
        }
        self
    }

    /// The report on a project that no daemon can be built from.
    pub fn invalid(invalid: &Invalid, replicas: i32, generation: i64) -> Self {
        Self::refused("InvalidSpec", &invalid.to_string(), replicas, generation)
    }

    /// The report on a project whose daemon is not started, for this reason.
    pub fn refused(reason: &'static str, message: &str, replicas: i32, generation: i64) -> Self {
        let conditions = [(READY, false), (PROGRESSING, false), (DEGRADED, true)];
        let conditions = conditions.map(|(type_, holds)| verdict(type_, holds, reason, message)).to_vec();
        Self { phase: Phase::Failed, replicas, endpoint: String::new(), generation, ticket: None, conditions }
    }

    /// Says that a daemon at zero waits for its turn, if it has a ticket. The place is left out:
    /// each start would cause a write for every daemon behind it.
    #[must_use]
    pub fn queued(mut self, ticket: Option<Ticket>) -> Self {
        if ticket.is_some() && self.replicas == 0 {
            (self.phase, self.ticket) = (Phase::Scaling, ticket);
            for condition in self.conditions.iter_mut().filter(|c| [READY, PROGRESSING].contains(&c.type_)) {
                let message = "waiting for other daemons to start; maxColdStarts limits how many start at once";
                *condition = verdict(condition.type_, condition.type_ == PROGRESSING, "Queued", message);
            }
        }
        self
    }

    /// Sets the reported fields. A condition that still says the same keeps
    /// its transition time, so that a steady daemon causes no write.
    pub fn apply(&self, status: &mut BuildProjectStatus, now: Timestamp) {
        // A failure gets its own transition time, even if something else was wrong before.
        let anew = self.phase == Phase::Failed && status.phase != Some(Phase::Failed);
        status.phase = Some(self.phase);
        status.replicas = self.replicas;
        status.queue = self.ticket;
        status.endpoint.clone_from(&self.endpoint);
        let stays = |type_: &str| self.conditions.iter().any(|verdict| verdict.type_ == type_);
        if !stays(FIELDS_WITHOUT_EFFECT) {
            status.conditions.retain(|condition| condition.type_ != FIELDS_WITHOUT_EFFECT);
        }
        for verdict in &self.conditions {
            if anew && verdict.type_ == DEGRADED {
                status.conditions.retain(|known| known.type_ != DEGRADED);
            }
            verdict.apply(&mut status.conditions, self.generation, now);
        }
    }
}

impl UndatedCondition {
    pub(crate) fn apply(&self, conditions: &mut Vec<Condition>, generation: i64, now: Timestamp) {
        // Whole seconds, as they are stored.
        let now = Timestamp::from_second(now.as_second()).unwrap_or(now);
        let new = condition::new(self.type_, self.holds, self.reason, &self.message, Some(generation), now);
        condition::set(conditions, new);
    }
}

fn verdict(type_: &'static str, holds: bool, reason: &'static str, message: &str) -> UndatedCondition {
    UndatedCondition { type_, holds, reason, message: message.to_owned() }
}

fn outcome(facts: Facts<'_>) -> (Phase, &'static str, String) {
    match (facts.replicas, facts.daemon) {
        (0, _) => (Phase::Idle, "ScaledToZero", "scaled to zero, the cache is kept".to_owned()),
        (_, DaemonState::Ready) => (Phase::Warm, "DaemonReady", "ready for builds".to_owned()),
        (_, DaemonState::Failed(fault)) => (Phase::Failed, fault.reason, fault.message.clone()),
        (_, DaemonState::Troubled(fault, _)) => (Phase::Scaling, fault.reason, fault.message.clone()),
        // The individual steps of a start are not worth a write.
        (_, DaemonState::Starting(_)) => (Phase::Scaling, "DaemonStarting", "waiting for the daemon".to_owned()),
    }
}

/// Since when a condition holds; `None` when it does not.
pub(crate) fn holds_since(status: &BuildProjectStatus, type_: &str) -> Option<Timestamp> {
    Some(condition::find_true(&status.conditions, type_)?.last_transition_time.0)
}

/// Why a pod that has not failed is not ready yet, for messages.
pub(crate) fn pod_pending(pod: &CachedPod) -> String {
    if let Some(message) = pod.status.unscheduled() {
        return format!("not scheduled: {message}");
    }
    let waiting = pod.status.container_statuses.iter().find_map(|c| c.state.waiting.as_ref()?.reason.as_deref());
    match waiting {
        Some(reason) => format!("starting: {reason}"),
        None => "waiting for the daemon to be ready".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::health::DaemonFault;
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

    fn facts(replicas: i32, daemon: &DaemonState) -> Facts<'_> {
        Facts { replicas, daemon, roll_held: false, base: None, volume: None }
    }

    /// `Ready Progressing Degraded` as `TFF`, and their reasons.
    fn summary(report: &Report) -> (Phase, String, Vec<&'static str>) {
        let states = report.conditions.iter().map(|c| if c.holds { 'T' } else { 'F' }).collect();
        (report.phase, states, report.conditions.iter().map(|c| c.reason).collect())
    }

    #[test]
    fn conditions_follow_from_the_daemon() {
        let fault =
            DaemonFault { reason: "ImageNotFound", message: "no such image".into(), tolerate_for: None, heard: None };
        let rejected = BaseError::NotATable("worker");
        let (ready, starting) = (DaemonState::Ready, DaemonState::Starting("x".into()));
        let (troubled, failed) = (DaemonState::Troubled(fault.clone(), None), DaemonState::Failed(fault));
        for (facts, phase, states, reasons) in [
            (facts(0, &starting), Phase::Idle, "FFF", ["ScaledToZero", "Settled", "AsExpected"]),
            (facts(1, &starting), Phase::Scaling, "FTF", ["DaemonStarting", "DaemonStarting", "AsExpected"]),
            (facts(1, &ready), Phase::Warm, "TFF", ["DaemonReady", "Settled", "AsExpected"]),
            (facts(1, &troubled), Phase::Scaling, "FTF", ["ImageNotFound", "ImageNotFound", "AsExpected"]),
            (facts(1, &failed), Phase::Failed, "FFT", ["ImageNotFound", "Settled", "ImageNotFound"]),
            (
                Facts { roll_held: true, ..facts(1, &ready) },
                Phase::Warm,
                "TTF",
                ["DaemonReady", "RollHeld", "AsExpected"],
            ),
            (
                Facts { base: Some(&rejected), ..facts(1, &ready) },
                Phase::Warm,
                "TFT",
                ["DaemonReady", "Settled", "ConfigurationRejected"],
            ),
        ] {
            let report = Report::new(facts, String::new(), 1);
            assert_eq!(summary(&report), (phase, states.to_owned(), reasons.to_vec()), "{facts:?}");
        }
        let volume = Undersized::of(&"p1".parse().unwrap(), 200, Some(60 << 30)).unwrap();
        let report = Report::new(Facts { volume: Some(&volume), ..facts(1, &ready) }, String::new(), 1);
        let (phase, states, reasons) = summary(&report);
        assert_eq!((phase, states.as_str(), reasons[2]), (Phase::Warm, "TFT", "VolumeNotGrown"));
        let said = &report.conditions[2].message;
        assert!(said.contains("requests 200.0 GiB") && said.contains("has 60.0 GiB"), "{said}");
        for has in [None, Some(200 << 30), Some(201 << 30)] {
            assert_eq!(Undersized::of(&"p1".parse().unwrap(), 200, has), None, "{has:?}");
        }
        let invalid = Report::invalid(&Invalid::Deleting, 0, 1);
        assert_eq!(summary(&invalid).1, "FFT");
    }

    #[test]
    fn a_daemon_has_failed_since_it_failed_and_not_since_something_else_was_wrong() {
        let at = |s| Timestamp::from_second(s).unwrap();
        let fault = DaemonFault { reason: "ImageNotFound", message: "m".into(), tolerate_for: None, heard: None };
        let (rejected, failed) = (BaseError::NotATable("worker"), DaemonState::Failed(fault));
        let mut status = BuildProjectStatus::default();
        let mut tell = |facts, now| {
            Report::new(facts, String::new(), 1).apply(&mut status, at(now));
            holds_since(&status, DEGRADED)
        };
        let warm = Facts { base: Some(&rejected), ..facts(1, &DaemonState::Ready) };
        assert_eq!(tell(warm, 10), Some(at(10)));
        assert_eq!(tell(facts(1, &failed), 500), Some(at(500)), "it was degraded before, and worked");
        assert_eq!(tell(facts(1, &failed), 600), Some(at(500)));
    }

    #[test]
    fn fields_without_effect_are_told_as_long_as_they_are_there() {
        let report = || Report::new(facts(1, &DaemonState::Ready), "tcp://x".into(), 1);
        let mut status = BuildProjectStatus::default();
        let at = |second| Timestamp::from_second(second).unwrap();
        report().with_fields_without_effect(&["fanout", "snapshotEverySec"]).apply(&mut status, at(1));
        let told = status.conditions.iter().find(|c| c.type_ == FIELDS_WITHOUT_EFFECT).unwrap();
        assert_eq!(told.message, "spec.fanout, spec.snapshotEverySec: accepted, but has no effect on this project");
        assert_eq!(told.status, "True");
        report().with_fields_without_effect(&[]).apply(&mut status, at(2));
        assert!(status.conditions.iter().all(|c| c.type_ != FIELDS_WITHOUT_EFFECT), "{:?}", status.conditions);
    }

    #[test]
    fn a_report_that_says_the_same_changes_nothing() {
        let report = Report::new(facts(1, &DaemonState::Ready), "tcp://x".into(), 1);
        let mut status = BuildProjectStatus::default();
        report.apply(&mut status, Timestamp::from_second(10).unwrap());
        let once = status.clone();
        report.apply(&mut status, Timestamp::from_second(20).unwrap());
        assert_eq!(status, once);
        let idle = Report::new(facts(0, &DaemonState::Ready), "tcp://x".into(), 1);
        idle.apply(&mut status, Timestamp::from_second(30).unwrap());
        assert_eq!(status.conditions[0].last_transition_time, Time(Timestamp::from_second(30).unwrap()));
        assert_eq!(status.conditions[2], once.conditions[2], "what has not changed keeps its time");
        assert_eq!(holds_since(&once, READY), Some(Timestamp::from_second(10).unwrap()));
        assert_eq!(holds_since(&status, READY), None);
    }
}
