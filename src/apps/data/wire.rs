//! What the endpoints of add-ons and bindings take and give. Pure.

use bko_apps_core::bindings::AddonKind;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

/// An add-on to make. It has no `Debug`, since it may hold a password.
#[derive(Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewResource {
    /// Its kind.
    pub kind: AddonKind,
    /// Its name.
    pub name: String,
    /// Fields of its kind's spec.
    #[serde(default)]
    pub spec: Map<String, Value>,
    /// For a database that runs elsewhere. It is kept in a Secret, and no answer holds it.
    pub url: Option<String>,
}

/// How much of an add-on goes.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct ResourceDeletion {
    /// Whether its data does. That needs the right to manage the project.
    #[serde(default)]
    pub delete_data: bool,
}

/// A backup that has been asked for.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct BackupRequest {
    /// The `request` that it has in the database's list of backups, once it has begun.
    pub request: String,
}

/// An add-on to attach.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewBinding {
    /// Its kind.
    pub kind: AddonKind,
    /// Its name.
    pub name: String,
    /// The first word of its variables. Default: `DATABASE`, `REDIS` or `BUCKET`.
    pub prefix: Option<String>,
    /// Or an attached add-on of the same kind, whose variables it takes over in the same release.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub replace: Option<String>,
    /// A note for the release.
    pub note: Option<String>,
}

/// What goes with the removal of a binding.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Detachment {
    /// A note for the release.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
}
