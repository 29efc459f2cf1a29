//! What the backup location holds of one project. Pure.
//!
//! Only the controller is sure to reach the location and to have its key. It writes what it finds into a Secret of the
//! project, which developers and the console may read, and lists again for each new request on the App.

use std::collections::BTreeMap;

use bko_apps_core::api::DatabaseBackup;
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::data_kind::DataKind;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::Secret;
use serde::{Deserialize, Serialize};

use super::log::{Span, Stored};
use super::{PROVED, UNPROVED};

/// The project's Secret that holds the [`Listing`].
pub const SECRET: &str = "bko-backup-list";
/// Its key there.
pub const KEY: &str = "list.json";
/// The annotation of an App whose every new value asks for a new listing.
pub const REQUEST: &str = "shpyrd.io/list-backups";
/// How many dumps a listing has at most, so that it fits into a Secret. The databases share them evenly.
pub const MOST: usize = 2500;
/// How many logs it has at most, and how many spans of each.
pub const MOST_OF_LOGS: (usize, usize) = (100, 20);

/// The dumps of a project's databases, deleted ones included.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Listing {
    /// The value of [`REQUEST`] that the last attempt has answered.
    pub request: Option<String>,
    /// Why that attempt has failed. The other fields are then those of an earlier one.
    pub problem: Option<String>,
    /// When the location was read.
    pub listed_at: Option<Timestamp>,
    /// The dumps of each database, the newest first.
    pub databases: BTreeMap<String, Vec<DatabaseBackup>>,
    /// The dumps of each MariaDB, the newest first.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub mariadbs: BTreeMap<String, Vec<DatabaseBackup>>,
    /// The log of each database that has one.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub logs: BTreeMap<String, Log>,
    /// The backups of each volume, bucket and key-value store by `KIND/NAME`, such as `Volume/data`, the newest first.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub data: BTreeMap<String, Vec<DatabaseBackup>>,
}

/// What the location holds of the log of one database.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Log {
    /// The times that it can return to, the oldest first.
    pub spans: Vec<Span>,
    /// Whether no base leads to its newest log.
    pub wants_base: bool,
    /// The major version of its newest base, proved or not.
    pub version: Option<u32>,
}

impl Log {
    /// With the newest of its spans.
    pub fn of(stored: &Stored) -> Self {
        let mut spans = stored.spans();
        let spans = spans.split_off(spans.len().saturating_sub(MOST_OF_LOGS.1));
        let version = stored.bases.iter().max_by_key(|base| base.at).map(|base| base.version);
        Self { spans, wants_base: stored.wants_base(), version }
    }

    /// The major version that replays it up to a time, or to its end. A later database of its name may have another.
    pub(crate) fn version_at(&self, time: Option<Timestamp>) -> Option<u32> {
        let span = time.and_then(|time| self.spans.iter().rfind(|span| span.from <= time));
        span.map(|span| span.version).or(self.version)
    }
}

impl Listing {
    /// The one in this Secret.
    pub fn of(secret: &Secret) -> Option<Self> {
        bko_base::json::from_slice(&secret.data.as_ref()?.get(KEY)?.0).ok()
    }

    /// The listing whose `databases` and `logs` are those of one kind of database.
    pub fn of_kind(mut self, kind: AddonKind) -> Self {
        if kind == AddonKind::MariaDb {
            self.databases = std::mem::take(&mut self.mariadbs);
            self.logs.clear();
        }
        self
    }

    /// The backups in the location of data of any kind, the newest first.
    pub fn stored(&self, kind: DataKind, name: &str) -> &[DatabaseBackup] {
        let found = match kind {
            DataKind::Postgres => self.databases.get(name),
            DataKind::MariaDb => self.mariadbs.get(name),
            DataKind::Volume | DataKind::Redis | DataKind::ObjectBucket => self.data.get(&format!("{kind}/{name}")),
        };
        found.map_or(&[], Vec::as_slice)
    }

    /// Lists the backups that the location has of one object.
    pub fn insert(&mut self, kind: DataKind, name: &str, backups: Vec<DatabaseBackup>) {
        match kind {
            DataKind::Postgres => self.databases.insert(name.into(), backups),
            DataKind::MariaDb => self.mariadbs.insert(name.into(), backups),
            DataKind::Volume | DataKind::Redis | DataKind::ObjectBucket => {
                self.data.insert(format!("{kind}/{name}"), backups)
            }
        };
    }

    /// The backups of data of any kind, the newest first. `runs` is its `status.backups`, which adds those that run or
    /// have failed, and those that have ended after the location was read.
    pub fn backups(&self, kind: DataKind, name: &str, runs: Vec<DatabaseBackup>) -> Vec<DatabaseBackup> {
        let stored = self.stored(kind, name).iter();
        let mut all: BTreeMap<_, _> = stored.map(|dump| (dump.name.clone(), dump.clone())).collect();
        let has_dump = |backup: &DatabaseBackup| [PROVED, UNPROVED].contains(&backup.phase.as_str());
        for run in runs {
            let shown = match all.remove(&run.name) {
                _ if !self.knows(&run) => run,
                Some(dump) if dump.phase == run.phase => run,
                Some(dump) if has_dump(&dump) || has_dump(&run) => DatabaseBackup { request: run.request, ..dump },
                None if has_dump(&run) => continue,
                _ => run,
            };
            all.insert(shown.name.clone(), shown);
        }
        all.into_values().rev().collect()
    }

    /// The backups under the name of an object, the newest first. Those from before its creation are marked as a deleted
    /// object's, unless it was restored under its own name, as after the loss of a cluster.
    pub fn backups_of(&self, source: &BackupSource) -> Vec<DatabaseBackup> {
        let is_continued = source.recovery.is_some() && !source.is_copy();
        let created = source.metadata.creation_timestamp.as_ref().filter(|_| !is_continued);
        let mut all = self.backups(source.kind, source.name(), source.data.backups.clone());
        for backup in &mut all {
            let is_older = created.zip(backup.started_at.as_ref()).is_some_and(|(created, begun)| begun.0 < created.0);
            backup.of_deleted = is_older && source.data.backups.iter().all(|own| own.name != backup.name);
        }
        all
    }

    /// The kind and the name of all data that has backups.
    pub fn names(&self) -> Vec<(DataKind, &str)> {
        let postgres = self.databases.keys().map(|name| (DataKind::Postgres, name.as_str()));
        let mariadbs = self.mariadbs.keys().map(|name| (DataKind::MariaDb, name.as_str()));
        let others = self.data.keys().filter_map(|key| {
            let (kind, name) = key.split_once('/')?;
            Some((DataKind::from_name(kind)?, name))
        });
        postgres.chain(mariadbs).chain(others).collect()
    }

    /// Whether the location was read after this run had ended. A status has whole seconds.
    fn knows(&self, run: &DatabaseBackup) -> bool {
        let times = self.listed_at.zip(run.ended_at.as_ref());
        times.is_some_and(|(listed, ended)| listed.duration_since(ended.0) >= SignedDuration::from_secs(1))
    }
}

#[cfg(test)]
mod tests {
    use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

    use super::*;

    fn backup(name: &str, phase: &str, ended: Option<i64>) -> DatabaseBackup {
        let ended_at = ended.map(|second| Time(Timestamp::from_second(second).unwrap()));
        DatabaseBackup { name: name.into(), phase: phase.into(), ended_at, ..DatabaseBackup::default() }
    }

    #[test]
    fn backups_from_before_an_object_are_a_deleted_ones_unless_it_was_restored_under_its_own_name() {
        let at = |day: u8| format!("2026-03-0{day}T02:00:00Z");
        let dumps = [3, 1].map(|day| serde_json::json!({"name": at(day), "phase": PROVED, "startedAt": at(day)}));
        let listing: Listing = bko_base::json::from_value(&serde_json::json!({"mariadbs": {"blog": dumps}})).unwrap();
        let marks = |from: Option<&str>| {
            let object = serde_json::json!({
                "metadata": {"name": "blog", "creationTimestamp": at(2)},
                "spec": {"recovery": from.map(|from| serde_json::json!({"from": from}))},
            });
            let source = BackupSource::read(DataKind::MariaDb, &object).unwrap();
            Vec::from_iter(listing.backups_of(&source).iter().map(|backup| backup.of_deleted))
        };
        assert_eq!([None, Some("other"), Some("blog")].map(marks), [[false, true], [false, true], [false, false]]);
        assert_eq!(listing.names(), [(DataKind::MariaDb, "blog")]);
    }

    #[test]
    fn the_location_says_which_dumps_exist_and_the_status_adds_what_it_cannot_know() {
        let stored = [("6", "Unfinished"), ("5", "Unfinished"), ("3", "Damaged"), ("1", UNPROVED)];
        let listing = Listing {
            listed_at: Timestamp::from_second(100).ok(),
            databases: [("db".into(), stored.map(|(name, phase)| backup(name, phase, None)).into())].into(),
            ..Listing::default()
        };
        let runs = vec![
            backup("7", "Running", None),
            backup("6", PROVED, Some(100)),
            backup("5", "Failed", Some(50)),
            backup("4", "Failed", Some(40)),
            backup("3", PROVED, Some(30)),
            backup("2", PROVED, Some(20)),
        ];
        let shown = listing
            .backups(DataKind::Postgres, "db", runs.clone())
            .into_iter()
            .map(|it| format!("{} {}", it.name, it.phase));
        assert_eq!(Vec::from_iter(shown), ["7 Running", "6 Proved", "5 Failed", "4 Failed", "3 Damaged", "1 Unproved"]);
        assert_eq!(Listing::default().backups(DataKind::Postgres, "db", runs.clone()), runs);
    }
}
