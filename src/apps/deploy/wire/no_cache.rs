//! The query of a deploy and the body of a redeploy with `noCache`, which their public types cannot gain. Pure.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Where the settings of a deploy come from, and how it is built.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct DeployOptions {
    /// Whether the `shpyrd.yaml` in the source counts, and that of each new commit. Beside `settings`, it does from the
    /// next commit on. Default: only without `settings`.
    pub settings_from_source: Option<bool>,
    /// Whether this one build runs without the cache, on freshly pulled base images.
    pub no_cache: Option<bool>,
}

/// A new release of the same content.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
#[schemars(rename = "Redeploy")]
pub(crate) struct RedeployOptions {
    /// Whether the source is built or the image resolved again.
    #[serde(default)]
    pub rebuild: bool,
    /// Whether the source is built again without the cache, on freshly pulled base images.
    #[serde(default)]
    pub no_cache: bool,
    /// A note for the release.
    pub note: Option<String>,
}
