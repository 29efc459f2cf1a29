//! The bodies of the two routes that start a restore, for databases and for the other kinds of data. Pure.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::Restore;

/// A new database, made of a backup.
#[derive(Debug, Default, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Restore")]
pub struct DatabaseRestore {
    /// Its name.
    #[serde(rename = "as")]
    pub name: String,
    /// A time with its zone, as in RFC 3339, or a duration before now, such as `10m`.
    /// The log is replayed up to it. Without one, the newest proved dump that is not later is taken.
    pub to: Option<String>,
    /// Or the name of a backup. Default: the newest proved one.
    pub backup: Option<String>,
    /// Its major version. Default: that of the old database, if that still exists.
    pub version: Option<String>,
    /// The size of its disk, with the same default.
    pub storage: Option<String>,
    /// Whether what cannot be restored is left out and named. The default backup is then the newest, proved or not.
    #[serde(rename = "skipErrors", skip_serializing_if = "Option::is_none")]
    pub skip_errors: Option<bool>,
    /// Extensions that it gets beside those of the old database.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub extensions: Vec<String>,
}

/// A new volume, bucket or key-value store, made of a backup. It has the settings of the old one, if that still exists.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct DataRestore {
    /// Its name.
    #[serde(rename = "as")]
    pub(crate) name: String,
    /// A time with its zone, as in RFC 3339, or a duration before now, such as `10m`.
    /// The newest proved backup that is not later is taken.
    pub(crate) to: Option<String>,
    /// Or the name of a backup. Default: the newest proved one.
    pub(crate) backup: Option<String>,
    /// The size of its disk. A volume that was deleted needs it.
    pub(crate) storage: Option<String>,
    /// Of a key-value store: `valkey` or `redis`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) engine: Option<String>,
    /// Of a key-value store: its major version.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) version: Option<String>,
}

impl From<DatabaseRestore> for Restore {
    fn from(body: DatabaseRestore) -> Self {
        let DatabaseRestore { name, to, backup, version, storage, skip_errors, extensions } = body;
        Self { name, to, backup, version, storage, skip_errors, extensions, ..Self::default() }
    }
}

impl From<DataRestore> for Restore {
    fn from(DataRestore { name, to, backup, storage, engine, version }: DataRestore) -> Self {
        Self { name, to, backup, storage, engine, version, ..Self::default() }
    }
}
