//! The *backup source*: one view of every kind of data, with the fields that its backups and restores depend on.
//!
//! In: an object of any [`DataKind`]. Out: a [`BackupSource`]. IO: none.

use bko_base::{condition, json};
use bko_workload::fields::MetadataExt as _;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

use crate::api::{
    AddonStatus, AppSpec, Backups, DataBackups, DataRecovery, DataStatus, DatabaseLog, MariaDb, ObjectBucket, Postgres,
    RESTORED, Recovery, Redis, Volume, annotation, label,
};
use crate::bindings::AddonKind;
use crate::data_kind::DataKind;
use crate::project;

/// A database, a volume, a Redis or a bucket.
#[derive(Clone, Debug)]
pub struct BackupSource {
    /// The object's kind.
    pub kind: DataKind,
    /// The object's metadata.
    pub metadata: ObjectMeta,
    /// The object's `spec.backups`. An external database that has none counts as not `enabled`.
    pub backups: DataBackups,
    /// The object's `spec.recovery`.
    pub recovery: Option<Recovery>,
    /// The object's `status.phase`.
    pub phase: Option<String>,
    /// All conditions of the object's status.
    pub conditions: Vec<Condition>,
    /// The part of the status that lists the backups.
    pub data: DataStatus,
    /// What only some kinds have.
    pub details: Details,
}

/// The part of a [`BackupSource`] that depends on its kind.
#[derive(Clone, Debug)]
pub enum Details {
    /// The fields of an SQL database.
    Database(Box<Database>),
    /// The whole Volume.
    Volume(Box<Volume>),
    /// The whole Redis.
    Redis(Box<Redis>),
    /// The whole ObjectBucket.
    Bucket(Box<ObjectBucket>),
}

/// The fields of an SQL database that its dumps depend on.
#[derive(Clone, Debug)]
pub struct Database {
    /// Who runs the server: `builtin`, `cnpg` or `external`. `None` until the controller has accepted the spec.
    pub provider: Option<String>,
    /// The version of the data. For an external database it is the one in the spec, if any.
    pub version: Option<String>,
    /// The size of the server's disk in the spec.
    pub storage: Option<String>,
    /// The spec's `backups.diskSpace`.
    pub disk_space: Option<String>,
    /// The name of the Secret with an external database's URL.
    pub url_secret: Option<String>,
    /// The spec's `deletionPolicy`.
    pub deletion_policy: Option<String>,
    /// The backup of the write-ahead log, while that is switched on.
    pub log: Option<DatabaseLog>,
}

static NO_DATABASE: Database = Database {
    provider: None,
    version: None,
    storage: None,
    disk_space: None,
    url_secret: None,
    deletion_policy: None,
    log: None,
};

impl Database {
    /// Whether the server is the single one that the platform runs itself.
    pub fn is_builtin(&self) -> bool {
        self.provider.as_deref() == Some("builtin")
    }

    /// Whether somebody else runs the server.
    pub fn is_external(&self) -> bool {
        self.provider.as_deref() == Some("external")
    }
}

impl BackupSource {
    /// Decodes an object whose kind is chosen at run time.
    ///
    /// # Errors
    /// The object does not have the schema of this kind.
    pub fn read(kind: DataKind, object: &Value) -> serde_json::Result<Self> {
        Ok(match kind {
            DataKind::Volume => Self::from(&json::from_value::<Volume>(object)?),
            DataKind::Postgres => Self::from(&json::from_value::<Postgres>(object)?),
            DataKind::Redis => Self::from(&json::from_value::<Redis>(object)?),
            DataKind::ObjectBucket => Self::from(&json::from_value::<ObjectBucket>(object)?),
            DataKind::MariaDb => Self::from(&json::from_value::<MariaDb>(object)?),
        })
    }

    /// The object's name.
    pub fn name(&self) -> &str {
        self.metadata.name()
    }

    /// The object's namespace.
    pub fn namespace(&self) -> &str {
        self.metadata.namespace()
    }

    /// The fields of an SQL database. They are all empty for any other kind.
    pub fn database(&self) -> &Database {
        if let Details::Database(database) = &self.details { database } else { &NO_DATABASE }
    }

    /// The name of the claim that a backup or a restore mounts. Databases and buckets are reached over the network.
    pub fn claim(&self) -> Option<String> {
        match self.details {
            Details::Volume(_) => Some(project::claim(self.name())),
            Details::Redis(_) => Some(AddonKind::Redis.claim(self.name())),
            Details::Database(_) | Details::Bucket(_) => None,
        }
    }

    /// The size of the disk that the spec asks for. A bucket has no disk.
    pub fn disk_size(&self) -> Option<&str> {
        match &self.details {
            Details::Database(database) => database.storage.as_deref(),
            Details::Volume(volume) => Some(&volume.spec.size),
            Details::Redis(store) => store.spec.storage.as_deref(),
            Details::Bucket(_) => None,
        }
    }

    /// Whether it is a rehearsal's temporary copy of a volume.
    pub fn is_of_rehearsal(&self) -> bool {
        self.metadata.label(label::REHEARSAL).is_some()
    }

    /// Whether the data is meant to last, which is false only for a Redis that is a cache.
    pub fn keeps_data(&self) -> bool {
        !matches!(&self.details, Details::Redis(store) if !store.spec.persistent)
    }

    /// Whether the data is backed up only on request, according to its own spec or else its app's.
    pub fn is_opted_out(&self, app: Option<&AppSpec>) -> bool {
        let request = app.filter(|_| self.kind == DataKind::Volume).and_then(|app| app.volumes.get(self.name()));
        self.backups.enabled.or(request.and_then(|request| request.backups)) == Some(false)
    }

    /// The request for a backup, if no backup has begun for it yet.
    pub fn unanswered_request(&self) -> Option<&str> {
        let request = self.metadata.annotation(annotation::BACKUP_AT);
        request.filter(|request| self.data.observed_backup_request.as_deref() != Some(*request))
    }

    /// The recovery that the data still waits for.
    pub fn pending_recovery(&self) -> Option<&Recovery> {
        self.recovery.as_ref().filter(|_| !condition::is_true(&self.conditions, RESTORED))
    }

    /// Whether the data begins from the backup of an object with another name.
    pub fn is_copy(&self) -> bool {
        self.recovery.as_ref().is_some_and(|recovery| recovery.from != self.name())
    }

    /// The view of an add-on, without the settings from its spec.
    fn of_addon(
        kind: DataKind,
        metadata: &ObjectMeta,
        AddonStatus { phase, conditions, .. }: AddonStatus,
        data: DataStatus,
        details: Details,
    ) -> Self {
        let (metadata, backups) = (metadata.clone(), DataBackups::default());
        Self { kind, metadata, backups, recovery: None, phase, conditions, data, details }
    }
}

/// Decodes an object by its own `kind`, so that lists and caches of all kinds have one type.
impl<'de> Deserialize<'de> for BackupSource {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let object = Value::deserialize(deserializer)?;
        let kind = object["kind"].as_str().and_then(DataKind::from_name);
        let kind = kind.ok_or_else(|| D::Error::custom("kind: expected a kind that holds data"))?;
        Self::read(kind, &object).map_err(D::Error::custom)
    }
}

impl From<&Backups> for DataBackups {
    fn from(backups: &Backups) -> Self {
        Self { enabled: None, schedule: backups.schedule.clone(), retention: backups.retention.clone() }
    }
}

impl From<DataRecovery> for Recovery {
    fn from(DataRecovery { from, backup, target_time }: DataRecovery) -> Self {
        Self { from, backup, target_time, skip_errors: None }
    }
}

impl From<&Postgres> for BackupSource {
    fn from(postgres: &Postgres) -> Self {
        let (spec, status) = (&postgres.spec, postgres.status.clone().unwrap_or_default());
        let is_external = status.provider.as_deref().map_or(spec.url_from.is_some(), |provider| provider == "external");
        let database = Database {
            provider: status.provider,
            version: if is_external { spec.version.clone() } else { status.version },
            storage: spec.storage.clone(),
            disk_space: spec.backups.as_ref().and_then(|backups| backups.disk_space.clone()),
            url_secret: spec.url_from.as_ref().map(|secret| secret.name.clone()),
            deletion_policy: spec.deletion_policy.clone(),
            log: status.log,
        };
        let data = DataStatus {
            last_good_backup: status.last_good_backup,
            backups: status.backups,
            observed_backup_request: status.observed_backup_request,
        };
        // The provider of an external database usually backs it up.
        let default = DataBackups { enabled: is_external.then_some(false), ..DataBackups::default() };
        let details = Details::Database(Box::new(database));
        Self {
            backups: spec.backups.as_ref().map_or(default, DataBackups::from),
            recovery: spec.recovery.clone(),
            ..Self::of_addon(DataKind::Postgres, &postgres.metadata, status.addon, data, details)
        }
    }
}

impl From<&MariaDb> for BackupSource {
    fn from(mariadb: &MariaDb) -> Self {
        let (spec, status) = (&mariadb.spec, mariadb.status.clone().unwrap_or_default());
        let database = Database {
            // The version is set once the database has been given a server.
            provider: status.version.is_some().then(|| "builtin".to_owned()),
            version: status.version,
            storage: spec.storage.clone(),
            disk_space: spec.backups.as_ref().and_then(|backups| backups.disk_space.clone()),
            url_secret: None,
            deletion_policy: spec.deletion_policy.clone(),
            log: None,
        };
        let details = Details::Database(Box::new(database));
        Self {
            backups: spec.backups.as_ref().map(DataBackups::from).unwrap_or_default(),
            recovery: spec.recovery.clone(),
            ..Self::of_addon(DataKind::MariaDb, &mariadb.metadata, status.addon, status.data, details)
        }
    }
}

impl From<&Volume> for BackupSource {
    fn from(volume: &Volume) -> Self {
        let status = volume.status.clone().unwrap_or_default();
        Self {
            kind: DataKind::Volume,
            metadata: volume.metadata.clone(),
            backups: volume.spec.backups.clone().unwrap_or_default(),
            recovery: volume.spec.recovery.clone().map(Recovery::from),
            phase: status.phase.map(|phase| format!("{phase:?}")),
            conditions: status.conditions,
            data: status.data,
            details: Details::Volume(Box::new(volume.clone())),
        }
    }
}

impl From<&Redis> for BackupSource {
    fn from(store: &Redis) -> Self {
        let (status, details) = (store.status.clone().unwrap_or_default(), Details::Redis(Box::new(store.clone())));
        Self {
            backups: store.spec.backups.clone().unwrap_or_default(),
            recovery: store.spec.recovery.clone().filter(|_| store.spec.persistent).map(Recovery::from),
            ..Self::of_addon(DataKind::Redis, &store.metadata, status.addon, status.data, details)
        }
    }
}

impl From<&ObjectBucket> for BackupSource {
    fn from(bucket: &ObjectBucket) -> Self {
        let (status, details) = (bucket.status.clone().unwrap_or_default(), Details::Bucket(Box::new(bucket.clone())));
        Self {
            backups: bucket.spec.backups.clone().unwrap_or_default(),
            recovery: bucket.spec.recovery.clone().map(Recovery::from),
            ..Self::of_addon(DataKind::ObjectBucket, &bucket.metadata, status.addon, status.data, details)
        }
    }
}
