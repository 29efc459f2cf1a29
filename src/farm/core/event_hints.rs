//! What the cluster's Events say of a daemon that does not start: some faults
//! show nowhere else. Pure.
//!
//! An Event outlives its cause by an hour, and names are used again. So it counts only for the very
//! object that it is about, by its uid, and not where something newer says otherwise.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Event;

use crate::api::{BuildProjectStatus, Phase};
use crate::cached::{CachedClaim, Metadata};
use crate::lifecycle::age;
use crate::names::DAEMON_PREFIX;
use crate::status::{PROGRESSING, READY, holds_since};

/// Controllers repeat themselves at least this often while a fault lasts: the longest pause of
/// their queues is 1,000 s. An older Event describes a fault that has been fixed.
const CURRENT: Duration = Duration::from_secs(1200);

/// Events that never matter here, as a field selector: most of them.
pub const SELECTOR: &str = "involvedObject.kind!=BuildProject,reason!=Scheduled,reason!=Pulling,reason!=Pulled,\
                            reason!=Created,reason!=Started,reason!=Killing,reason!=SuccessfulCreate,reason!=Unhealthy";

/// One relevant Event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EventHint {
    kind: Kind,
    /// The Event's message.
    pub message: String,
    /// When the Event last occurred.
    pub at: Timestamp,
    /// The uid of the object that it is about, where the Event has it.
    about: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    CreateFailed,
    ClaimFailed,
    ScalingUp,
    AttachFailed,
    MountFailed,
    NotScalingUp,
    Attached,
}

impl EventHint {
    /// What an Event says, and of which project; `None` for most Events.
    pub fn read(event: &Event) -> Option<(String, Self)> {
        let about = &event.involved_object;
        let name = about.name.as_deref()?;
        let (kind, daemon) = match (about.kind.as_deref()?, event.reason.as_deref()?) {
            ("StatefulSet", "FailedCreate") => (Kind::CreateFailed, name),
            ("PersistentVolumeClaim", "ProvisioningFailed" | "FailedBinding") => {
                (Kind::ClaimFailed, name.strip_prefix("cache-")?.strip_suffix("-0")?)
            }
            // The cluster autoscaler, and Karpenter.
            ("Pod", "TriggeredScaleUp" | "Nominated") => (Kind::ScalingUp, name.strip_suffix("-0")?),
            ("Pod", "FailedAttachVolume") => (Kind::AttachFailed, name.strip_suffix("-0")?),
            ("Pod", "NotTriggerScaleUp") => (Kind::NotScalingUp, name.strip_suffix("-0")?),
            ("Pod", "SuccessfulAttachVolume") => (Kind::Attached, name.strip_suffix("-0")?),
            ("Pod", "FailedMount") => (Kind::MountFailed, name.strip_suffix("-0")?),
            _ => return None,
        };
        let key = daemon.strip_prefix(DAEMON_PREFIX)?.to_owned();
        let series = event.series.as_ref().and_then(|series| series.last_observed_time.as_ref());
        let at = (series.map(|t| t.0))
            .or_else(|| event.last_timestamp.as_ref().map(|t| t.0))
            .or_else(|| event.event_time.as_ref().map(|t| t.0))
            .or_else(|| event.metadata.creation_timestamp.as_ref().map(|t| t.0))?;
        let (message, about) = (event.message.clone().unwrap_or_default(), about.uid.clone());
        Some((key, Self { kind, message, at, about: about.filter(|uid| !uid.is_empty()) }))
    }
}

/// The newest of each kind about one daemon.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct EventHints([Option<EventHint>; 7]);

impl EventHints {
    /// Stores a sign, unless a newer one is known. Returns whether it was stored.
    pub fn note(&mut self, sign: EventHint) -> bool {
        let slot = &mut self.0[sign.kind as usize];
        let newer = slot.as_ref().is_none_or(|known| known.at < sign.at);
        if newer {
            *slot = Some(sign);
        }
        newer
    }

    /// Whether all its signs have expired.
    pub fn is_stale(&self, now: Timestamp) -> bool {
        self.0.iter().flatten().all(|sign| age(sign.at, now) >= CURRENT)
    }

    /// Why the pod of a StatefulSet was not created, as long as that is so for
    /// the daemon's present life; see [`waits_since`].
    pub(crate) fn create_failed(&self, set: &Metadata, since: Option<Timestamp>, now: Timestamp) -> Option<&EventHint> {
        self.current(Kind::CreateFailed, set, now).filter(|sign| since.is_none_or(|since| sign.at >= since))
    }

    /// Why the volume of a claim was not made. A claim that has one is mended, whatever was said before.
    pub(crate) fn claim_failed(&self, claim: &CachedClaim, now: Timestamp) -> Option<&EventHint> {
        self.current(Kind::ClaimFailed, &claim.metadata, now).filter(|_| !is_bound(claim))
    }

    /// Whether an autoscaler is making a node for a pod.
    pub(crate) fn scaling_up(&self, pod: &Metadata, now: Timestamp) -> bool {
        self.current(Kind::ScalingUp, pod, now).is_some()
    }

    /// Whether an autoscaler has looked at a pod, and can make no node for it.
    pub(crate) fn not_scaling_up(&self, pod: &Metadata, now: Timestamp) -> bool {
        self.current(Kind::NotScalingUp, pod, now).is_some()
    }

    /// Why the volume of a pod is not attached to its node, unless it has been since.
    pub(crate) fn attach_failed(&self, pod: &Metadata, now: Timestamp) -> Option<&EventHint> {
        let attached = self.current(Kind::Attached, pod, now);
        self.current(Kind::AttachFailed, pod, now).filter(|failed| attached.is_none_or(|done| done.at < failed.at))
    }

    /// Why a volume of a pod is not mounted.
    pub(crate) fn mount_failed(&self, pod: &Metadata, now: Timestamp) -> Option<&EventHint> {
        self.current(Kind::MountFailed, pod, now)
    }

    /// The current sign about this object, ignoring earlier objects of the same name.
    fn current(&self, kind: Kind, object: &Metadata, now: Timestamp) -> Option<&EventHint> {
        let sign = self.0[kind as usize].as_ref().filter(|sign| age(sign.at, now) < CURRENT)?;
        let is_it = match (&sign.about, &object.uid) {
            (Some(about), Some(uid)) => about == uid,
            // The Event has no uid.
            _ => object.creation_timestamp.is_none_or(|born| sign.at >= born),
        };
        is_it.then_some(sign)
    }
}

/// Whether a claim has its volume.
pub fn is_bound(claim: &CachedClaim) -> bool {
    claim.status.phase == "Bound"
}

/// Clocks of a cluster differ by so much.
const SKEW: Duration = Duration::from_secs(5);

/// Since when a daemon has been waiting for its pod. Older Events concern an earlier pod, which was
/// created after all. `None` if unknown; then all Events count.
pub(crate) fn waits_since(status: &BuildProjectStatus) -> Option<Timestamp> {
    let since = match status.phase? {
        Phase::Scaling => holds_since(status, PROGRESSING),
        // It had a pod when it entered this phase.
        Phase::Warm => holds_since(status, READY),
        // It is scaling up, and the status does not say so yet.
        Phase::Idle => return Some(Timestamp::MAX),
        Phase::Failed | Phase::Pending => None,
    };
    since.map(|since| since - SKEW)
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn at(minute: u8) -> String {
        format!("2026-01-01T00:{minute:02}:00Z")
    }

    fn time(minute: u8) -> Timestamp {
        at(minute).parse().unwrap()
    }

    fn hints(kind: &str, name: &str, reason: &str, uid: Option<&str>, minute: u8) -> EventHints {
        let event = json!({"metadata": {"name": "e"}, "reason": reason, "message": "m", "lastTimestamp": at(minute),
            "involvedObject": {"kind": kind, "name": name, "uid": uid}});
        let mut hints = EventHints::default();
        hints.note(EventHint::read(&bko_base::json::from_value(&event).unwrap()).unwrap().1);
        hints
    }

    fn metadata(uid: &str, born: u8) -> Metadata {
        bko_base::json::from_value(&json!({"uid": uid, "creationTimestamp": at(born)})).unwrap()
    }

    #[test]
    fn an_event_counts_for_the_very_object_that_it_is_about() {
        for (what, uid, said, object, counts) in [
            ("its own", Some("a"), 5, metadata("a", 1), true),
            ("of an earlier one of that name", Some("before"), 5, metadata("a", 1), false),
            ("of an earlier one, said again since", Some("before"), 5, metadata("a", 6), false),
            ("its own, by a clock that is behind", Some("a"), 5, metadata("a", 6), true),
            ("without uid, since it was born", None, 5, metadata("a", 1), true),
            ("without uid, before it was born", None, 5, metadata("a", 6), false),
        ] {
            let pod = |reason| hints("Pod", "buildkitd-p1-0", reason, uid, said);
            let claim = hints("PersistentVolumeClaim", "cache-buildkitd-p1-0", "ProvisioningFailed", uid, said);
            let set = hints("StatefulSet", "buildkitd-p1", "FailedCreate", uid, said);
            let its_claim = CachedClaim { metadata: object.clone(), ..Default::default() };
            let now = time(10);
            assert_eq!(pod("TriggeredScaleUp").scaling_up(&object, now), counts, "{what}");
            assert_eq!(pod("FailedAttachVolume").attach_failed(&object, now).is_some(), counts, "{what}");
            assert_eq!(pod("FailedMount").mount_failed(&object, now).is_some(), counts, "{what}");
            assert_eq!(claim.claim_failed(&its_claim, now).is_some(), counts, "{what}");
            assert_eq!(set.create_failed(&object, None, now).is_some(), counts, "{what}");
        }
    }

    #[test]
    fn a_claim_that_has_its_volume_is_mended_whatever_was_said() {
        let said = hints("PersistentVolumeClaim", "cache-buildkitd-p1-0", "ProvisioningFailed", Some("a"), 5);
        for (phase, counts) in [("", true), ("Pending", true), ("Bound", false)] {
            let mut claim = CachedClaim { metadata: metadata("a", 1), ..Default::default() };
            claim.status.phase = phase.to_owned();
            assert_eq!(said.claim_failed(&claim, time(6)).is_some(), counts, "{phase}");
        }
    }

    #[test]
    fn a_pod_that_was_not_created_once_says_nothing_of_the_next_life() {
        let said = hints("StatefulSet", "buildkitd-p1", "FailedCreate", Some("a"), 5);
        let status = |phase: Value, conditions: &[(&str, u8)]| -> BuildProjectStatus {
            let conditions: Vec<_> = conditions
                .iter()
                .map(|(kind, since)| {
                    json!({"type": kind, "status": "True", "reason": "R", "message": "",
                    "lastTransitionTime": at(*since)})
                })
                .collect();
            bko_base::json::from_value(&json!({"phase": phase, "conditions": conditions})).unwrap()
        };
        for (what, status, counts) in [
            ("it is new", BuildProjectStatus::default(), true),
            ("it began to wait before", status(json!("Scaling"), &[("Progressing", 4)]), true),
            ("it went to zero, and waits again", status(json!("Scaling"), &[("Progressing", 7)]), false),
            ("it has failed by that", status(json!("Failed"), &[("Degraded", 6)]), true),
            ("it had a pod since", status(json!("Warm"), &[("Ready", 6)]), false),
            ("its pod is gone since", status(json!("Warm"), &[("Ready", 4)]), true),
            ("it leaves zero", status(json!("Idle"), &[]), false),
        ] {
            let found = said.create_failed(&metadata("a", 1), waits_since(&status), time(8));
            assert_eq!(found.is_some(), counts, "{what}");
        }
    }
}
