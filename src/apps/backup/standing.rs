//! How a restored app or its data stands, and how long it is waited for. Pure.

use std::time::Duration;

use bko_apps_addons_core::unfilled::NO_SERVER;
use bko_apps_core::api::{App, AppPhase, DOMAINS_READY, ProcessStatus, READY, RESTORED};
use bko_base::condition;
use serde_json::Value;

/// How long after a failure it may still recover, as an instance does that has started before another app.
const AFTER_FAILURE: Duration = Duration::from_secs(120);
/// How long it may take beside its builds and its data.
const PATIENCE: Duration = Duration::from_secs(600);
/// How long those may take.
const LONGEST: Duration = Duration::from_secs(6 * 3600);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Up,
    /// It is being built or filled.
    Busy,
    Coming,
    Failing,
    /// Its data has no backup, or the archive does not know all of it, so only a person can help.
    Missing,
    /// It is a volume that a destroyed app has left. Only an App gives it a disk.
    WithoutApp,
}

/// A state, and the same for people.
pub(super) type Standing = (State, String);

/// Of a live object with data. One that was filled says from which backup, and with which warning.
pub(super) fn data(object: &Value) -> Standing {
    let (status, none) = (&object["status"], Value::Null);
    let find = |type_: &str| status["conditions"].as_array().into_iter().flatten().find(|it| it["type"] == type_);
    let ready = find(READY).unwrap_or(&none);
    if object["spec"]["recovery"].is_null() {
        return (State::Up, String::new());
    } else if let Some(restored) = find(RESTORED).filter(|it| it["status"] == "True") {
        return (State::Up, restored["message"].as_str().unwrap_or_default().to_owned());
    }
    let message = ready["message"].as_str().unwrap_or("the controller has not looked at it yet");
    let state = match (status["phase"].as_str(), ready["reason"].as_str()) {
        (Some("Failed"), Some("NoBackup" | "NoPlace")) => State::Missing,
        (Some("Failed"), _) => State::Failing,
        (Some("Restoring"), _) if !message.contains(NO_SERVER) => State::Busy,
        _ => State::Coming,
    };
    (state, message.to_owned())
}

/// How the data of a project without an App stands. Add-ons are filled all the same, but volumes are not.
pub(super) fn data_without_app(object: &Value, project: &str) -> Standing {
    match data(object) {
        (State::Coming, _) if object["kind"] == "Volume" && object["status"]["phase"].is_null() => {
            let message = format!(
                "its app was destroyed, so it stays in the backup location; to get it back, run \
                 `bko-install app create {project}`"
            );
            (State::WithoutApp, message)
        }
        standing => standing,
    }
}

/// Of a live App, given the states of its project's data.
pub(super) fn app(app: &App, data: &[State]) -> Standing {
    let status = app.status.clone().unwrap_or_default();
    let (Some(ready), Some(phase)) = (condition::find(&status.conditions, READY), status.phase) else {
        return (State::Coming, "the controller has not looked at it yet".into());
    };
    let is_held = status.restored.is_some();
    let runs = |process: &ProcessStatus| process.ready >= process.desired && process.failing == 0;
    let all_run = !status.processes.is_empty() && status.processes.values().all(runs);
    // A failed deploy leaves the App failed while its live release serves.
    let is_up = ready.status == "True" || (all_run && phase != AppPhase::Deploying);
    if let Some(live) = status.live_release.filter(|_| is_up && !is_held) {
        let has_web = status.processes.get("web").is_some_and(|web| web.ready > 0);
        let mut message = match status.url.as_ref().filter(|_| has_web) {
            _ if phase == AppPhase::Sleeping => format!("v{live} sleeps until its next request"),
            Some(url) => format!("v{live} answers at {url}"),
            None => format!("v{live} runs"),
        };
        let others = [ready].into_iter().chain(condition::find(&status.conditions, DOMAINS_READY));
        message.extend(others.filter(|it| it.status != "True").map(|it| format!("; {}", it.message)));
        return (State::Up, message);
    }
    let waits_for_data = is_held && matches!(&*ready.reason, "AddonFailed" | "DataMissing");
    let state = match phase {
        _ if ready.reason == "UnknownData" => State::Missing,
        _ if waits_for_data && data.contains(&State::Missing) => State::Missing,
        // Its data is no longer missing, and the controller has yet to see that.
        _ if waits_for_data && !data.contains(&State::Failing) => State::Coming,
        AppPhase::Failed => State::Failing,
        AppPhase::Building | AppPhase::Releasing => State::Busy,
        _ if data.contains(&State::Busy) => State::Busy,
        _ => State::Coming,
    };
    let hint = status.hint.as_ref().map(|hint| format!("; hint: {hint}")).unwrap_or_default();
    (state, format!("{}{hint}", ready.message))
}

/// The wait for one app or its data. Times count from the beginning of the wait.
#[derive(Default)]
pub(super) struct Wait {
    last_busy: Duration,
    /// Its first failure since then. An instance that keeps crashing is not failed all the time.
    failed: Option<Duration>,
    /// Whether a failure is waited out until its next try.
    awaits_retry: bool,
}

impl Wait {
    /// For an object of this kind. The second try of a database comes minutes after the first.
    pub(super) fn of(kind: &Value) -> Self {
        Self { awaits_retry: kind == "Postgres", ..Self::default() }
    }

    /// Whether it is of no use to wait any longer.
    pub(super) fn is_over(&mut self, state: State, now: Duration) -> bool {
        match state {
            State::Up => {
                (self.last_busy, self.failed) = (now, None);
                return true;
            }
            State::Missing | State::WithoutApp => return true,
            State::Busy => {
                *self = Self { last_busy: now, failed: None, awaits_retry: self.awaits_retry && self.failed.is_none() };
            }
            State::Failing => self.failed = self.failed.or(Some(now)),
            State::Coming => {}
        }
        now > LONGEST || now > self.last_busy + PATIENCE || self.has_given_up(now)
    }

    fn has_given_up(&self, now: Duration) -> bool {
        self.failed.is_some_and(|first| now > first + if self.awaits_retry { PATIENCE } else { AFTER_FAILURE })
    }

    /// Whether this is only the next try of data that was given up. Its failure stands until a try succeeds.
    pub(super) fn ignores(&self, state: State, now: Duration) -> bool {
        matches!(state, State::Busy | State::Coming) && self.has_given_up(now)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::State::{Busy, Coming, Failing, Missing, Up};
    use super::*;

    fn condition(type_: &str, holds: bool, reason: &str) -> Value {
        json!(condition::new(type_, holds, reason, &reason.to_lowercase(), None, jiff::Timestamp::UNIX_EPOCH))
    }

    fn of(phase: &str, reason: &str, more: Value, data: &[State]) -> Standing {
        let ready = condition(READY, ["Running", "Sleeping"].contains(&phase), reason);
        let mut status = json!({"phase": phase, "conditions": [ready], "liveRelease": 3, "url": "https://shop.test"});
        status.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        app(&serde_json::from_value(json!({"metadata": {}, "spec": {}, "status": status})).unwrap(), data)
    }

    fn running(name: &str, ready: u32) -> Value {
        json!({"processes": {name: {"desired": 2, "ready": ready}}})
    }

    #[test]
    fn an_app_is_up_when_its_live_release_serves_whatever_became_of_later_ones() {
        let up = |text: &str| (Up, text.to_owned());
        assert_eq!(of("Running", "Running", running("web", 2), &[]), up("v3 answers at https://shop.test"));
        assert_eq!(of("Running", "Running", running("worker", 2), &[Missing]), up("v3 runs"));
        assert_eq!(of("Sleeping", "Sleeping", json!({}), &[]), up("v3 sleeps until its next request"));
        assert_eq!(of("Failed", "Later", running("web", 2), &[]), up("v3 answers at https://shop.test; later"));
        assert_eq!(of("Failed", "Later", running("web", 1), &[]).0, Failing);
        assert_eq!(of("Deploying", "Deploying", running("web", 2), &[]).0, Coming);
        assert_eq!(of("Pending", "", json!({"conditions": []}), &[]).0, Coming);
    }

    #[test]
    fn an_app_that_is_held_says_what_it_waits_for() {
        let held = || json!({"restored": {}, "hint": "do this"});
        assert_eq!(of("Failed", "ImageGone", held(), &[Missing]), (Failing, "imagegone; hint: do this".into()));
        assert_eq!(of("Failed", "DataMissing", held(), &[Up, Missing]).0, Missing);
        assert_eq!(of("Failed", "DataMissing", held(), &[Up]).0, Coming);
        assert_eq!(of("Failed", "AddonFailed", held(), &[Failing]).0, Failing);
        assert_eq!(of("Pending", "WaitingForData", held(), &[Busy]).0, Busy);
        assert_eq!(of("Building", "Building", held(), &[]).0, Busy);
    }

    #[test]
    fn data_is_missing_only_where_the_controller_has_found_no_backup() {
        let state = |phase: &str, conditions: Value| {
            data(&json!({"spec": {"recovery": {"from": "a"}}, "status": {"phase": phase, "conditions": conditions}})).0
        };
        assert_eq!(state("Failed", json!([condition(READY, false, "NoBackup")])), Missing);
        assert_eq!(state("Failed", json!([condition(READY, false, "RestoreFailed")])), Failing);
        assert_eq!(state("Restoring", json!([])), Busy);
        assert_eq!(state("Restoring", json!([condition(READY, false, NO_SERVER)])), Coming);
        let filled = json!({"conditions": [condition(RESTORED, true, "FromTheLog")]});
        assert_eq!(data(&json!({"spec": {"recovery": {}}, "status": filled})), (Up, "fromthelog".into()));
        assert_eq!(data(&json!({"spec": {}, "status": filled})), (Up, String::new()));
    }

    #[test]
    fn the_volume_of_a_destroyed_app_is_named_at_once_and_its_database_is_waited_for() {
        let kept = |kind: &str| data_without_app(&json!({"kind": kind, "spec": {"recovery": {"from": "a"}}}), "shop");
        let (state, message) = kept("Volume");
        // `--accept-empty` would discard the data if it counted as missing.
        assert_eq!(state, State::WithoutApp);
        assert!(message.contains("`bko-install app create shop`"), "{message}");
        assert!(Wait::default().is_over(state, Duration::ZERO));
        assert_eq!(kept("Postgres").0, Coming);
    }

    #[test]
    fn a_wait_outlasts_a_long_restore_and_not_an_instance_that_keeps_crashing() {
        let ends = |state: fn(u64) -> State| {
            let mut wait = Wait::default();
            (0..).find(|minute| wait.is_over(state(*minute), Duration::from_secs(minute * 60))).unwrap()
        };
        assert_eq!(ends(|minute| if minute < 90 { Busy } else { Up }), 90);
        assert_eq!(ends(|minute| if minute % 2 == 0 { Failing } else { Coming }), 3);
        assert_eq!([ends(|_| Missing), ends(|_| Coming), ends(|_| Busy)], [0, 11, 361]);
    }

    #[test]
    fn a_database_gets_one_more_try() {
        let ends = |state: fn(u64) -> State| {
            let mut wait = Wait::of(&json!("Postgres"));
            (0..400).find(|minute| wait.is_over(state(*minute), Duration::from_secs(minute * 60)))
        };
        let second_succeeds = |minute| match minute {
            1..=5 => Failing,
            0 | 6..=15 => Busy,
            _ => Up,
        };
        assert_eq!(ends(second_succeeds), Some(16));
        assert_eq!(ends(|minute| if minute % 5 == 0 { Busy } else { Failing }), Some(9));
        assert_eq!(ends(|_| Failing), Some(11));
    }

    #[test]
    fn the_next_try_of_data_that_was_given_up_is_not_waited_for() {
        let (mut wait, minutes) = (Wait::default(), |count: u64| Duration::from_secs(count * 60));
        assert!(!wait.is_over(Failing, minutes(10)) && !wait.ignores(Busy, minutes(11)));
        assert_eq!(
            [Busy, Coming, Failing, Up].map(|state| wait.ignores(state, minutes(13))),
            [true, true, false, false]
        );
    }
}
