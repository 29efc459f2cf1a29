//! The body of a rollback with `images`, which its public type cannot gain. Pure.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A rollback.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
#[schemars(rename = "Rollback")]
pub(in crate::api) struct RollbackOptions {
    /// The release to run again. Default: the one that was live before.
    pub release: Option<u32>,
    /// Whether processes that have their own image and write to a volume return to their older image too.
    #[serde(default)]
    pub images: bool,
    /// A note for the new release.
    pub note: Option<String>,
}
