//! `Build`: one source, built once.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use kube_derive::CustomResource;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    Access, BuildSettings, BuiltImage, Commit, Exposure, ImageConfig, ProcessBuilds, Source, Strategy, is_default,
};

/// One source, built once. The controller makes it, and it cannot change.
#[derive(CustomResource, Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[kube(group = "shpyrd.io", version = "v1alpha1", derive = "PartialEq", derive = "Default")]
#[kube(kind = "Build", namespaced, status = "BuildStatus")]
#[serde(rename_all = "camelCase")]
#[kube(printcolumn = r#"{"name":"Phase","type":"string","jsonPath":".status.phase"}"#)]
#[kube(printcolumn = r#"{"name":"Revision","type":"string","jsonPath":".spec.revision"}"#)]
#[kube(printcolumn = r#"{"name":"Cached","type":"integer","jsonPath":".status.cachedSteps"}"#)]
#[kube(printcolumn = r#"{"name":"Age","type":"date","jsonPath":".metadata.creationTimestamp"}"#)]
pub struct BuildSpec {
    /// Its App.
    pub app: String,
    /// Its number in that App.
    pub number: u32,
    /// A hash of the request that it answers.
    pub basis: String,
    /// What is built.
    pub source: Source,
    /// The commit of a Git source, or the `ref` of an archive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<String>,
    /// How. `arch` is resolved.
    #[serde(default, skip_serializing_if = "is_default")]
    pub settings: BuildSettings,
    /// The images of the process types that have their own build.
    #[serde(default, skip_serializing_if = "is_default")]
    pub processes: ProcessBuilds,
    /// The digests of such images of earlier builds, by the hash of their inputs.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub reusable: BTreeMap<String, String>,
    /// The Secret for base images.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pull_secret: Option<String>,
    /// Whether a new commit started it, and no person.
    #[serde(default, skip_serializing_if = "is_default")]
    pub automatic: bool,
}

/// The state of a build.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BuildStatus {
    /// In one word.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub phase: Option<BuildPhase>,
    /// `Ready`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// The generation that this status describes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// When it left the queue.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Time>,
    /// When it ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<Time>,
    /// What `auto` chose.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub strategy: Option<Strategy>,
    /// The commit that was built, if the source is a Git repository or was pushed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub commit: Option<Commit>,
    /// The digest of `image`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub digest: Option<String>,
    /// The app's image, with the Procfile's process types. If that is not built, the first of `images` stands for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<Image>,
    /// The images of the process types that have their own build.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub images: Vec<BuiltImage>,
    /// Its steps, in order. Of very many, the slowest.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub steps: Vec<Step>,
    /// How many steps it had.
    #[serde(default, skip_serializing_if = "is_default")]
    pub total_steps: u32,
    /// How many came from the cache.
    #[serde(default, skip_serializing_if = "is_default")]
    pub cached_steps: u32,
    /// Why it failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<BuildFailure>,
    /// What the `shpyrd.yaml` of its source asks of the App, as JSON, if the App takes its settings from there.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source_file: Option<String>,
    /// Whether its pod stood by before it began.
    #[serde(default, skip_serializing_if = "is_default")]
    pub standby: bool,
    /// What that pod is to build, as JSON, until the build ends.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub order: Option<String>,
    /// Until when a pod may stand by for the next build.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub standby_until: Option<Time>,
}

/// A build in one word.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub enum BuildPhase {
    /// It waits for its turn.
    #[default]
    Queued,
    /// Its source is fetched.
    Fetching,
    /// It is built.
    Building,
    /// Its image is pushed.
    Pushing,
    /// Its image is in the registry.
    Succeeded,
    /// It has no image that may run.
    Failed,
    /// A newer build came while it waited, or its source asks for other build settings.
    Superseded,
}

impl BuildPhase {
    /// Whether it stays.
    pub fn has_ended(self) -> bool {
        matches!(self, Self::Succeeded | Self::Failed | Self::Superseded)
    }
}

impl Build {
    /// Its phase. A new build is queued.
    pub fn phase(&self) -> BuildPhase {
        self.status.as_ref().and_then(|status| status.phase).unwrap_or_default()
    }

    /// The folder with the `shpyrd.yaml` that it is to read, if it is to.
    pub fn settings_folder(&self) -> Option<&String> {
        self.metadata.annotations.as_ref()?.get(super::annotation::SETTINGS_FROM_SOURCE)
    }

    /// Who has asked for it.
    pub fn actor(&self) -> Option<&String> {
        self.metadata.annotations.as_ref()?.get(super::annotation::ACTOR)
    }

    /// Whether its failure quotes lines of its log.
    pub fn quotes_output(&self) -> bool {
        self.status.iter().flat_map(|status| &status.failure).any(|failure| failure.cause.contains('\n'))
    }

    /// Why it has ended without an image, for the App's status and its failed change. Erasing the log does not reach
    /// those, so this quotes no output, which the condition of an earlier release does.
    pub(crate) fn why_no_image(&self) -> String {
        let status = self.status.as_ref();
        let quoting = status.and_then(|status| status.failure.as_ref()).filter(|_| self.quotes_output());
        let reported = status.and_then(|status| status.conditions.first()).map(|ready| ready.message.clone());
        quoting.map(BuildFailure::message).or(reported).unwrap_or_else(|| "the build produced no image".into())
    }
}

impl super::App {
    /// The numbers of the builds whose logs an administrator has erased.
    pub fn erased_logs(&self) -> BTreeSet<u32> {
        let listed = self.metadata.annotations.as_ref().and_then(|all| all.get(super::annotation::ERASED_LOGS));
        listed.iter().flat_map(|listed| listed.split(',')).filter_map(|number| number.trim().parse().ok()).collect()
    }
}

/// A step of a build.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Step {
    /// As BuildKit names it.
    pub name: String,
    /// When it began, in milliseconds after the first step.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start: Option<u32>,
    /// How long it took.
    #[serde(default, skip_serializing_if = "is_default")]
    pub millis: u32,
    /// Whether it came from the cache.
    #[serde(default, skip_serializing_if = "is_default")]
    pub cached: bool,
}

/// Why a build failed.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BuildFailure {
    /// In one word.
    pub reason: String,
    /// For people, with the fix where there is one.
    pub cause: String,
    /// The step that failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub step: Option<String>,
    /// Its line in the Dockerfile.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub line: Option<u32>,
}

impl BuildFailure {
    /// The first line of its cause. The others quote the log.
    pub(crate) fn cause_without_output(&self) -> &str {
        self.cause.split('\n').next().unwrap_or_default()
    }

    /// Where and why it failed. Events and alerts repeat this and cannot be erased, so it quotes no output.
    pub(crate) fn message(&self) -> String {
        let line = self.line.map(|line| format!("line {line}: ")).unwrap_or_default();
        let step = self.step.as_ref().map(|step| format!("{step}: ")).unwrap_or_default();
        format!("{line}{step}{}", self.cause_without_output())
    }
}

/// An image, as far as running it needs.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Image {
    /// Its name and digest.
    pub reference: String,
    /// Its `USER`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub user: String,
    /// What it runs on.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub architectures: Vec<String>,
    /// Process types and their commands. An empty command is the image's own.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub processes: BTreeMap<String, Vec<String>>,
    /// What else it says about running it. Without this, its commands run as they stand.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub config: Option<ImageConfig>,
    /// How its source closes the app, if it does.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub declared: Option<Declared>,
}

impl Image {
    /// The most open access with which it may be released.
    pub(crate) fn least_access(&self) -> Access {
        self.declared.as_ref().and_then(|declared| declared.access).unwrap_or_default()
    }

    /// Whether it may have no route.
    pub fn is_internal(&self) -> bool {
        self.declared.as_ref().is_some_and(|declared| declared.exposure == Some(Exposure::Internal))
    }
}

/// How the `shpyrd.yaml` in a source closes its app.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Declared {
    /// Its path in the source.
    pub file: String,
    /// The image is not released while the app is more open.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub access: Option<Access>,
    /// With `internal`, the app has no route while the image runs.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exposure: Option<Exposure>,
}
