//! `Store` and `DataSet`: where data is, and what it looks like.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube_derive::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Deserializer, Serialize};
use serde_json::Value;

use super::NameRef;

/// A database, bucket or broker, and how to connect to it.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[kube(group = "datakit.infoblox.dev", version = "v1alpha1", derive = "PartialEq", derive = "Default")]
#[kube(kind = "Store", namespaced, status = "StoreStatus")]
#[serde(rename_all = "camelCase")]
#[kube(printcolumn = r#"{"name":"Connector","type":"string","jsonPath":".spec.connector"}"#)]
#[kube(printcolumn = r#"{"name":"Ready","type":"boolean","jsonPath":".status.ready"}"#)]
#[kube(printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#)]
pub struct StoreSpec {
    /// Its technology, for example `postgres`.
    #[schemars(length(min = 1))]
    pub connector: String,
    /// Versions of the connector that it was written for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connector_version: Option<String>,
    /// Settings that are not secret, for example `host`.
    #[serde(default, deserialize_with = "as_texts", skip_serializing_if = "BTreeMap::is_empty")]
    pub connection: BTreeMap<String, String>,
    /// Secret settings. `${KEY}` stands for that key of the store's Secret.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub secrets: BTreeMap<String, String>,
    /// The store's Secret, in its namespace. Default: the one of the store's name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_ref: Option<NameRef>,
    /// How the controller checks it. Default: `none`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub probe: Option<StoreProbe>,
    /// What the migrations of this store get unless they say otherwise.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub migrations: Option<super::MigrationDefaults>,
}

/// The API server takes any value as a setting. One Store that could not be read would stop the watch of all.
fn as_texts<'de, D: Deserializer<'de>>(deserializer: D) -> Result<BTreeMap<String, String>, D::Error> {
    let settings = Option::<BTreeMap<String, Value>>::deserialize(deserializer)?.into_iter().flatten();
    let text = |(key, value)| match value {
        Value::Null => None,
        Value::String(text) => Some((key, text)),
        other => Some((key, other.to_string())),
    };
    Ok(settings.filter_map(text).collect())
}

/// How a store is checked.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum StoreProbe {
    /// Not at all.
    #[default]
    None,
    /// It accepts a connection.
    Tcp,
    /// It accepts the credentials.
    Login,
}

/// The state of a store.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct StoreStatus {
    /// Whether its settings are complete and its probe passes.
    #[serde(default)]
    pub ready: bool,
    /// What holds, and why.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// The generation that this status describes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
}

/// A table, prefix or topic in a store.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[kube(group = "datakit.infoblox.dev", version = "v1alpha1", derive = "PartialEq", derive = "Default")]
#[kube(kind = "DataSet", namespaced, status = "DataSetStatus")]
#[serde(rename_all = "camelCase")]
#[kube(printcolumn = r#"{"name":"Store","type":"string","jsonPath":".spec.store"}"#)]
#[kube(printcolumn = r#"{"name":"Ready","type":"string","jsonPath":".status.conditions[?(@.type=='Ready')].status"}"#)]
#[kube(printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#)]
pub struct DataSetSpec {
    /// Name of the Store.
    #[schemars(length(min = 1))]
    pub store: String,
    /// Its table, in a database.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub table: Option<String>,
    /// Its prefix, in a bucket.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// Its topic, in a broker.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topic: Option<String>,
    /// Format of the data, for example `parquet`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub format: Option<String>,
    /// How sensitive the data is.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub classification: Option<Classification>,
    /// Its columns.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub schema: Vec<Column>,
    /// A schema that is kept elsewhere, instead of `schema`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schema_ref: Option<String>,
}

/// How sensitive data is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Classification {
    /// For anybody.
    Public,
    /// For the organisation.
    #[default]
    Internal,
    /// For those who need it.
    Confidential,
    /// For named people.
    Restricted,
}

/// A column of a data set.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Column {
    /// Its name.
    pub name: String,
    /// Its data type.
    #[serde(rename = "type")]
    pub type_: String,
    /// Whether it identifies a person.
    #[serde(default)]
    pub pii: bool,
    /// The column that it derives from, as `dataset.column`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
}

/// The state of a data set.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DataSetStatus {
    /// What holds, and why.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// The generation that this status describes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
}
