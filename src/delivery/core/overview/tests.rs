//! Rows, tables and requests, from objects as the API server sends them.

use serde_json::json;

use super::request::{Progress, obstacle, progress};
use super::*;

fn digest(digit: &str) -> String {
    format!("sha256:{}", digit.repeat(64))
}

fn object(name: &str, phase: &str, reason: &str, message: &str) -> PackageDeployment {
    let condition = |type_: &str, holds: bool| {
        json!({"type": type_, "status": if holds { "True" } else { "False" }, "reason": reason, "message": message,
            "lastTransitionTime": "2026-01-01T11:00:00Z"})
    };
    let outcome = if reason == "JobFailed" { "Failed" } else { "Succeeded" };
    let run = json!({"id": "job", "request": "first", "status": outcome, "completionTime": "2026-01-01T11:55:00Z"});
    let object = json!({
        "metadata": {"name": name, "namespace": "dk-c0", "generation": 2, "annotations": {"datakit.infoblox.dev/run": "third"}},
        "spec": {"cell": "c0", "package": {"name": name, "version": "1.2.0", "registry": "r.example"}},
        "status": {
            "phase": phase, "observedGeneration": 2, "lastRun": run, "history": [run],
            "resolved": {"digest": digest("a"), "generation": 2, "signer": "key sha256:1234"},
            "conditions": [condition("Ready", phase != "Failed"), condition("Stalled", phase == "Failed")],
        },
    });
    bko_base::json::from_value(&object).unwrap()
}

fn rows() -> Vec<Row> {
    let pods = |digits: &[&str]| Activity {
        running: Some(digits.iter().copied().map(digest).collect()),
        ..Activity::default()
    };
    let failure = "Job \"invoices-0a1b2c3d4e\" of version 1.2.0 has failed: exit code 3; \u{1b}[2JBackoffLimitExceeded";
    let mut behind = Row::of(&object("clicks", "Running", "DeploymentRunning", ""), pods(&["a"]));
    behind.want(Pin { version: "1.3.0".into(), digest: Some(digest("b")) });
    let rows = [
        Row::of(
            &object("order-totals", "Ready", "Scheduled", ""),
            Activity { next_run: "2026-01-01T18:00Z".parse().ok(), ..pods(&[]) },
        ),
        Row::of(&object("invoices", "Failed", "JobFailed", failure), Activity::default()),
        Row::of(
            &object("customer-lifetime-value", "Ready", "Suspended", ""),
            Activity { suspended: true, ..pods(&[]) },
        ),
        behind,
    ];
    rows.map(|row| Row { environment: Some("prod".into()), ..row }).into()
}

#[test]
fn the_table_fits_the_terminal() {
    for width in [80, 120] {
        let page = text::page(&rows(), "2026-01-01T12:00Z".parse().unwrap(), width);
        assert!(page.lines().all(|line| line.chars().count() <= width), "{page}");
        insta::assert_snapshot!(format!("columns_{width}"), page);
    }
    insta::assert_snapshot!("json", serde_json::to_string_pretty(&rows()[0]).unwrap());
}

#[test]
fn the_status_of_an_earlier_spec_proves_nothing() {
    let mut changed = object("a", "Completed", "JobCompleted", "");
    changed.metadata.generation = Some(3);
    let row = Row::of(&changed, Activity::default());
    assert_eq!((row.state, row.ready, row.wanted), (State::Phase(Phase::Pending), false, None));
}

#[test]
fn the_same_version_with_another_digest_is_out_of_sync() {
    for (pinned, ready) in [(None, true), (Some("a"), true), (Some("b"), false)] {
        let mut row = rows().remove(0);
        row.want(Pin { version: "1.2.0".into(), digest: pinned.map(digest) });
        assert_eq!((row.ready, row.wanted), (ready, Some(digest(pinned.unwrap_or("a")))));
    }
}

#[test]
fn a_watch_tells_only_changes() {
    let told = changes(&rows()[..3], &rows()[1..]);
    let told: Vec<_> = told.iter().map(|row| (row.name.as_str(), row.state)).collect();
    assert_eq!(told, [("clicks", State::OutOfSync), ("order-totals", State::Removed)]);
}

#[test]
fn a_request_is_judged_by_its_own_run() {
    let failed = object("a", "Failed", "JobFailed", "");
    assert!(matches!(progress(&failed, "first"), Progress::Ended(_)));
    assert!(matches!(progress(&failed, "second"), Progress::Refused(_)));
    assert!(matches!(progress(&failed, "third"), Progress::Waiting(_)));
    assert_eq!(obstacle(&object("a", "Failed", "CellNotOpen", "why")).unwrap(), "CellNotOpen: why");
}

#[test]
fn a_run_of_another_version_is_named_with_its_attempts_and_its_end() {
    let mut object = object("a", "Completed", "JobCompleted", "");
    let run =
        json!({"id": "a-1", "version": "1.3.0", "status": "Running", "failedAttempts": 1, "lastExit": "exit code 3"});
    let (status, run) = (object.status.as_mut().unwrap(), bko_base::json::from_value::<Run>(&run).unwrap());
    (status.last_run, status.history) = (Some(run.clone()), vec![run]);
    let row = Row::of(&object, Activity::default());
    let ending = "Job \"a-1\" of version 1.3.0 is still running; `kubectl -n dk-c0 delete job a-1` stops it";
    assert_eq!(row.notes, [ending, "Job \"a-1\": 1 attempt has failed, the last with exit code 3"]);
    assert!(text::page(&[row], Timestamp::UNIX_EPOCH, 120).contains("1.3.0 began"));
}

#[test]
fn the_newest_warning_of_what_waits_is_told_once() {
    let pod = |uid: &str, phase: &str| {
        let metadata = json!({"uid": uid, "ownerReferences": [{"uid": "busy"}]});
        bko_base::json::from_value(&json!({"metadata": metadata, "status": {"phase": phase}})).unwrap()
    };
    let runs = ["busy", "podless"].map(|uid| Run { uid: uid.into(), ..Run::default() });
    let waiting = causes::waiting(&runs, &[&pod("pending", "Pending"), &pod("running", "Running")]);
    assert_eq!(Vec::from_iter(&waiting), ["pending", "podless"]);
    let warnings = [
        ("pending", "Failed", "new", 2),
        ("pending", "Failed", "Error: ImagePullBackOff", 3),
        ("pending", "Failed", "old", 1),
        ("pending", "FailedScheduling", "no node", 1),
        ("running", "FailedMount", "past", 1),
    ]
    .map(|(uid, reason, message, minute)| {
        let event = json!({"involvedObject": {"kind": "Pod", "name": "p", "uid": uid}, "reason": reason,
            "message": message, "lastTimestamp": format!("2026-01-01T00:0{minute}:00Z")});
        bko_base::json::from_value(&event).unwrap()
    });
    assert_eq!(causes::tell(&waiting, &warnings, &["Unschedulable: no node".into()]), ["Pod \"p\": Failed: new"]);
}
