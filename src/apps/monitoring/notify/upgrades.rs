//! What `cluster upgrade` has recorded: its events, the faults that it explains, and whether it is stuck. Pure.

use bko_core::upgrade::{self, Event, Journal, Kind, State, Step};
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::ConfigMap;
use serde::Deserialize;

use crate::notice::Notice;
use crate::sight::{Fault, Sight, Sights};

const KIND: &str = "upgrade";
const STATUS: &str = "bko-install cluster status";
const UPGRADE: &str = "bko-install cluster upgrade";
const CHECK: &str = "bko-install cluster upgrade --check";
/// How long an upgrade may run before it is a fault, and stops explaining other faults.
const LONGEST_UPGRADE: SignedDuration = SignedDuration::from_hours(1);
/// How long statuses may lag behind the end of an upgrade.
const SETTLING_TIME: SignedDuration = SignedDuration::from_mins(2);
/// The kinds of fault that replacing the platform's workloads can cause.
const CONSEQUENCES: [&str; 6] = ["platform", "app", "addon", "drain", "backup", "drift"];

/// The state in the ConfigMap. One that cannot be read is empty, so that it hides no fault.
#[derive(Default, Deserialize)]
#[serde(from = "ConfigMap")]
pub(crate) struct Upgrades(State);

impl From<ConfigMap> for Upgrades {
    fn from(map: ConfigMap) -> Self {
        let text = map.data.as_ref().and_then(|data| data.get(upgrade::KEY));
        Self(text.and_then(|text| State::parse(text).ok()).unwrap_or_default())
    }
}

impl Upgrades {
    pub(crate) fn notices(&self) -> Vec<Notice> {
        self.0.events.iter().map(notice).collect()
    }

    /// Holds back the faults that an upgrade may be causing, since its result names the cause. Adds the fault of an
    /// upgrade that does not end.
    pub(crate) fn apply_to(&self, sights: &mut Sights, now: Timestamp) {
        // A time in the future must not hide faults for longer.
        let is_within = |limit: SignedDuration, time: Timestamp| now.duration_since(time).abs() < limit;
        let running = self.0.running.as_ref();
        let overdue = running.filter(|journal| !is_within(LONGEST_UPGRADE, journal.started));
        let is_changing = overdue.is_none() && running.is_some_and(|journal| journal.step != Step::Prepare);
        let is_settling = self.0.events.iter().any(|event| {
            matches!(event.kind, Kind::Upgraded | Kind::Failed | Kind::Interrupted)
                && is_within(SETTLING_TIME, event.time)
        });
        if is_changing || is_settling {
            for sight in sights.values_mut() {
                if matches!(&*sight, Sight::Failing(fault) if CONSEQUENCES.contains(&fault.kind)) {
                    *sight = Sight::Unsure;
                }
            }
        }
        // Without a state, the watch may not have listed it yet.
        if self.0 != State::default() {
            sights.insert(KIND.into(), overdue.map_or(Sight::Well, unfinished));
        }
    }
}

fn unfinished(Journal { from, to, started, step, .. }: &Journal) -> Sight {
    Sight::Failing(Fault {
        kind: KIND,
        title: format!("The upgrade to {to} has not finished"),
        detail: format!(
            "the upgrade from {from} began at {started:.0}, and is still {step}; if it was interrupted, the command \
             finishes it or rolls it back"
        ),
        command: UPGRADE.into(),
        ..Fault::default()
    })
}

fn notice(Event { id, kind, time, version, message, hint, .. }: &Event) -> Notice {
    let (title, command) = match kind {
        Kind::Available => (format!("Version {version} of the platform is available"), UPGRADE),
        Kind::Upgraded => (format!("The platform was upgraded to {version}"), STATUS),
        Kind::Failed => (format!("The upgrade to {version} failed"), STATUS),
        Kind::RollbackFailed => (format!("The upgrade to {version} failed, and so did its rollback"), STATUS),
        Kind::Interrupted => (format!("The upgrade to {version} was interrupted"), STATUS),
        Kind::NeedsConsent => (format!("The upgrade to {version} needs your consent"), UPGRADE),
        Kind::Blocked => ("An upgrade of the platform was not started".into(), UPGRADE),
        Kind::Untrusted => ("A release of the platform was refused".into(), CHECK),
        Kind::Unreachable => ("The list of the platform's releases cannot be fetched".into(), CHECK),
        Kind::Unknown => ("An upgrade of the platform has a new result".into(), STATUS),
    };
    let detail = hint.as_ref().map_or_else(|| message.clone(), |hint| format!("{message}; {hint}"));
    Notice { key: format!("{KIND}/{id}"), time: *time, kind: KIND, app: None, title, detail, command: command.into() }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn minute(minute: i64) -> Timestamp {
        Timestamp::from_second(minute * 60).unwrap()
    }

    fn read(state: &Value) -> Upgrades {
        bko_base::json::from_value(&json!({"data": {upgrade::KEY: state.to_string()}})).unwrap()
    }

    fn running(step: &str) -> Upgrades {
        let journal =
            json!({"from": "1.0.0", "to": "1.0.1", "sha256": "", "revision": 1, "started": minute(100), "step": step});
        read(&json!({"format": 1, "running": journal}))
    }

    fn ended(kind: &str) -> Upgrades {
        let event = json!({
            "id": "1-6600", "kind": kind, "time": minute(110), "from": "1.0.0", "version": "1.0.1",
            "message": "the edge does not start", "hint": "try again",
        });
        read(&json!({"format": 1, "events": [event]}))
    }

    /// What is left of a fault of an app, of a disk, of drift and of the platform.
    fn faults(upgrades: &Upgrades, now: i64) -> String {
        let failing = |kind: &'static str| (kind.to_owned(), Sight::Failing(Fault { kind, ..Fault::default() }));
        let mut sights = Sights::from(["app", "disk", "drift", "platform"].map(failing));
        upgrades.apply_to(&mut sights, minute(now));
        sights.retain(|_, sight| matches!(sight, Sight::Failing(_)));
        Vec::from_iter(sights.into_keys()).join(" ")
    }

    const ALL: &str = "app disk drift platform";

    #[test]
    fn an_upgrade_explains_faults_while_it_changes_objects_and_becomes_one_after_an_hour() {
        assert_eq!(faults(&running("prepare"), 101), ALL);
        assert_eq!([faults(&running("apply"), 101), faults(&running("rollback"), 159)], ["disk", "disk"]);
        for now in [160, 0] {
            assert_eq!(faults(&running("rollback"), now), format!("{ALL} upgrade"));
        }
    }

    #[test]
    fn faults_that_outlast_an_upgrade_are_reported() {
        assert_eq!([faults(&ended("failed"), 111), faults(&ended("failed"), 112)], ["disk", ALL]);
        for upgrades in [ended("rollbackFailed"), ended("available"), read(&json!({"format": 99}))] {
            assert_eq!(faults(&upgrades, 110), ALL);
        }
    }

    #[test]
    fn a_failed_upgrade_names_its_version_and_its_cause() {
        let notice = ended("failed").notices().remove(0);
        assert_eq!(
            [notice.title, notice.detail],
            ["The upgrade to 1.0.1 failed", "the edge does not start; try again"]
        );
    }
}
