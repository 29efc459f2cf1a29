//! The variables that an App asks for without giving their values, and what a Release holds of them.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::EnvVar;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{GeneratedFormat, GeneratedToken, is_default};

/// A variable that an app needs.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConfigVar {
    /// Whether it becomes a random config var when it is not set.
    #[serde(default, skip_serializing_if = "is_default")]
    pub generate: bool,
    /// With `generate`: the kind of text. Default: `hex`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub format: Option<GeneratedFormat>,
    /// With `generate`: its length, from 1 to 512. Default: 64.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub length: Option<u32>,
    /// With `generate`: a signed token instead of random text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub token: Option<GeneratedToken>,
    /// Whether nothing is released until it is set.
    #[serde(default, skip_serializing_if = "is_default")]
    pub required: bool,
    /// Its value while it is not set: a text in which `${NAME}` is another variable, and `$$` is `$`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// What it is for, to whoever has to set it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
}

/// A platform that an app was written for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Compatibility {
    /// Instances get `DYNO`, `WEB_CONCURRENCY` and the like, and requests `X-Request-Id` and `X-Request-Start`.
    Heroku,
}

/// The variables that a release's processes get because its environment has none of their names.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DefaultEnv {
    /// The App's `compatibility`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub compatibility: Option<Compatibility>,
    /// Each `from` of the App's `config`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub from: BTreeMap<String, String>,
    /// What every process gets. Kubernetes replaces `$(NAME)`, so nothing secret is here.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub shared: BTreeMap<String, String>,
    /// What differs by process type. `run` stands for one-off commands.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub processes: BTreeMap<String, BTreeMap<String, String>>,
}

impl DefaultEnv {
    /// Those of a process type, for its container.
    pub fn of(&self, process: &str) -> impl Iterator<Item = EnvVar> {
        let all = self.shared.iter().chain(self.processes.get(process).into_iter().flatten());
        all.map(|(name, value)| EnvVar { name: name.clone(), value: Some(value.clone()), value_from: None })
    }
}
