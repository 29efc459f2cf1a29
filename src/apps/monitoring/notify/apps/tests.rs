//! Which faults a status has.

use bko_apps_core::disk::STOPPED;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::*;

fn unmet(type_: &str, reason: &str) -> Value {
    json!(condition::new(type_, false, reason, "why", None, Timestamp::UNIX_EPOCH))
}

/// An app whose release 2 is live, with these changes of its status.
fn app(phase: &str, reason: &str, changes: Value) -> App {
    let mut status = json!({
        "phase": phase, "conditions": [unmet(READY, reason)], "liveRelease": 2, "targetRelease": 2, "latestRelease": 3,
    });
    bko_base::json::merge(&mut status, changes);
    let object = json!({"metadata": {"namespace": "app-shop", "name": "shop"}, "status": status});
    bko_base::json::from_value(&object).unwrap()
}

fn faults(app: &App) -> String {
    let key = |(key, sight): (String, Sight)| match sight {
        Sight::Failing(fault) => Some(if fault.is_slow { format!("{key} (slow)") } else { key }),
        _ => None,
    };
    Vec::from_iter(judge(app).into_iter().filter_map(key)).join(", ")
}

fn crashing() -> Value {
    json!({"web": {"desired": 1, "failing": 1, "reason": "CrashLoop"}})
}

#[test]
fn a_crashing_live_release_is_one_fault_in_every_phase() {
    for (phase, reason, failed_release, want) in [
        ("Failed", "CrashLoop", None, "instances/shop"),
        ("Failed", "CrashLoop", Some(1), "instances/shop"),
        ("Failed", "CrashLoop", Some(3), "app/shop, instances/shop"),
        ("Failed", "BuildFailed", None, "app/shop, instances/shop"),
        ("Failed", "Cancelled", Some(3), "instances/shop"),
        ("Building", "Building", None, "instances/shop"),
        ("Releasing", "Releasing", None, "instances/shop"),
        ("Pending", WAITING_FOR_ACCEPTANCE, None, "instances/shop"),
    ] {
        let failure = failed_release.map(|release| json!({"release": release, "reason": reason, "message": ""}));
        let app = app(phase, reason, json!({"processes": crashing(), "failure": failure}));
        assert_eq!(faults(&app), want, "{phase} {reason} {failed_release:?}");
    }
}

#[test]
fn a_failing_rollout_counts_against_the_live_release_only_while_nothing_serves() {
    for (ready, want) in [(2, ""), (1, ""), (0, "instances/shop (slow)")] {
        let web = json!({"desired": 2, "ready": ready, "failing": 1, "reason": "CrashLoop"});
        assert_eq!(
            faults(&app("Deploying", "Deploying", json!({"targetRelease": 3, "processes": {"web": web}}))),
            want
        );
    }
}

#[test]
fn a_stopped_app_is_not_reported_as_crashing() {
    assert_eq!(faults(&app("Failed", STOPPED_FOR_DISK, json!({"processes": {"web": {"desired": 1}}}))), "");
    let mut app = app("Failed", "CrashLoop", json!({"processes": crashing()}));
    app.metadata.annotations = Some([(STOPPED.to_owned(), "{}".to_owned())].into());
    assert_eq!(faults(&app), "");
}

#[test]
fn a_cron_job_fails_until_a_run_succeeds() {
    let seen = [RunResult::Failed, RunResult::TimedOut, RunResult::Stopped, RunResult::Succeeded].map(|result| {
        let last = Some(bko_apps_core::api::ScheduledRun { result: Some(result), ..Default::default() });
        cron("shop", "report", &ScheduleStatus { last, ..ScheduleStatus::default() })
    });
    assert!(matches!(seen, [Sight::Failing(_), Sight::Failing(_), Sight::Unsure, Sight::Well]), "{seen:?}");
}

#[test]
fn a_refused_token_is_one_fault_whatever_else_it_breaks() {
    let connection = json!({"state": "Unknown", "message": "401", "trouble": "401"});
    let running = |changes: Value| faults(&app("Running", "Running", changes));
    let refused = [unmet(SOURCE, "SourceUnavailable")];
    assert_eq!(running(json!({"conditions": refused})), "source/shop");
    assert_eq!(running(json!({"conditions": refused, "connection": connection})), "source/shop");
    assert_eq!(running(json!({"connection": connection})), "source/shop (slow)");
    assert_eq!(running(json!({"connection": {"state": "Taken", "trouble": "403"}})), "forge/shop (slow)");
    assert_eq!(faults(&app("Failed", "SourceUnavailable", json!({"connection": connection}))), "app/shop");
}

#[test]
fn a_scheduled_update_that_fails_is_one_event_and_hides_no_other_failure() {
    let updated = |reason: &str, stage: &str, scheduled: bool| {
        let (since, failure) = (Timestamp::UNIX_EPOCH, json!({"release": 3, "reason": "CrashLoop", "message": ""}));
        let update = json!({"release": 3, "stage": stage, "since": since, "scheduled": scheduled, "message": "why"});
        let app = app("Failed", reason, json!({"update": update, "failure": failure}));
        [faults(&app), update_result(&app).map(|notice| notice.title).unwrap_or_default()]
    };
    let undone = "The scheduled update of the app shop failed, and was undone";
    assert_eq!(updated("CrashLoop", "Returned", true), ["", undone]);
    assert_eq!(updated("CrashLoop", "Starting", true), ["", ""]);
    assert_eq!(updated("CrashLoop", "Returned", false), ["app/shop", ""]);
    assert_eq!(updated("BuildFailed", "Returned", true), ["app/shop", undone]);
}
