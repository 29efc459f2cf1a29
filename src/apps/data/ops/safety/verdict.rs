//! How one piece of data stands, by its status. Pure.

use bko_apps_core::api::{App, BACKUPS, DatabaseBackup, RESTORED};
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::config::Place;
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::{data_loss, preview};
use bko_apps_data_core::backups;
use bko_apps_data_core::backups::dump::{self, LOG};
use bko_apps_data_core::whereabouts;
use bko_backup_cluster::Status;
use bko_base::condition;
use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ops::context::ready;

/// The kind of the cluster's archive.
pub(crate) const ARCHIVE: &str = "Archive";

const NO_LOCATION: &str =
    "the installation has no backup location; ask an administrator to run `bko-install cluster backup-location`";
const SWITCHED_OFF: &str =
    "the installation backs up only databases; ask an administrator to set `backup.volumes=true`";
const ONE_OF_BOTH: &str =
    "an administrator needs to run `bko-install cluster backup-location` and set `backup.volumes=true`";
const NO_DISK: &str = "its disk no longer exists; restore its backup under a new name";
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
    /// Its disk is lost, or it could not be restored, and it waits for a person.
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
    (!kind.is_database() && !place.volumes).then_some(SWITCHED_OFF)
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
    pub(super) fn database(&self, source: &BackupSource) -> Vec<Piece> {
        let (kind, name, conditions) = (source.kind, source.name(), &source.conditions);
        let (database, data) = (source.database(), &source.data);
        let reason = condition::find(conditions, BACKUPS).map(|backups| backups.reason.as_str());
        let log = condition::find(conditions, LOG).filter(|log| log.reason != "NotSupported");
        let dumped_at = self.here(data.last_good_backup.as_ref(), conditions);
        let verdict = match restoring(source, self.app) {
            Some(verdict) => verdict,
            None if source.is_opted_out(None) => {
                (State::Excluded, "hosted externally, with no backup schedule here".into())
            }
            None if reason == Some("NoPlace") || self.lack(kind).is_some() => (State::Off, NO_LOCATION.into()),
            None => {
                let trouble = backups::trouble(source, self.now);
                match scheduled(trouble, backups::has_failed(source), dumped_at.is_some()) {
                    (State::Proved, _) if log.is_none() && kind == DataKind::Postgres => {
                        (State::Proved, "point-in-time recovery is off; only dumps can be restored".into())
                    }
                    verdict => verdict,
                }
            }
        };
        let dumps = self.piece(kind, name, dumped_at, verdict);
        let mut dumps = Piece { since: since(&source.metadata, conditions, &data.backups), ..dumps };
        let Some(log) = log else { return vec![dumps] };
        let proved_at = self.here(database.log.as_ref().and_then(|log| log.last_good_base.as_ref()), conditions);
        let (state, detail) = match dump::log_trouble(source, self.now) {
            Some(why) => (State::Failed, why),
            None if log.status == "True" && proved_at.is_some() => (State::Proved, String::new()),
            None => (State::Waiting, log.message.clone()),
        };
        // A restore needs no dump while the log leads to the newest state.
        if state == State::Proved && dumps.detail == FIRST {
            let verdict = (state, "point-in-time recovery works, but there is no dump yet".into());
            dumps = Piece { since: dumps.since, ..self.piece(kind, name, proved_at.clone(), verdict) };
        }
        let command = format!("bko-install app pg info {name} --app {}", self.project);
        let log = Piece { kind: LOG.into(), state, proved_at, detail, command, since: None, ..dumps.clone() };
        vec![dumps, log]
    }

    /// A volume, a bucket or a persistent key-value store.
    pub(crate) fn snapshots(&self, source: &BackupSource) -> Piece {
        let (kind, BackupSource { metadata, conditions, data, .. }) = (source.kind, source);
        let reason = condition::find(conditions, BACKUPS).map(|backups| backups.reason.as_str());
        let excluded = |why: &str| (State::Excluded, why.to_owned());
        let restoring = restoring(source, self.app);
        let proved_at = self.here(data.last_good_backup.as_ref(), conditions);
        let had_data = data.last_good_backup.is_some() || whereabouts::moved_at(conditions).is_some();
        let is_preview = self.app.is_some_and(|app| preview::parent(&app.metadata).is_some());
        let is_opted_out = source.is_opted_out(self.app.map(|app| &app.spec));
        let verdict = match (restoring, self.lack(kind)) {
            (Some(verdict), _) => verdict,
            _ if is_preview => excluded("previews are not backed up"),
            _ if is_opted_out => excluded("backups are disabled"),
            (_, Some(why)) => (State::Off, why.into()),
            _ if reason.is_none() && self.place.is_none() => (State::Off, ONE_OF_BOTH.into()),
            _ if reason == Some("NoData") && had_data => (State::Failed, NO_DISK.into()),
            _ if reason == Some("NoData") => excluded("no disk has been created yet"),
            _ => {
                let is_proved = proved_at.is_some();
                // Data that is older than the installation's backups is late from their first moment on.
                let is_first = matches!(&data.backups[..], [only] if only.ended_at.is_none()) && !is_proved;
                let trouble = backups::trouble(source, self.now).filter(|_| !is_first);
                scheduled(trouble, backups::has_failed(source), is_proved)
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
        let needs_backup = detail == FIRST || (matches!(state, State::Failed | State::Overdue) && detail != NO_DISK);
        let verb = if needs_backup { "backup" } else { "backups" };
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

/// The verdict on data that has lost its disk, or does not hold yet what its `spec.recovery` names.
fn restoring(source: &BackupSource, app: Option<&App>) -> Option<Verdict> {
    let (phase, conditions) = (source.phase.as_deref(), &source.conditions);
    if let Some(loss) = data_loss::find(conditions).filter(|_| phase == Some("Failed")) {
        return Some((State::Missing, loss.message.clone()));
    }
    (source.recovery.is_some() && !condition::is_true(conditions, RESTORED)).then(|| match phase {
        Some("Failed") => (State::Missing, ready(conditions).1.into()),
        None if source.kind == DataKind::Volume && app.is_none() => {
            (State::Waiting, "the restore has not started; a volume is restored only while its app exists".into())
        }
        None => (State::Waiting, "the restore is about to start".into()),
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
mod tests;
