//! What an image says about running it, and as whom a release runs it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{HealthCheck, is_default};

/// What an image says about running it.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ImageConfig {
    /// The number of its `USER`, if it has one that is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub uid: Option<u32>,
    /// That of its group.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gid: Option<u32>,
    /// The home of a named user, unless the image sets `HOME`. For root, the `HOME` that it sets.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub home: Option<String>,
    /// Its `ENV PORT`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub port: Option<i32>,
    /// Whether its `ENV` sets `FORWARDED_ALLOW_IPS`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub sets_forwarded_allow_ips: bool,
    /// The TCP ports of `EXPOSE`, the lowest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exposed: Vec<i32>,
    /// The folders of `VOLUME`, without the system's own, such as `/run`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub volumes: Vec<String>,
    /// Its `ENTRYPOINT`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub entrypoint: Vec<String>,
    /// Its `CMD`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub cmd: Vec<String>,
    /// Its `HEALTHCHECK`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub health_check: Option<HealthCheck>,
    /// Whether buildpacks made it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub buildpacks: bool,
    /// The process types that buildpacks offer, and that no Procfile names.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub offered: Vec<String>,
    /// The one that they mark as the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub default_process: Option<String>,
}

/// As whom the pods of a release run.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RunAs {
    /// The user. 0 is root.
    pub uid: u32,
    /// The group. Default: the user's in the image.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gid: Option<u32>,
    /// Given as `HOME`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub home: Option<String>,
    /// Whether an empty folder is mounted there.
    #[serde(default, skip_serializing_if = "is_default")]
    pub empty_home: bool,
    /// Whether root is that of a user namespace, and not the node's.
    #[serde(default, skip_serializing_if = "is_default")]
    pub user_namespace: bool,
    /// Whether an administrator has allowed root, which may then own files and become another user.
    #[serde(default, skip_serializing_if = "is_default")]
    pub allowed: bool,
}
