use bko_apps_core::api::READY;
use bko_base::condition;
use jiff::Timestamp;
use serde_json::{Value, json};

use super::*;

fn rehearsal(phase: &str, report: Value) -> Rehearsal {
    let mut one = Rehearsal::default();
    (one.spec.number, one.spec.release, one.spec.live) = (2, Some(5), Some(4));
    let ready = condition::new(READY, false, "Any", "it restores db", None, Timestamp::UNIX_EPOCH);
    let status = json!({
        "phase": phase, "conditions": [ready], "report": report, "logTail": "canary-of-the-log",
        "startedAt": "2026-03-01T09:00:00Z", "endedAt": "2026-03-01T09:01:30Z",
    });
    one.status = bko_base::json::from_value(&status).unwrap();
    one
}

fn database(findings: Value) -> Value {
    json!({"name": "db", "backup": "night", "takenAt": "2026-03-01T02:00:00Z", "findings": findings})
}

#[test]
fn a_held_report_has_age_time_locks_rewrites_losses_and_both_releases() {
    let tables = json!([
        {
            "name": "orders", "rowsBefore": 1_200_005, "rowsAfter": 1_200_005, "readsBlockedMillis": 4210,
            "writesBlockedMillis": 12_000, "rewritten": true, "columns": [{"name": "note", "values": 1000}],
        },
        {"name": "carts", "rowsBefore": 40, "rowsAfter": 0, "writesBlockedMillis": 30},
        {"name": "old", "rowsBefore": 7},
        {"name": "a", "renamedTo": "b", "rowsBefore": 1, "rowsAfter": 1, "columns": [{"name": "x", "renamedTo": "y"}]},
        {"name": "tags", "rowsAfter": 3},
    ]);
    let report = json!({
        "objections": [{"reason": "Lock", "message": "orders was locked"}],
        "migration": {"millis": 12_400, "exitCode": 0},
        "databases": [database(json!({"bytes": 512 << 20, "tables": tables, "valuesCompared": true}))],
        "checks": [
            {"process": "web", "passed": true}, {"passed": true},
            {"live": true, "process": "web", "passed": true}, {"live": true, "message": "code 1"},
        ],
    });
    let want = "\
Rehearsal r2 of v5 is held.
  - orders was locked

Data       db: 512.0 MiB, from the backup night, 7h old
Migration  took 12s
New        web is healthy; rehearsal.command passed
Live       v4: web is healthy; rehearsal.command failed (code 1)
Rollback   v4 fails on the migrated data, so it would fail during the rollout and after a rollback
Took       1m30s

TABLE   ROWS       READS BLOCKED  WRITES BLOCKED  CHANGES
orders  1,200,005  4.2s           12s             rewritten, column note dropped with 1,000 values
carts   40 -> 0    -              30ms
old     7 -> 0     -              -               dropped
a       1          -              -               renamed to b, column x renamed to y
tags    3          -              -               new

Not checked:
  - Queries of the new release and the live release v4 that neither a health check nor rehearsal.command runs.
  - Whether new values are correct, and changes to indexes, constraints, defaults, sequences, functions, triggers and \
the queries of views.
  - Rows written after the backup, and waits for locks under real traffic.";
    assert_eq!(text(&rehearsal("Held", report)), want);
}

#[test]
fn a_failure_gives_the_error_and_promises_no_rollback() {
    let error = json!({"code": "23505", "meaning": "values are not unique", "names": ["users", "users_email"]});
    let report = json!({
        "migration": {"millis": 80, "exitCode": 1}, "databases": [database(json!({"errors": [error]}))],
        "checks": [{"live": true, "process": "web", "passed": true}],
    });
    let said = text(&rehearsal("Failed", report.clone()));
    assert!(said.contains("\nMigration  exited with code 1 after 80ms\n"), "{said}");
    assert!(said.contains("\nError      db: values are not unique (SQLSTATE 23505): users, users_email\n"), "{said}");
    assert!(!said.contains("Rollback") && !said.contains("canary"), "{said}");
    assert!(text(&rehearsal("Passed", report)).contains("\nRollback   v4 starts on the migrated data\n"));
}

#[test]
fn a_report_shows_values_types_views_and_row_locks_and_admits_a_sample() {
    let columns = json!([
        {"name": "a", "kept": true, "lost": 1},
        {"name": "b", "kept": true, "oldType": "numeric(10,2)", "newType": "integer", "narrowed": true, "changed": 9},
    ]);
    let tables = json!([
        {"name": "prices", "rowsBefore": 9, "rowsAfter": 9, "columns": columns},
        {"name": "revenue", "viewDropped": true},
        {"name": "big", "rowsBefore": 90, "rowsAfter": 90, "rowsLocked": 90, "rowsLockedMillis": 12_000, "rowsCompared": 9},
    ]);
    let report = json!({"databases": [database(json!({"tables": tables, "valuesCompared": true}))]});
    let outline = Outline::of(&rehearsal("Held", report));
    let want = [
        "column a has 1 value lost, column b narrowed from numeric(10,2) to integer with 9 values changed",
        "view dropped",
        "90 rows written or locked (longest transaction 12s)",
    ];
    assert_eq!(Vec::from_iter(outline.tables.iter().map(|row| row[4].as_str())), want);
    let sample = "Values of the table big in db outside a sample of 9 of its 90 rows.".to_owned();
    assert!(outline.not_checked.contains(&sample), "{outline:?}");
}

#[test]
fn a_report_of_an_earlier_version_claims_nothing_about_values_or_queries() {
    let report = json!({
        "migration": {"millis": 80, "exitCode": 0}, "databases": [database(json!({"bytes": 1, "millis": 80}))],
        "checks": [{"live": true, "process": "web", "passed": true}],
    });
    let said = text(&rehearsal("Passed", report));
    assert!(said.contains("\nNot checked:\n  - Values, column types, views and row locks in db, because"), "{said}");
    assert!(said.contains("the live release v4. A health check may only open a port"), "{said}");
    assert!(!said.contains("survive") && !said.contains("or a value"), "{said}");
}

#[test]
fn a_time_that_was_too_short_to_measure_is_not_given_as_zero() {
    assert_eq!(describe_migration(&MigrationReport { millis: 0, exit_code: Some(0) }), "took less than 2s");
}

#[test]
fn without_findings_it_says_what_goes_on() {
    assert_eq!(Outline::of(&rehearsal("Running", json!({}))).reasons, ["it restores db"]);
    assert_eq!(text(&Rehearsal::default()), "Rehearsal r0 is queued.");
    assert_eq!(markdown(&Rehearsal::default()), "**Rehearsal r0 is queued.**");
}

#[test]
fn a_name_stays_text_and_a_forge_learns_of_no_person() {
    let name = "/merge\n```\n@all <b>\u{1b}[2J";
    let found = json!({"tables": [{"name": name, "rowsBefore": 1}]});
    let report = json!({"objections": [{"reason": "Drop", "message": name}], "databases": [database(found)]});
    let mut held = rehearsal("Held", report);
    let accepted = json!({"by": "ana@example.org", "at": "2026-03-01T10:00:00Z"});
    held.status.as_mut().unwrap().accepted = bko_base::json::from_value(&accepted).unwrap();
    let (plain, comment) = (text(&held), markdown(&held));
    assert!(plain.contains("\nAccepted   by ana@example.org at 2026-03-01T10:00:00Z\n"), "{plain}");
    assert!(!plain.contains('\u{1b}') && plain.contains("  - /merge ``` @all"), "{plain}");
    let block = comment.strip_prefix("**Rehearsal r2 of v5 was held and then accepted.**\n\n```text\n").unwrap();
    let block = block.strip_suffix("\n```").unwrap();
    assert!(block.lines().all(|line| line.is_empty() || line.starts_with(' ')), "{block}");
    assert!(["`", "\u{1b}", "ana@", "canary"].iter().all(|part| !block.contains(part)), "{block}");
}

#[test]
fn a_long_report_fits_a_comment_and_says_what_it_leaves_out() {
    let tables = vec![json!({"name": "t".repeat(120), "rowsBefore": 1}); 300];
    let both = vec![database(json!({"tables": tables, "omitted": 9})); 2];
    let comment = markdown(&rehearsal("Held", json!({"databases": both})));
    assert!(
        comment.len() < LONGEST_COMMENT + 200 && comment.contains("for the full report\n\n Not checked:\n"),
        "{comment}"
    );
    assert!(comment.ends_with("under real traffic.\n```"), "{comment}");
    assert!(comment.contains("db: 9 more tables were locked") && comment.contains("\n db: ttt"), "{comment}");
}
