//! `Cell`: a namespace in which packages run.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube_derive::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::LABEL;

/// A namespace in which packages run, with its stores.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[kube(group = "datakit.infoblox.dev", version = "v1alpha1", derive = "PartialEq", derive = "Default")]
#[kube(kind = "Cell", status = "CellStatus")]
#[serde(rename_all = "camelCase")]
#[kube(printcolumn = r#"{"name":"Namespace","type":"string","jsonPath":".spec.namespace"}"#)]
#[kube(printcolumn = r#"{"name":"Ready","type":"boolean","jsonPath":".status.ready"}"#)]
#[kube(printcolumn = r#"{"name":"Stores","type":"integer","jsonPath":".status.storeCount"}"#)]
#[kube(printcolumn = r#"{"name":"Packages","type":"integer","jsonPath":".status.packageCount"}"#)]
#[kube(printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#)]
pub struct CellSpec {
    /// Where its workloads and stores are.
    #[schemars(pattern(LABEL))]
    pub namespace: String,
    /// Describe the cell, for example its region.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// Namespaces whose PackageDeployments may target the cell, besides its own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub deploy_from: Vec<String>,
}

impl CellSpec {
    /// Whether a PackageDeployment in this namespace may target the cell.
    pub(crate) fn is_open_to(&self, namespace: &str) -> bool {
        self.namespace == namespace || self.deploy_from.iter().any(|allowed| allowed == namespace)
    }
}

/// The state of a cell.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct CellStatus {
    /// Whether packages can run in it.
    #[serde(default)]
    pub ready: bool,
    /// Stores in its namespace.
    #[serde(default)]
    pub store_count: i32,
    /// PackageDeployments that target it.
    #[serde(default)]
    pub package_count: i32,
    /// What holds, and why.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// The generation that this status describes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
}
