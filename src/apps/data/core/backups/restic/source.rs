//! The *backup source*: one view of a Volume, a Redis or an ObjectBucket, with the fields that its backups depend on.
//!
//! In: an object of one of these kinds. Out: a [`BackupSource`], and the object's status with new backups. IO: none.

use bko_apps_core::api::{
    AccessMode, AddonStatus, BucketStatus, DataBackups, DataRecovery, DataStatus, ObjectBucket, Redis, RedisSpec,
    RedisStatus, Volume, VolumeStatus,
};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::project;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};

use crate::pass::{Write, hash};
use crate::restic::Kind;

/// A volume, a Redis or a bucket whose data can be backed up.
#[derive(Clone, Debug, Default)]
pub struct BackupSource {
    /// The object's kind.
    pub kind: Kind,
    /// The object's metadata.
    pub metadata: ObjectMeta,
    /// The object's `spec.backups`.
    pub backups: DataBackups,
    /// The object's `spec.recovery`.
    pub recovery: Option<DataRecovery>,
    /// The object's `status.phase`.
    pub phase: Option<String>,
    /// All conditions of the object's status.
    pub conditions: Vec<Condition>,
    /// The part of the status that lists the backups.
    pub data: DataStatus,
    /// The whole status.
    pub(super) status: Status,
    /// Whether the object is a volume that several nodes can mount at once.
    pub(super) is_shared: bool,
    /// The spec, if the object is a Redis.
    pub(super) store: Option<RedisSpec>,
}

/// The whole status of a backup source, in the type of its kind.
#[derive(Clone, Debug)]
pub(super) enum Status {
    Volume(Box<VolumeStatus>),
    Redis(Box<RedisStatus>),
    Bucket(Box<BucketStatus>),
}

impl Default for Status {
    fn default() -> Self {
        Self::Volume(Box::default())
    }
}

/// The `kind` that a backup source has at the API server.
pub fn kind_name(kind: Kind) -> &'static str {
    DataKind::from(kind).name()
}

/// The value of the label `shpyrd.io/data` on a source's Jobs. It has no uid in it, because a later object of the same
/// name uses the same repository.
pub fn tag(kind: Kind, namespace: &str, name: &str) -> String {
    hash(&format!("{namespace}/{}/{name}", kind.word()))
}

impl BackupSource {
    /// The object's name.
    pub fn name(&self) -> &str {
        self.metadata.name.as_deref().unwrap_or_default()
    }

    /// The object's namespace.
    pub fn namespace(&self) -> &str {
        self.metadata.namespace.as_deref().unwrap_or_default()
    }

    /// The name of the claim that holds the data. A bucket has none.
    pub fn claim(&self) -> Option<String> {
        match self.kind {
            Kind::Volume => Some(project::claim(self.name())),
            Kind::Redis => Some(AddonKind::Redis.claim(self.name())),
            Kind::Bucket => None,
        }
    }

    /// Whether the data is meant to last, which is false only for a Redis that is a cache.
    pub fn keeps_data(&self) -> bool {
        self.store.as_ref().is_none_or(|store| store.persistent)
    }

    /// Whether two versions of a source lead to the same plan. It ignores fields such as a bucket's usage.
    pub fn is_like(&self, other: &Self) -> bool {
        let (ours, theirs) = (&self.metadata, &other.metadata);
        (&ours.uid, ours.generation, &ours.annotations) == (&theirs.uid, theirs.generation, &theirs.annotations)
            && (&self.phase, &self.conditions, &self.data) == (&other.phase, &other.conditions, &other.data)
    }

    pub(super) fn annotation(&self, name: &str) -> Option<&str> {
        self.metadata.annotations.as_ref()?.get(name).map(String::as_str)
    }

    /// The value of the label `shpyrd.io/data` on this source's Jobs.
    pub(super) fn tag(&self) -> String {
        tag(self.kind, self.namespace(), self.name())
    }

    /// The status of a bucket that already exists in the object store.
    pub(super) fn created_bucket(&self) -> Option<&BucketStatus> {
        let Status::Bucket(status) = &self.status else { return None };
        status.bucket.is_some().then_some(status.as_ref())
    }

    /// The write that replaces the conditions and the backups in the status, and keeps its other fields.
    pub(super) fn write_status(&self, conditions: Vec<Condition>, data: DataStatus) -> Write {
        let with_conditions = |addon: &AddonStatus| AddonStatus { conditions: conditions.clone(), ..addon.clone() };
        match self.status.clone() {
            Status::Volume(old) => Write::status(&VolumeStatus { conditions, data, ..*old }),
            Status::Redis(old) => Write::status(&RedisStatus { addon: with_conditions(&old.addon), data }),
            Status::Bucket(old) => Write::status(&BucketStatus { addon: with_conditions(&old.addon), data, ..*old }),
        }
    }

    fn of_addon(kind: Kind, metadata: &ObjectMeta, addon: AddonStatus, data: DataStatus) -> Self {
        let AddonStatus { phase, conditions, .. } = addon;
        Self { kind, metadata: metadata.clone(), phase, conditions, data, ..Self::default() }
    }
}

impl From<&Volume> for BackupSource {
    fn from(volume: &Volume) -> Self {
        let status = volume.status.clone().unwrap_or_default();
        Self {
            kind: Kind::Volume,
            metadata: volume.metadata.clone(),
            backups: volume.spec.backups.clone().unwrap_or_default(),
            recovery: volume.spec.recovery.clone(),
            status: Status::Volume(Box::new(status.clone())),
            phase: status.phase.map(|phase| format!("{phase:?}")),
            conditions: status.conditions,
            data: status.data,
            is_shared: volume.spec.access_mode == AccessMode::ReadWriteMany,
            store: None,
        }
    }
}

impl From<&Redis> for BackupSource {
    fn from(store: &Redis) -> Self {
        let status = store.status.clone().unwrap_or_default();
        Self {
            backups: store.spec.backups.clone().unwrap_or_default(),
            recovery: store.spec.recovery.clone().filter(|_| store.spec.persistent),
            status: Status::Redis(Box::new(status.clone())),
            store: Some(store.spec.clone()),
            ..Self::of_addon(Kind::Redis, &store.metadata, status.addon, status.data)
        }
    }
}

impl From<&ObjectBucket> for BackupSource {
    fn from(bucket: &ObjectBucket) -> Self {
        let status = bucket.status.clone().unwrap_or_default();
        Self {
            backups: bucket.spec.backups.clone().unwrap_or_default(),
            recovery: bucket.spec.recovery.clone(),
            status: Status::Bucket(Box::new(status.clone())),
            ..Self::of_addon(Kind::Bucket, &bucket.metadata, status.addon, status.data)
        }
    }
}
