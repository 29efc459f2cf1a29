//! A Volume, a Redis or an ObjectBucket, as far as its backups go.

use bko_apps_core::api::{
    AccessMode, AddonStatus, DataBackups, DataRecovery, DataStatus, ObjectBucket, Redis, RedisSpec, Volume,
};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::project;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};
use serde_json::{Value, json};

use crate::pass::hash;
use crate::restic::Kind;

/// An object that holds data.
#[derive(Clone, Debug, Default)]
pub struct Holding {
    /// Which of the three it is.
    pub kind: Kind,
    /// Its metadata.
    pub metadata: ObjectMeta,
    /// Its `spec.backups`.
    pub backups: DataBackups,
    /// Its `spec.recovery`.
    pub recovery: Option<DataRecovery>,
    /// Its `status.phase`.
    pub phase: Option<String>,
    /// All its conditions.
    pub conditions: Vec<Condition>,
    /// What its status says of backups.
    pub data: DataStatus,
    /// The whole status.
    pub(super) status: Value,
    pub(super) is_shared: bool,
    pub(super) store: Option<RedisSpec>,
}

/// The kind of such objects at the API server.
pub fn kind_name(kind: Kind) -> &'static str {
    match kind {
        Kind::Volume => "Volume",
        Kind::Bucket => AddonKind::ObjectBucket.name(),
        Kind::Redis => AddonKind::Redis.name(),
    }
}

/// The label `shpyrd.io/data` of its Jobs. A later object of this name has the same, as it has the same repository.
pub fn tag(kind: Kind, namespace: &str, name: &str) -> String {
    hash(&format!("{namespace}/{}/{name}", kind.word()))
}

impl Holding {
    /// Its name.
    pub fn name(&self) -> &str {
        self.metadata.name.as_deref().unwrap_or_default()
    }

    /// Its namespace.
    pub fn namespace(&self) -> &str {
        self.metadata.namespace.as_deref().unwrap_or_default()
    }

    /// The name of its claim, unless it is a bucket.
    pub fn claim(&self) -> Option<String> {
        match self.kind {
            Kind::Volume => Some(project::claim(self.name())),
            Kind::Redis => Some(AddonKind::Redis.claim(self.name())),
            Kind::Bucket => None,
        }
    }

    /// Whether it is no cache.
    pub fn keeps_data(&self) -> bool {
        self.store.as_ref().is_none_or(|store| store.persistent)
    }

    /// Whether its plan would be that of `other`. The usage of a bucket, for one, changes all the time.
    pub fn is_like(&self, other: &Self) -> bool {
        let (ours, theirs) = (&self.metadata, &other.metadata);
        (&ours.uid, ours.generation, &ours.annotations) == (&theirs.uid, theirs.generation, &theirs.annotations)
            && (&self.phase, &self.conditions, &self.data) == (&other.phase, &other.conditions, &other.data)
    }

    pub(super) fn annotation(&self, name: &str) -> Option<&str> {
        self.metadata.annotations.as_ref()?.get(name).map(String::as_str)
    }

    /// Its word below `app` on the command line.
    pub(super) fn verb(&self) -> &'static str {
        if self.kind == Kind::Volume { "volumes" } else { self.kind.word() }
    }

    fn of_addon(kind: Kind, metadata: &ObjectMeta, addon: AddonStatus, data: DataStatus) -> Self {
        let AddonStatus { phase, conditions, .. } = addon;
        Self { kind, metadata: metadata.clone(), phase, conditions, data, ..Self::default() }
    }
}

impl From<&Volume> for Holding {
    fn from(volume: &Volume) -> Self {
        let status = volume.status.clone().unwrap_or_default();
        Self {
            kind: Kind::Volume,
            metadata: volume.metadata.clone(),
            backups: volume.spec.backups.clone().unwrap_or_default(),
            recovery: volume.spec.recovery.clone(),
            status: json!(status),
            phase: status.phase.map(|phase| format!("{phase:?}")),
            conditions: status.conditions,
            data: status.data,
            is_shared: volume.spec.access_mode == AccessMode::ReadWriteMany,
            store: None,
        }
    }
}

impl From<&Redis> for Holding {
    fn from(store: &Redis) -> Self {
        let status = store.status.clone().unwrap_or_default();
        Self {
            backups: store.spec.backups.clone().unwrap_or_default(),
            recovery: store.spec.recovery.clone().filter(|_| store.spec.persistent),
            status: json!(status),
            store: Some(store.spec.clone()),
            ..Self::of_addon(Kind::Redis, &store.metadata, status.addon, status.data)
        }
    }
}

impl From<&ObjectBucket> for Holding {
    fn from(bucket: &ObjectBucket) -> Self {
        let status = bucket.status.clone().unwrap_or_default();
        Self {
            backups: bucket.spec.backups.clone().unwrap_or_default(),
            recovery: bucket.spec.recovery.clone(),
            status: json!(status),
            ..Self::of_addon(Kind::Bucket, &bucket.metadata, status.addon, status.data)
        }
    }
}
