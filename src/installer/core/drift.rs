//! The report of drift, which the console writes into a ConfigMap and the notifier reads. IO: none.

use serde::{Deserialize, Serialize};

/// The key of the ConfigMap, with the version of its format. Its value is a JSON list of [`DriftedObject`].
pub const KEY: &str = "drift.v1.json";
/// How many objects a report names.
pub const MAX_OBJECTS: usize = 100;
/// How many fields of an object a report names.
pub const MAX_FIELDS: usize = 3;

/// An installed object that somebody has changed or deleted. It holds no value of a field.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DriftedObject {
    /// Its kind, namespace and name.
    pub object: String,
    /// The paths of the first fields that differ. Empty if the object was deleted.
    pub fields: Vec<String>,
}
