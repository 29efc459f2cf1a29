//! `ClickHouseMigration` and `PostgresMigration`.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube_derive::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{DURATION, NameRef};

/// One step of the schema of a ClickHouse database.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[kube(group = "datakit.infoblox.dev", version = "v1alpha1", derive = "PartialEq", derive = "Default")]
#[kube(kind = "ClickHouseMigration", namespaced, status = "MigrationStatus")]
#[serde(rename_all = "camelCase")]
#[kube(printcolumn = r#"{"name":"Store","type":"string","jsonPath":".spec.store"}"#)]
#[kube(printcolumn = r#"{"name":"Database","type":"string","jsonPath":".spec.database"}"#)]
#[kube(printcolumn = r#"{"name":"Order","type":"integer","jsonPath":".spec.order"}"#)]
#[kube(printcolumn = r#"{"name":"Applied","type":"boolean","jsonPath":".status.applied"}"#)]
#[kube(
    printcolumn = r#"{"name":"State","type":"string","jsonPath":".status.conditions[?(@.type==\"Ready\")].reason"}"#
)]
#[kube(printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#)]
pub struct ClickHouseMigrationSpec {
    /// What both engines share.
    #[serde(flatten)]
    pub migration: Migration,
    /// The ClickHouse cluster whose hosts all get it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
}

/// One step of the schema of a PostgreSQL database.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[kube(group = "datakit.infoblox.dev", version = "v1alpha1", derive = "PartialEq", derive = "Default")]
#[kube(kind = "PostgresMigration", namespaced, status = "MigrationStatus")]
#[serde(rename_all = "camelCase")]
#[kube(printcolumn = r#"{"name":"Store","type":"string","jsonPath":".spec.store"}"#)]
#[kube(printcolumn = r#"{"name":"Database","type":"string","jsonPath":".spec.database"}"#)]
#[kube(printcolumn = r#"{"name":"Order","type":"integer","jsonPath":".spec.order"}"#)]
#[kube(printcolumn = r#"{"name":"Applied","type":"boolean","jsonPath":".status.applied"}"#)]
#[kube(
    printcolumn = r#"{"name":"State","type":"string","jsonPath":".status.conditions[?(@.type==\"Ready\")].reason"}"#
)]
#[kube(printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#)]
pub struct PostgresMigrationSpec {
    /// What both engines share.
    #[serde(flatten)]
    pub migration: Migration,
}

/// One step of a database's schema.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Migration {
    /// Name of the Store. Never changes.
    #[schemars(length(min = 1, max = 253))]
    pub store: String,
    /// Name of the database. Never changes.
    #[schemars(length(min = 1, max = 253))]
    pub database: String,
    /// Lower orders run first. Never changes.
    #[schemars(range(min = 0))]
    pub order: i64,
    /// The statements as one text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sql: Option<String>,
    /// The statements one by one, instead of `sql`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub statements: Vec<String>,
    /// With `false`, each statement runs by itself. Default: as the text's markers say, else `true`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub transaction: Option<bool>,
    /// Whether `${NAME}` is a variable. Default: `true`, unless the text has an undo section.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub variables: Option<bool>,
    /// Sources of the `${VARIABLES}` in the statements.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub env_from: Vec<EnvFrom>,
    /// How long a statement may take. Default: `10m`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(pattern(DURATION))]
    pub timeout: Option<String>,
}

/// A Secret or a ConfigMap whose keys are variables.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct EnvFrom {
    /// The Secret.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub secret_ref: Option<NameRef>,
    /// The ConfigMap.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config_map_ref: Option<NameRef>,
    /// Goes before each key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
}

/// How far a migration has come.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MigrationStatus {
    /// Whether all statements have run.
    #[serde(default)]
    pub applied: bool,
    /// When the last one ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub applied_at: Option<Time>,
    /// SHA-256 of the text that ran.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checksum: Option<String>,
    /// How often it was begun.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub attempts: Option<i32>,
    /// How many of its statements are done.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub statement: Option<i32>,
    /// Who has written its last row in the ledger.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub by: Option<String>,
    /// The query id of its latest statement.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub query_id: Option<String>,
    /// The first higher orders in the ledger that have no object here. Only a last migration shows them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ahead: Vec<i64>,
    /// The hosts of `cluster`, and what each lacks. Only the last migration shows them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub hosts: BTreeMap<String, String>,
    /// The release annotation for which the ledger was read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release: Option<String>,
    /// Whether the ledger then had all of that release's migrations of this database.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub complete: Option<bool>,
    /// What another tool has applied, if that was asked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub survey: Option<MigrationSurvey>,
    /// The refresh annotation for which the ledger was read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refresh: Option<String>,
    /// The answer to the last request.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub answer: Option<MigrationAnswer>,
    /// What holds, and why.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// The generation that this status describes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
}

/// What the migrations of a Store get. A package's files cannot say it: it differs between environments.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MigrationDefaults {
    /// No migration begins while this is true. Decisions are still recorded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub suspend: Option<bool>,
    /// The ClickHouse cluster whose hosts all get them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// Sources of `${VARIABLES}`. A migration's own sources win.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64))]
    pub env_from: Vec<EnvFrom>,
    /// How long a statement may take. Default: `10m`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(pattern(DURATION))]
    pub timeout: Option<String>,
}

/// What became of a request.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
pub struct MigrationAnswer {
    /// A hash of the request's annotation.
    pub request: String,
    /// Why it was refused, if it was.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refusal: Option<String>,
}

/// What the table of another tool says.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
pub struct MigrationSurvey {
    /// A hash of the annotation that has asked.
    pub request: String,
    /// The highest order that the tool has applied. It has all lower ones too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub order: Option<i64>,
    /// The first versions in the table for which there is no migration.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub strangers: Vec<String>,
    /// Why the database cannot be taken over, if it cannot.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refusal: Option<String>,
}
