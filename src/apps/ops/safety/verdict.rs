//! How one piece of data stands, by its status. Pure.

use bko_apps_addons_core::postgres::{self, LOG};
use bko_apps_addons_core::volume_backups::{self, BackupSource};
use bko_apps_addons_core::whereabouts;
use bko_apps_core::api::{App, BACKUPS, DatabaseBackup, MariaDb, Postgres, RESTORED};
use bko_apps_core::config::Place;
use bko_apps_core::data_kind::{BackupMethod, DataKind};
use bko_apps_core::preview;
use bko_backup_cluster::Status;
use bko_base::condition;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta, Time};
use kube::ResourceExt as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ops::context::ready;

/// The kind of the cluster's archive.
pub(crate) const ARCHIVE: &str = "Archive";

const NO_LOCATION: &str = "the installation has no backup location; ask an administrator to set `backup.url`";
const SWITCHED_OFF: &str =
    "the installation backs up only databases; ask an administrator to set `backup.volumes=true`";
const ONE_OF_BOTH: &str = "an administrator needs to set both `backup.url` and `backup.volumes=true`";
const FIRST: &str =
    "no backup has been verified since this data was created or restored, or since the backup location changed";

/// How a piece of data stands.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "DataState")]
pub(crate) enum State {
    /// Its last backup was restored and compared, and the next is not overdue.
    Proved,
    /// A proved backup of all that it holds is still to come.
    Waiting,
    /// Its last backup has failed, or is unproved.
    Failed,
    /// Its schedule has asked for a backup that is more than 12 hours late.
    Overdue,
    /// It could not be restored, and waits for a person.
    Missing,
    /// The archive lacks something that it should hold.
    Incomplete,
    /// The installation takes no backup of it.
    Off,
    /// It needs no backup, or its project wants none.
    Excluded,
}

/// One piece of data.
#[derive(Clone, Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(rename = "DataPiece")]
pub(crate) struct Piece {
    /// The archive has none.
    pub(crate) project: Option<String>,
    /// `Postgres`, its `Log`, `MariaDB`, `Volume`, `Redis`, `ObjectBucket`, or the cluster's `Archive`.
    pub(crate) kind: String,
    /// Its name.
    pub(crate) name: String,
    /// How it stands.
    pub(crate) state: State,
    /// When its newest proved backup was begun.
    pub(crate) proved_at: Option<Time>,
    /// Why it stands so. It may be empty.
    pub(crate) detail: String,
    /// The command that says more, or that takes the backup which it waits for.
    pub(crate) command: String,
    /// An earlier archive lacks its object, or the project's seed without which no backup of it is found.
    #[serde(skip)]
    pub(crate) since: Option<Timestamp>,
}

impl Piece {
    pub(crate) fn is_safe(&self) -> bool {
        matches!(self.state, State::Proved | State::Excluded)
    }
}

/// Why the installation backs up no data of this kind.
pub(crate) fn lack(place: &Place, kind: DataKind) -> Option<&'static str> {
    if place.url.is_empty() {
        return Some(NO_LOCATION);
    }
    (kind.row().backup_method == BackupMethod::Restic && !place.volumes).then_some(SWITCHED_OFF)
}

/// What the data of one project is judged by.
pub(crate) struct Judge<'a> {
    pub(crate) project: String,
    /// A destroyed app has none.
    pub(crate) app: Option<&'a App>,
    /// Not everybody may read it.
    pub(crate) place: Option<&'a Place>,
    pub(crate) now: Timestamp,
}

type Verdict = (State, String);

impl Judge<'_> {
    /// A database, and its log if that is backed up.
    pub(super) fn database(&self, database: &Postgres) -> Vec<Piece> {
        self.database_of(DataKind::Postgres, database)
    }

    pub(super) fn mariadb(&self, database: &MariaDb) -> Vec<Piece> {
        self.database_of(DataKind::MariaDb, &database.as_database())
    }

    fn database_of(&self, kind: DataKind, database: &Postgres) -> Vec<Piece> {
        let (name, status) = (database.name_any(), database.status.clone().unwrap_or_default());
        let conditions = &status.addon.conditions;
        let reason = condition::find(conditions, BACKUPS).map(|backups| backups.reason.as_str());
        let log = condition::find(conditions, LOG).filter(|log| log.reason != "NotSupported");
        let dumped_at = self.here(status.last_good_backup.as_ref(), conditions);
        let is_external = status.provider.as_deref() == Some("external") || database.spec.url_from.is_some();
        let verdict = match restoring(database.spec.recovery.is_some(), status.addon.phase.as_deref(), conditions) {
            Some(verdict) => verdict,
            None if is_external && database.spec.backups.is_none() => {
                (State::Excluded, "hosted externally, with no backup schedule here".into())
            }
            None if reason == Some("NoPlace") || self.lack(kind).is_some() => (State::Off, NO_LOCATION.into()),
            None => {
                let trouble = postgres::backup_trouble(database, self.now);
                match scheduled(trouble, postgres::has_failed(&status), dumped_at.is_some()) {
                    (State::Proved, _) if log.is_none() && kind == DataKind::Postgres => {
                        (State::Proved, "point-in-time recovery is off; only dumps can be restored".into())
                    }
                    verdict => verdict,
                }
            }
        };
        let dumps = self.piece(kind, &name, dumped_at, verdict);
        let mut dumps = Piece { since: since(&database.metadata, conditions, &status.backups), ..dumps };
        let Some(log) = log else { return vec![dumps] };
        let proved_at = self.here(status.log.as_ref().and_then(|log| log.last_good_base.as_ref()), conditions);
        let (state, detail) = match postgres::log_trouble(database, self.now) {
            Some(why) => (State::Failed, why),
            None if log.status == "True" && proved_at.is_some() => (State::Proved, String::new()),
            None => (State::Waiting, log.message.clone()),
        };
        // A restore needs no dump while the log leads to the newest state.
        if state == State::Proved && dumps.detail == FIRST {
            let verdict = (state, "point-in-time recovery works, but there is no dump yet".into());
            dumps = Piece { since: dumps.since, ..self.piece(kind, &name, proved_at.clone(), verdict) };
        }
        let command = format!("bko-install app pg info {name} --app {}", self.project);
        let log = Piece { kind: LOG.into(), state, proved_at, detail, command, since: None, ..dumps.clone() };
        vec![dumps, log]
    }

    /// A volume, a bucket or a persistent key-value store.
    pub(crate) fn backup_source(&self, kind: DataKind, backup_source: &BackupSource) -> Piece {
        let BackupSource { metadata, conditions, data, .. } = backup_source;
        let reason = condition::find(conditions, BACKUPS).map(|backups| backups.reason.as_str());
        let excluded = |why: &str| (State::Excluded, why.to_owned());
        let restoring = restoring(backup_source.recovery.is_some(), backup_source.phase.as_deref(), conditions);
        let proved_at = self.here(data.last_good_backup.as_ref(), conditions);
        let had_data = data.last_good_backup.is_some() || whereabouts::moved_at(conditions).is_some();
        let is_preview = self.app.is_some_and(|app| preview::parent(&app.metadata).is_some());
        let is_opted_out = volume_backups::is_opted_out(backup_source, self.app.map(|app| &app.spec));
        let verdict = match (restoring, self.lack(kind)) {
            (Some(verdict), _) => verdict,
            _ if is_preview => excluded("previews are not backed up"),
            _ if is_opted_out => excluded("backups are disabled"),
            (_, Some(why)) => (State::Off, why.into()),
            _ if reason.is_none() && self.place.is_none() => (State::Off, ONE_OF_BOTH.into()),
            _ if reason == Some("NoData") && had_data => {
                (State::Failed, "its disk no longer exists; restore its backup under a new name".into())
            }
            _ if reason == Some("NoData") => excluded("no disk has been created yet"),
            _ => {
                let is_proved = proved_at.is_some();
                // Data that is older than the installation's backups is late from their first moment on.
                let is_first = matches!(&data.backups[..], [only] if only.ended_at.is_none()) && !is_proved;
                let trouble = volume_backups::trouble(backup_source, self.now).filter(|_| !is_first);
                scheduled(trouble, volume_backups::has_failed(backup_source), is_proved)
            }
        };
        let name = metadata.name.as_deref().unwrap_or_default();
        let since = since(metadata, conditions, &data.backups);
        Piece { since, ..self.piece(kind, name, proved_at, verdict) }
    }

    /// The time of a proof, unless the location has changed and the controller has yet to see that.
    fn here(&self, proof: Option<&Time>, conditions: &[Condition]) -> Option<Time> {
        proof.filter(|_| !self.place.is_some_and(|place| whereabouts::is_elsewhere(conditions, place))).cloned()
    }

    fn lack(&self, kind: DataKind) -> Option<&'static str> {
        lack(self.place?, kind)
    }

    fn piece(&self, kind: DataKind, name: &str, proved_at: Option<Time>, (state, detail): Verdict) -> Piece {
        let verb = if detail == FIRST { "backup" } else { "backups" };
        let command = format!("bko-install app {} {verb} {name} --app {}", kind.verb(), self.project);
        let project = Some(self.project.clone());
        Piece { project, kind: kind.to_string(), name: name.into(), state, proved_at, detail, command, since: None }
    }
}

/// When it was made, or when its backups began if that is later. The condition also changes with each failure.
fn since(metadata: &ObjectMeta, conditions: &[Condition], backups: &[DatabaseBackup]) -> Option<Timestamp> {
    let scheduled = condition::find(conditions, BACKUPS).map(|told| told.last_transition_time.0);
    let oldest = backups.iter().filter_map(|backup| Some(backup.started_at.as_ref()?.0));
    oldest.chain(scheduled).min().max(metadata.creation_timestamp.as_ref().map(|time| time.0))
}

/// Of data that does not hold yet what its `spec.recovery` names.
fn restoring(has_recovery: bool, phase: Option<&str>, conditions: &[Condition]) -> Option<Verdict> {
    (has_recovery && !condition::is_true(conditions, RESTORED)).then(|| match phase {
        Some("Failed") => (State::Missing, ready(conditions).1.into()),
        None => (State::Waiting, "the restore has not started; a volume is restored only while its app exists".into()),
        Some(_) => (State::Waiting, "a restore is in progress".into()),
    })
}

fn scheduled(trouble: Option<String>, has_failed: bool, is_proved: bool) -> Verdict {
    match trouble {
        Some(why) => (if has_failed { State::Failed } else { State::Overdue }, why),
        None if is_proved => (State::Proved, String::new()),
        None => (State::Waiting, FIRST.into()),
    }
}

/// The cluster's archive, which has the config vars, the releases and the keys that open all other backups.
pub(super) fn archive(status: Option<&Status>, data: &[Piece], is_admin: bool, now: Timestamp) -> Piece {
    let told = |why: String| if is_admin { why } else { "only an administrator can see the cause".into() };
    let proved_at = status.and_then(|status| status.outcome.last_success);
    let saved_until = proved_at.max(status.and_then(|status| status.changes.saved_until));
    let is_newer = |one: &&Piece| one.since > saved_until && ![State::Off, State::Excluded].contains(&one.state);
    let newer = data.iter().find(is_newer).map(|one| {
        let (project, more) = (one.project.as_deref().unwrap_or_default(), data.iter().filter(is_newer).count() - 1);
        let more = if more > 0 { format!(" and {more} more") } else { String::new() };
        format!("the last cluster backup does not include newer data: {} {project}/{}{more}", one.kind, one.name)
    });
    let (state, detail) = match status {
        None => (State::Waiting, "the backup status cannot be read".into()),
        Some(status) if !status.enabled => (State::Off, NO_LOCATION.into()),
        Some(status) => match (status.error().map(str::to_owned), status.overdue(now)) {
            (Some(error), _) => (State::Failed, told(error)),
            (_, Some(late)) => (State::Overdue, format!("a successful backup is {} hours overdue", late.as_hours())),
            _ if status.outcome.last_success.is_none() => (State::Waiting, FIRST.into()),
            _ if status.outcome.missed.is_empty() => {
                newer.map_or((State::Proved, String::new()), |why| (State::Waiting, why))
            }
            _ => (State::Incomplete, told(format!("the backup is missing {}", status.outcome.missed.join("; ")))),
        },
    };
    let (proved_at, command) = (proved_at.map(Time), "bko-install cluster backup".into());
    let (kind, name) = (ARCHIVE.into(), "cluster".into());
    Piece { project: None, kind, name, state, proved_at, detail, command, since: None }
}

#[cfg(test)]
mod tests {
    use bko_apps_core::api::{READY, Volume};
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

    #[test]
    fn a_volume_is_safe_only_with_a_recent_proof_or_when_it_needs_none() {
        let on = Place { url: "s3://backups".into(), volumes: true, ..Place::default() };
        let (off, none) = (Place { volumes: false, ..on.clone() }, Place::default());
        let daily = json!({"size": "1Gi", "backups": {"schedule": "0 2 * * *"}});
        let (opted_out, lost) = (
            json!({"size": "1Gi", "backups": {"enabled": false}}),
            json!({"size": "1Gi", "recovery": {"from": "one"}}),
        );
        let scheduled = [said(BACKUPS, true, "Scheduled")];
        let (new, proved) =
            (json!({"conditions": scheduled}), json!({"conditions": scheduled, "lastGoodBackup": hour(2)}));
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
            (
                Some(&off),
                &lost,
                &json!({"phase": "Failed", "conditions": [said(READY, false, "NoBackup")]}),
                3,
                Missing,
            ),
        ] {
            let piece =
                judge(place, now).backup_source(DataKind::Volume, &BackupSource::from(&object::<Volume>(spec, status)));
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
            Vec::from_iter(judge(None, 3).database(&object(&json!({}), &status)).into_iter().map(|it| it.state))
        };
        assert_eq!([None, Some(said(LOG, false, "NotSupported"))].map(states), [[Proved], [Proved]]);
        assert_eq!(states(Some(said(LOG, true, "Streaming"))), [Proved, Proved]);
        assert_eq!(states(Some(said(LOG, false, "Interrupted"))), [Proved, Failed]);
        let external = object(&json!({"urlFrom": {"name": "url"}}), &json!({}));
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
            let dumps = judge(None, now).database(&object(&json!({}), &status)).remove(0);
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
            let told = json!({"conditions": conditions, "backups": backups, "lastGoodBackup": hour(4)});
            let mut volume: Volume = object(&json!({"size": "1Gi", "backups": {"enabled": enabled}}), &told);
            volume.metadata.creation_timestamp = Some(Time(hour(created)));
            let data = [judge(None, 5).backup_source(DataKind::Volume, &BackupSource::from(&volume))];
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
}
