//! The manifests of a package: `dk.yaml`, data sets, connectors, stores and migrations.
//!
//! In: files as bytes. Out: typed manifests, or every fault with its place. IO: none.
//!
//! [`lint()`] is strict and serves authors. [`Contents::read`] checks only types and limits, so that
//! packages of other tools and later versions stay readable.

mod connector;
mod contents;
pub(crate) mod document;
pub mod image;
mod lint;
mod migration;
mod references;
pub(crate) mod resource;
mod rules;
pub mod scaffold;
mod schema;
mod transform;
pub(crate) mod workload;

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::api::{DataSetSpec, StoreSpec};
pub use connector::{Capability, ConnectionField, ConnectorSpec, Plugin};
pub use contents::{Contents, MAX_FILE};
pub use lint::{Linted, Report, lint};
pub use migration::{Migration, MigrationSettings};
pub use references::lacking_datasets;
pub use rules::check_version;
pub use schema::schema;
pub use transform::{DataSetRef, Lineage, Resources, Runtime, Schedule, TransformSpec, Trigger, TriggerPolicy};
pub use workload::is_zone;

/// The file that makes a folder a package.
pub const ROOT: &str = "dk.yaml";

/// File contents by their path within the package.
pub type Files = BTreeMap<String, Vec<u8>>;

/// What a package runs.
pub type Transform = Manifest<TransformSpec>;
/// A storage technology.
pub type Connector = Manifest<ConnectorSpec>;
/// A table, prefix or topic.
pub type DataSet = Manifest<DataSetSpec>;
/// A store that a package expects of its cell.
pub type Store = Manifest<StoreSpec>;

/// One YAML document of a package.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Manifest<S> {
    /// API group and version.
    pub api_version: String,
    /// What the document describes.
    pub kind: String,
    /// Its identity.
    pub metadata: Metadata,
    /// Its content.
    pub spec: S,
}

/// The identity of a manifest.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Metadata {
    /// Its name.
    pub name: String,
    /// The team or domain. It is part of the repository's name, and not a Kubernetes namespace.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// A semantic version. A Transform must have one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Labels. The `tags` of an input or output select data sets by them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// Notes for people and tools.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub annotations: BTreeMap<String, String>,
}

/// The `<N>` of a store's variables `DK_STORE_DSN_<N>` and `DK_STORE_TYPE_<N>`.
pub(crate) fn store_variable(store: &str) -> String {
    store.to_ascii_uppercase().replace(['-', '.'], "_")
}

/// The kind of the documents in a file, if it holds manifests.
fn kind_at(path: &str) -> Option<&'static str> {
    match path.split_once('/') {
        None => (path == ROOT).then_some("Transform"),
        _ if !path.ends_with(".yaml") && !path.ends_with(".yml") => None,
        Some(("dataset", _)) => Some("DataSet"),
        Some(("connector", _)) => Some("Connector"),
        Some(("store", _)) => Some("Store"),
        Some(_) => None,
    }
}
