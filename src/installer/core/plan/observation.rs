//! What the API server showed and predicted for the desired objects. Values only; no IO.

use std::collections::BTreeMap;

use bko_base::object::ObjectId;
use bko_base::readiness::Pin;
use serde::Serialize;
use serde_json::Value;

use super::replace::Loss;

/// What the API server showed for one desired object.
#[derive(Clone, PartialEq)]
pub enum Observation {
    /// It does not exist; the dry run of its creation passed.
    Absent,
    /// It does not exist, and its kind is not served yet: its definition comes
    /// with the bundle.
    Unserved,
    /// It exists, and is as it should be: an apply would change nothing.
    Unchanged {
        /// Which object that is.
        live: Pin,
    },
    /// It exists.
    Present {
        /// As it is.
        live: Value,
        /// As the dry run says that it would become.
        predicted: Value,
        /// What it takes to get there.
        apply_options: ApplyOptions,
    },
    /// It exists, cannot be changed, and may be made anew.
    Immutable {
        /// As it is.
        live: Value,
        /// As it would be made.
        predicted: Value,
        /// `spec.selector cannot be changed`.
        why: String,
        /// What is lost on the way.
        loss: Loss,
    },
}

/// What an apply needs beside the manifest.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct ApplyOptions {
    /// Fields are taken over from other managers.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
    /// Predecessors whose fields become ours first, so that what is not wanted goes.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub predecessors: Vec<String>,
    /// Fields that are left to their owners.
    #[serde(rename = "yields", skip_serializing_if = "Vec::is_empty")]
    pub ignore_fields: Vec<String>,
    /// Versions of a definition that live objects are moved out of first.
    #[serde(rename = "migrates", skip_serializing_if = "Vec::is_empty")]
    pub storage_migrations: Vec<String>,
}

/// What was observed for each desired object.
pub type Observations = BTreeMap<ObjectId, Observation>;
