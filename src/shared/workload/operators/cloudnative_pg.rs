//! The fields of CloudNativePG's kind `Cluster` that we set or read. Types only, without IO.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::{LocalObjectReference, ResourceRequirements};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde::{Deserialize, Serialize};

/// The `apiVersion` of a Cluster.
pub const API_VERSION: &str = "postgresql.cnpg.io/v1";
/// The `kind` of a Cluster.
pub const KIND: &str = "Cluster";

/// A primary PostgreSQL server and its standbys.
#[derive(Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Cluster {
    pub api_version: String,
    pub kind: String,
    pub metadata: ObjectMeta,
    pub spec: ClusterSpec,
    #[serde(skip_serializing)]
    pub status: ClusterStatus,
}

/// The desired state of a Cluster.
#[derive(Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ClusterSpec {
    /// The number of servers, including the primary.
    pub instances: usize,
    pub image_name: String,
    /// The labels that the operator gives to the pods, claims and Services.
    pub inherited_metadata: ObjectMeta,
    pub enable_superuser_access: bool,
    /// Whether the operator creates PodDisruptionBudgets.
    #[serde(rename = "enablePDB")]
    pub enable_pdb: bool,
    pub bootstrap: Bootstrap,
    pub postgresql: Postgresql,
    /// The resources of each server. They are not decoded, because a custom resource may have bare numbers here.
    #[serde(skip_deserializing)]
    pub resources: ResourceRequirements,
    /// The seconds for which a stopping server refuses new connections and waits for the open ones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub smart_shutdown_timeout: Option<i32>,
    pub storage: Storage,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image_pull_secrets: Option<Vec<LocalObjectReference>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub priority_class_name: Option<String>,
}

/// How a new Cluster gets its first data.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Bootstrap {
    pub initdb: InitDb,
}

/// The options for a new, empty database.
#[derive(Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct InitDb {
    pub database: String,
    pub owner: String,
    /// The Secret with the owner's password.
    pub secret: LocalObjectReference,
    pub data_checksums: bool,
    pub locale_collate: String,
    pub locale_c_type: String,
    /// The statements that a superuser runs once in the new database.
    #[serde(rename = "postInitApplicationSQL", skip_serializing_if = "Vec::is_empty")]
    pub post_init_application_sql: Vec<String>,
}

/// The configuration of each server.
#[derive(Default, Deserialize, Serialize)]
#[serde(default)]
pub struct Postgresql {
    /// The settings of `postgresql.conf`.
    pub parameters: BTreeMap<String, String>,
}

/// The disk of each server.
#[derive(Default, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub struct Storage {
    pub size: String,
    /// Whether the operator grows existing claims to `size`.
    pub resize_in_use_volumes: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub storage_class: Option<String>,
}

/// The operator's report on a Cluster.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ClusterStatus {
    pub ready_instances: usize,
    /// One of the operator's fixed sentences, such as `Not enough disk space`.
    pub phase: Option<String>,
    pub phase_reason: Option<String>,
}

impl Cluster {
    /// A Cluster without a status.
    pub fn new(metadata: ObjectMeta, spec: ClusterSpec) -> Self {
        Self { api_version: API_VERSION.into(), kind: KIND.into(), metadata, spec, status: ClusterStatus::default() }
    }
}
