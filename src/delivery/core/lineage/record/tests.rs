use serde_json::{Value, json};

use super::{Deployment, MAX_BYTES, MAX_RUNS, Record, Run, RunStatus, Subject, Timestamp, annotation};
use crate::api::PackageDeployment;
use crate::stores::lookup;
use crate::stores::tests::{Cells, package, parse};

const NOW: Timestamp = Timestamp::UNIX_EPOCH;

fn subject() -> Option<Subject> {
    let package = package("dataset: raw");
    let deployment = PackageDeployment { metadata: parse("{name: totals, namespace: dev}"), ..Default::default() };
    Subject::new(&deployment, &package, &lookup(&package, "dev", "dev", &Cells).unwrap())
}

/// What a restarted controller reads.
fn stored(record: Record) -> Record {
    Record::parse(record.into_text().0.as_deref()).unwrap()
}

/// Returns the pending events, and acknowledges them.
fn send(record: &mut Record) -> Vec<Value> {
    *record = stored(record.clone());
    let events = record.pending().map(|id| json!(record.event(&id).unwrap().0)).collect();
    let done = record.pending().collect();
    record.acknowledge(&done);
    events
}

fn types(events: &[Value]) -> String {
    events.iter().map(|event| event["eventType"].as_str().unwrap()).collect::<Vec<_>>().join(" ")
}

/// One pass over a Deployment in this state, whose package is at hand.
fn stream(record: &mut Record, digest: &str, state: &str) -> Vec<Value> {
    let status = match state {
        "ready" => json!({"replicas": 1, "updatedReplicas": 1, "availableReplicas": 1}),
        "failed" => {
            json!({"conditions": [{"type": "Progressing", "status": "False", "reason": "ProgressDeadlineExceeded"}]})
        }
        _ => json!({}),
    };
    let live: Deployment = bko_base::json::from_value(&json!({
        "metadata": {"annotations": {annotation::DIGEST: digest}},
        "spec": {"replicas": i32::from(state != "zero"), "selector": {}, "template": {}},
        "status": status,
    }))
    .unwrap();
    record.follow_stream("owner", Some(&live), Some(digest), NOW);
    record.describe(&|_| subject());
    send(record)
}

#[test]
fn a_job_ends_with_the_data_sets_that_it_began_with_and_leaves_nothing() {
    let started: Vec<Run> = parse("[{uid: a, startTime: '2026-01-02T03:00:00Z'}]");
    let ended: Vec<Run> =
        parse("[{uid: a, status: Succeeded, recordsProcessed: 7, completionTime: '2026-01-02T04:00:00Z'}]");
    let mut record = Record::default();
    record.follow_jobs(&[], &started, NOW);
    record.describe(&|_| subject());
    assert_eq!(send(&mut record), [json!(subject().unwrap().event(&started[0], RunStatus::Running, NOW))]);

    let text = record.clone().into_text();
    record.follow_jobs(&started, &started, NOW);
    assert_eq!(record.clone().into_text(), text);

    record.follow_jobs(&started, &ended, NOW);
    record.describe(&|_| None);
    assert_eq!(send(&mut record), [json!(subject().unwrap().event(&ended[0], RunStatus::Succeeded, NOW))]);
    assert_eq!(record.into_text(), (None, 0));
}

#[test]
fn events_wait_for_the_package_and_go_if_it_wants_no_lineage() {
    let history: Vec<Run> = parse("[{uid: a, status: Failed}]");
    let mut record = Record::default();
    record.follow_jobs(&[], &history, NOW);
    assert_eq!((send(&mut record).len(), record.undescribed()), (0, 2));
    let mut disabled = record.clone();
    disabled.describe(&|_| None);
    assert_eq!(disabled.into_text(), (None, 0));
    record.describe(&|_| subject());
    assert_eq!(types(&send(&mut record)), "START FAIL");
}

#[test]
fn the_oldest_ended_runs_are_dropped_beyond_the_limit() {
    let open: Run = parse("{uid: open}");
    let mut record = Record::default();
    for number in 0..MAX_RUNS + 2 {
        let ended = Run { uid: number.to_string(), status: RunStatus::Succeeded, ..Run::default() };
        record.follow_jobs(&[], &[ended, open.clone()], NOW);
    }
    let subject = subject();
    record.describe(&|_| subject.clone());
    let (text, dropped) = record.into_text();
    let record = Record::parse(text.as_deref()).unwrap();
    assert_eq!((dropped, record.runs.len(), record.subjects.len()), (6, MAX_RUNS, 1));
    assert_eq!([&record.runs[0].id, &record.runs[1].id], ["open", "3"]);
    assert!(text.unwrap().len() < MAX_BYTES / 4);
}

#[test]
fn each_version_of_a_stream_is_one_run() {
    let mut record = Record::default();
    let first = stream(&mut record, "1", "rolling");
    assert_eq!(first[0]["job"]["facets"]["jobType"]["processingType"], "STREAMING");
    for (digest, state, expected) in [
        ("1", "ready", ""),
        ("1", "rolling", ""),
        ("2", "rolling", "START"),
        ("2", "failed", "FAIL"),
        ("2", "failed", ""),
        ("1", "ready", ""),
        ("3", "rolling", "START"),
        ("4", "rolling", "ABORT START"),
    ] {
        assert_eq!(types(&stream(&mut record, digest, state)), expected, "{digest} {state}");
    }
    let replaced = stream(&mut record, "4", "ready");
    assert_eq!((types(&replaced).as_str(), &replaced[0]["run"]), ("COMPLETE", &first[0]["run"]));
    assert_eq!(types(&stream(&mut record, "4", "zero")), "COMPLETE");
    assert_eq!(types(&stream(&mut record, "4", "ready")), "START");
    record.stop_all(NOW);
    assert_eq!(types(&send(&mut record)), "COMPLETE");
}

#[test]
fn the_first_format_stays_readable_and_a_later_one_is_not_guessed_at() {
    let text = r#"{"version":1,"runs":[{"id":"a","digest":"d","subject":"s","start":"2026-01-02T03:00:00Z",
        "end":{"status":"Succeeded","time":"2026-01-02T04:00:00Z","rows":7}}],
        "subjects":{"s":"H4sIAAAAAAACA6tWyspPUrKqVspLzE0tLkhMTlWyUspT0gHzwcxaHaXMvILSkmIlq+hYHaX80hIoB48eHaU0oChIVXVtbWwtAB0xCjJlAAAA"}}"#;
    let events = send(&mut Record::parse(Some(text)).unwrap());
    assert_eq!(types(&events), "START COMPLETE");
    assert_eq!(events[1]["outputs"][0]["outputFacets"]["outputStatistics"]["rowCount"], 7);
    assert_eq!(Record::parse(Some(text.replace("\"version\":1", "\"version\":2").as_str())), None);
}
