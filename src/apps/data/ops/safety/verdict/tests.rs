use bko_apps_core::api::{Postgres, READY, Volume};
use serde_json::{Value, json};

use super::State::*;
use super::*;

fn hour(hour: i64) -> Timestamp {
    Timestamp::from_second(hour * 3600).unwrap()
}

fn said(type_: &str, is_true: bool, reason: &str) -> Condition {
    condition::new(type_, is_true, reason, "why", None, hour(0))
}

fn judge(place: Option<&Place>, now: i64) -> Judge<'_> {
    Judge { project: "shop".into(), app: None, place, now: hour(now) }
}

fn object<T: serde::de::DeserializeOwned>(spec: &Value, status: &Value) -> T {
    let metadata = json!({"namespace": "app-shop", "name": "one", "creationTimestamp": hour(0)});
    bko_base::json::from_value(&json!({"metadata": metadata, "spec": spec, "status": status})).unwrap()
}

fn postgres(spec: &Value, status: &Value) -> BackupSource {
    BackupSource::from(&object::<Postgres>(spec, status))
}

#[test]
fn a_volume_is_safe_only_with_a_recent_proof_or_when_it_needs_none() {
    let on = Place { url: "s3://backups".into(), volumes: true, ..Place::default() };
    let (off, none) = (Place { volumes: false, ..on.clone() }, Place::default());
    let daily = json!({"size": "1Gi", "backups": {"schedule": "0 2 * * *"}});
    let (opted_out, lost) =
        (json!({"size": "1Gi", "backups": {"enabled": false}}), json!({"size": "1Gi", "recovery": {"from": "one"}}));
    let scheduled = [said(BACKUPS, true, "Scheduled")];
    let (new, proved) = (json!({"conditions": scheduled}), json!({"conditions": scheduled, "lastGoodBackup": hour(2)}));
    let elsewhere =
        json!({"conditions": [scheduled[0], said("BackupLocation", true, "First")], "lastGoodBackup": hour(2)});
    let failed = json!({
        "conditions": [said(BACKUPS, false, "BackupFailed")], "lastGoodBackup": hour(2),
        "backups": [{"name": "b", "phase": "Failed"}],
    });
    for (place, spec, status, now, want) in [
        (Some(&on), &daily, &proved, 38, Proved),
        (None, &daily, &proved, 38, Proved),
        (Some(&on), &daily, &proved, 39, Overdue),
        (Some(&on), &daily, &elsewhere, 3, Waiting),
        (Some(&on), &daily, &new, 1, Waiting),
        (Some(&on), &daily, &new, 15, Overdue),
        (
            Some(&on),
            &daily,
            &json!({"conditions": scheduled, "backups": [{"name": "b", "phase": "Running"}]}),
            99,
            Waiting,
        ),
        (Some(&on), &daily, &failed, 3, Failed),
        (Some(&off), &daily, &proved, 3, Off),
        (Some(&none), &daily, &json!({}), 3, Off),
        (None, &daily, &json!({}), 3, Off),
        (Some(&none), &opted_out, &json!({}), 99, Excluded),
        (Some(&on), &daily, &json!({"conditions": [said(BACKUPS, false, "NoData")]}), 99, Excluded),
        (
            Some(&on),
            &daily,
            &json!({"conditions": [said(BACKUPS, false, "NoData")], "lastGoodBackup": hour(2)}),
            3,
            Failed,
        ),
        (Some(&off), &lost, &json!({"phase": "Restoring"}), 3, Waiting),
        (Some(&off), &lost, &json!({"phase": "Failed", "conditions": [said(READY, false, "NoBackup")]}), 3, Missing),
    ] {
        let piece = judge(place, now).snapshots(&BackupSource::from(&object::<Volume>(spec, status)));
        assert_eq!(piece.state, want, "{spec} {status} at {now}");
    }
}

#[test]
fn the_log_of_a_database_is_judged_apart_from_its_dumps() {
    let states = |log: Option<Condition>| {
        let conditions = Vec::from_iter([said(BACKUPS, true, "Scheduled")].into_iter().chain(log));
        let status = json!({
            "provider": "builtin", "conditions": conditions, "lastGoodBackup": hour(2), "log": {"lastGoodBase": hour(2)},
        });
        Vec::from_iter(judge(None, 3).database(&postgres(&json!({}), &status)).into_iter().map(|it| it.state))
    };
    assert_eq!([None, Some(said(LOG, false, "NotSupported"))].map(states), [[Proved], [Proved]]);
    assert_eq!(states(Some(said(LOG, true, "Streaming"))), [Proved, Proved]);
    assert_eq!(states(Some(said(LOG, false, "Interrupted"))), [Proved, Failed]);
    let external = postgres(&json!({"urlFrom": {"name": "url"}}), &json!({}));
    assert_eq!(judge(Some(&Place::default()), 99).database(&external)[0].state, Excluded);
}

#[test]
fn a_proved_log_stands_in_for_the_first_dump_until_that_is_overdue() {
    for (log, now, want) in [
        (said(LOG, true, "Streaming"), 1, Proved),
        (said(LOG, false, "Interrupted"), 1, Waiting),
        (said(LOG, true, "Streaming"), 16, Overdue),
    ] {
        let conditions = [said(BACKUPS, true, "Scheduled"), log];
        let status = json!({"provider": "builtin", "conditions": conditions, "log": {"lastGoodBase": hour(0)}});
        let dumps = judge(None, now).database(&postgres(&json!({}), &status)).remove(0);
        assert_eq!((dumps.state, dumps.proved_at.is_some()), (want, want == Proved), "{status} at {now}");
    }
}

#[test]
fn the_archive_is_not_safe_while_data_or_its_backups_are_newer() {
    let mut status = Status { enabled: true, ..Status::default() };
    status.outcome.last_success = Some(hour(3));
    for (created, scheduled, first_backup, enabled, want) in [
        (1, 1, 4, true, Proved),
        (4, 4, 4, true, Waiting),
        (4, 4, 4, false, Proved),
        (1, 4, 4, true, Waiting),
        // It has had a failure since.
        (1, 4, 2, true, Proved),
    ] {
        let conditions = [condition::new(BACKUPS, true, "Scheduled", "", None, hour(scheduled))];
        let backups = [json!({"name": "b", "phase": "Proved", "startedAt": hour(first_backup)})];
        let volume_status = json!({"conditions": conditions, "backups": backups, "lastGoodBackup": hour(4)});
        let mut volume: Volume = object(&json!({"size": "1Gi", "backups": {"enabled": enabled}}), &volume_status);
        volume.metadata.creation_timestamp = Some(Time(hour(created)));
        let data = [judge(None, 5).snapshots(&BackupSource::from(&volume))];
        let piece = archive(Some(&status), &data, false, hour(5));
        assert_eq!((piece.state, piece.detail.ends_with("Volume shop/one")), (want, want == Waiting), "{volume:?}");
    }
}

#[test]
fn saves_cover_new_data_but_hide_no_overdue_archive() {
    let mut status = Status { enabled: true, schedule: "0 3 * * *".into(), ..Status::default() };
    status.outcome.last_success = Some(hour(3));
    let data = [Piece { since: Some(hour(4)), ..archive(None, &[], true, hour(4)) }];
    for (now, error, want) in [(5, None, Proved), (40, None, Overdue), (5, Some("no bucket".to_owned()), Failed)] {
        (status.changes.saved_until, status.changes.error) = (Some(hour(now)), error);
        assert_eq!(archive(Some(&status), &data, true, hour(now)).state, want);
    }
}

#[test]
fn only_an_administrator_learns_what_the_archive_lacks() {
    let mut status = Status { enabled: true, schedule: "0 3 * * *".into(), ..Status::default() };
    (status.outcome.last_success, status.outcome.missed) = (Some(hour(3)), vec!["a dump of blog".into()]);
    let [admin, other] = [true, false].map(|is_admin| archive(Some(&status), &[], is_admin, hour(4)));
    assert!(admin.state == Incomplete && admin.detail.contains("blog") && !other.detail.contains("blog"));
    assert_eq!(archive(Some(&status), &[], false, hour(40)).state, Overdue);
    assert!(!archive(None, &[], true, hour(4)).is_safe());
}

#[test]
fn a_new_copy_of_a_volume_blames_the_app_only_if_there_is_none() {
    let copy = object::<Volume>(&json!({"size": "1Gi", "recovery": {"from": "old"}}), &json!({}));
    let detail = |app: Option<&App>| restoring(&BackupSource::from(&copy), app).unwrap().1;
    assert_eq!(detail(Some(&App::default())), "the restore is about to start");
    assert!(detail(None).ends_with("only while its app exists"));
}

#[test]
fn a_failed_backup_is_to_be_taken_again_and_not_listed() {
    let judge = Judge { project: "shop".into(), app: None, place: None, now: hour(0) };
    let command = |state, why: &str| judge.piece(DataKind::Postgres, "db", None, (state, why.into())).command;
    assert_eq!([command(Failed, "why"), command(Overdue, "why")], ["bko-install app pg backup db --app shop"; 2]);
    assert_eq!([command(Failed, NO_DISK), command(Proved, "")], ["bko-install app pg backups db --app shop"; 2]);
}

#[test]
fn without_a_location_the_command_that_sets_one_is_named() {
    assert!(lack(&Place::default(), DataKind::Postgres).unwrap().contains("`bko-install cluster backup-location`"));
}
