//! Judges how far a restored app or its data has come, and how long `cluster restore` keeps waiting for it.
//!
//! In: a live App or object with data, and the time since the wait began. Out: a [`State`] with a message. IO: none.

use std::time::Duration;

use bko_apps_core::api::{App, AppPhase, DOMAINS_READY, ProcessStatus, READY, RESTORED};
use bko_apps_core::data_kind::DataKind;
use bko_apps_data_core::unfilled::WAITING_FOR_SERVER;
use bko_base::condition;
use bko_base::error::{Problem, Reason};

use super::data_object::DataObject;

/// How long a failure may last, since an instance that has started before another app recovers by itself.
const FAILURE_TIMEOUT: Duration = Duration::from_secs(120);
/// How long a wait may last while no build and no restore is running.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);
/// The longest time that `cluster restore` waits for an app or its data.
const TOTAL_TIMEOUT: Duration = Duration::from_secs(6 * 3600);
const UNOBSERVED: &str = "the controller has not processed it yet";

/// How far an app or its data has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    /// The app serves, or the data is restored.
    Up,
    /// A build or a restore is running.
    Busy,
    /// The controller or a pod has yet to start.
    Pending,
    /// The last attempt has failed, and the controller tries again.
    Failing,
    /// Data has no backup, or the archive does not know all of an app's data, so a person must decide.
    Missing,
    /// The volume of a destroyed app, which gets no disk until there is an App again.
    WithoutApp,
}

/// A state, and the message that explains it.
pub(super) type Progress = (State, String);

/// The progress of a live object with data. Once it is restored, the message names the backup and any warning.
pub(super) fn data(object: &DataObject) -> Progress {
    let status = &object.status;
    if object.spec.recovery.is_none() {
        return (State::Up, String::new());
    } else if let Some(restored) = condition::find_true(&status.conditions, RESTORED) {
        return (State::Up, restored.message.clone());
    }
    let ready = condition::find(&status.conditions, READY);
    let (reason, message) = ready.map_or(("", UNOBSERVED), |ready| (ready.reason.as_str(), ready.message.as_str()));
    let state = match (status.phase.as_deref(), reason) {
        (Some("Failed"), "NoBackup" | "NoPlace") => State::Missing,
        (Some("Failed"), _) => State::Failing,
        (Some("Restoring"), _) if !condition::is_true(&status.conditions, WAITING_FOR_SERVER) => State::Busy,
        _ => State::Pending,
    };
    (state, message.to_owned())
}

/// The progress of data in a project without an App, where add-ons are restored and volumes are not.
pub(super) fn data_without_app(object: &DataObject, project: &str) -> Progress {
    match data(object) {
        (State::Pending, _) if object.kind == DataKind::Volume && object.status.phase.is_none() => {
            let message = format!(
                "its app was destroyed, so it stays in the backup location; to get it back, run \
                 `bko-install app create {project}`"
            );
            (State::WithoutApp, message)
        }
        progress => progress,
    }
}

/// The progress of a live App, given the states of its project's data.
pub(super) fn app(app: &App, data: &[State]) -> Progress {
    let status = app.status.clone().unwrap_or_default();
    let (Some(ready), Some(phase)) = (condition::find(&status.conditions, READY), status.phase) else {
        return (State::Pending, UNOBSERVED.into());
    };
    let is_held = status.restored.is_some();
    let runs = |process: &ProcessStatus| process.ready >= process.desired && process.failing == 0;
    let all_run = !status.processes.is_empty() && status.processes.values().all(runs);
    // A failed deploy leaves the App failed while its live release serves.
    let is_up = ready.status == "True" || (all_run && phase != AppPhase::Deploying);
    if let Some(live) = status.live_release.filter(|_| is_up && !is_held) {
        let has_web = status.processes.get("web").is_some_and(|web| web.ready > 0);
        let mut message = match status.url.as_ref().filter(|_| has_web) {
            _ if phase == AppPhase::Sleeping => format!("v{live} is asleep until its next request"),
            Some(url) => format!("v{live} is responding at {url}"),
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
        _ if waits_for_data && !data.contains(&State::Failing) => State::Pending,
        AppPhase::Failed => State::Failing,
        AppPhase::Building | AppPhase::Releasing => State::Busy,
        _ if data.contains(&State::Busy) => State::Busy,
        _ => State::Pending,
    };
    (state, Problem { hint: status.hint.clone(), ..Problem::new(Reason::Failed, &ready.message) }.line())
}

/// The wait for one app or its data. Times count from the beginning of the wait.
#[derive(Default)]
pub(super) struct Wait {
    last_busy: Duration,
    /// The time of the first failure since `last_busy`. An instance that keeps crashing is not failed all the time.
    failed: Option<Duration>,
    /// Whether a failure is waited out until its next try.
    awaits_retry: bool,
}

impl Wait {
    /// The wait for data of this kind. The second try of a database comes minutes after the first.
    pub(super) fn of(kind: DataKind) -> Self {
        Self { awaits_retry: kind.is_database(), ..Self::default() }
    }

    /// Records the present state, and returns whether the wait has succeeded, has timed out or needs a person.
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
            State::Pending => {}
        }
        now > TOTAL_TIMEOUT || now > self.last_busy + IDLE_TIMEOUT || self.has_given_up(now)
    }

    fn has_given_up(&self, now: Duration) -> bool {
        self.failed.is_some_and(|first| now > first + if self.awaits_retry { IDLE_TIMEOUT } else { FAILURE_TIMEOUT })
    }

    /// Whether this is only the next try of data that was given up. Its failure stands until a try succeeds.
    pub(super) fn ignores(&self, state: State, now: Duration) -> bool {
        matches!(state, State::Busy | State::Pending) && self.has_given_up(now)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::State::{Busy, Failing, Missing, Pending, Up};
    use super::*;

    fn condition(type_: &str, holds: bool, reason: &str) -> Value {
        json!(condition::new(type_, holds, reason, &reason.to_lowercase(), None, jiff::Timestamp::UNIX_EPOCH))
    }

    fn of(phase: &str, reason: &str, more: Value, data: &[State]) -> Progress {
        let ready = condition(READY, ["Running", "Sleeping"].contains(&phase), reason);
        let mut status = json!({"phase": phase, "conditions": [ready], "liveRelease": 3, "url": "https://shop.test"});
        status.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        app(&bko_base::json::from_value(&json!({"metadata": {}, "spec": {}, "status": status})).unwrap(), data)
    }

    fn decoded(kind: &str, mut object: Value) -> DataObject {
        object["kind"] = kind.into();
        DataObject::decode(&object).unwrap().unwrap()
    }

    fn running(name: &str, ready: u32) -> Value {
        json!({"processes": {name: {"desired": 2, "ready": ready}}})
    }

    #[test]
    fn an_app_is_up_when_its_live_release_serves_whatever_became_of_later_ones() {
        let up = |text: &str| (Up, text.to_owned());
        assert_eq!(of("Running", "Running", running("web", 2), &[]), up("v3 is responding at https://shop.test"));
        assert_eq!(of("Running", "Running", running("worker", 2), &[Missing]), up("v3 runs"));
        assert_eq!(of("Sleeping", "Sleeping", json!({}), &[]), up("v3 is asleep until its next request"));
        assert_eq!(of("Failed", "Later", running("web", 2), &[]), up("v3 is responding at https://shop.test; later"));
        assert_eq!(of("Failed", "Later", running("web", 1), &[]).0, Failing);
        assert_eq!(of("Deploying", "Deploying", running("web", 2), &[]).0, Pending);
        assert_eq!(of("Pending", "", json!({"conditions": []}), &[]).0, Pending);
    }

    #[test]
    fn an_app_that_is_held_says_what_it_waits_for() {
        let held = || json!({"restored": {}, "hint": "do this"});
        assert_eq!(of("Failed", "ImageGone", held(), &[Missing]), (Failing, "imagegone; hint: do this".into()));
        assert_eq!(of("Failed", "DataMissing", held(), &[Up, Missing]).0, Missing);
        assert_eq!(of("Failed", "DataMissing", held(), &[Up]).0, Pending);
        assert_eq!(of("Failed", "AddonFailed", held(), &[Failing]).0, Failing);
        assert_eq!(of("Pending", "WaitingForData", held(), &[Busy]).0, Busy);
        assert_eq!(of("Building", "Building", held(), &[]).0, Busy);
    }

    #[test]
    fn data_is_missing_only_where_the_controller_has_found_no_backup() {
        let data = |object: Value| data(&decoded("Postgres", object));
        let state = |phase: &str, conditions: Value| {
            data(json!({"spec": {"recovery": {"from": "a"}}, "status": {"phase": phase, "conditions": conditions}})).0
        };
        assert_eq!(state("Failed", json!([condition(READY, false, "NoBackup")])), Missing);
        assert_eq!(state("Failed", json!([condition(READY, false, "RestoreFailed")])), Failing);
        assert_eq!(state("Restoring", json!([])), Busy);
        assert_eq!(state("Restoring", json!([condition(WAITING_FOR_SERVER, true, WAITING_FOR_SERVER)])), Pending);
        let filled = json!({"conditions": [condition(RESTORED, true, "FromTheLog")]});
        assert_eq!(data(json!({"spec": {"recovery": {"from": "a"}}, "status": filled})), (Up, "fromthelog".into()));
        assert_eq!(data(json!({"spec": {}, "status": filled})), (Up, String::new()));
    }

    #[test]
    fn the_volume_of_a_destroyed_app_is_named_at_once_and_its_database_is_waited_for() {
        let kept = |kind: &str| data_without_app(&decoded(kind, json!({"spec": {"recovery": {"from": "a"}}})), "shop");
        let (state, message) = kept("Volume");
        // `--accept-empty` would discard the data if it counted as missing.
        assert_eq!(state, State::WithoutApp);
        assert!(message.contains("`bko-install app create shop`"), "{message}");
        assert!(Wait::default().is_over(state, Duration::ZERO));
        assert_eq!(kept("Postgres").0, Pending);
    }

    #[test]
    fn a_wait_outlasts_a_long_restore_and_not_an_instance_that_keeps_crashing() {
        let ends = |state: fn(u64) -> State| {
            let mut wait = Wait::default();
            (0..).find(|minute| wait.is_over(state(*minute), Duration::from_secs(minute * 60))).unwrap()
        };
        assert_eq!(ends(|minute| if minute < 90 { Busy } else { Up }), 90);
        assert_eq!(ends(|minute| if minute % 2 == 0 { Failing } else { Pending }), 3);
        assert_eq!([ends(|_| Missing), ends(|_| Pending), ends(|_| Busy)], [0, 11, 361]);
    }

    #[test]
    fn a_database_gets_one_more_try() {
        let ends = |state: fn(u64) -> State| {
            let mut wait = Wait::of(DataKind::Postgres);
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
            [Busy, Pending, Failing, Up].map(|state| wait.ignores(state, minutes(13))),
            [true, true, false, false]
        );
    }
}
