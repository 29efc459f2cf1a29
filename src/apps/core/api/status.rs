//! The status of an `App`. It is the one place that says which release is live and which rolls.

use std::collections::BTreeMap;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{
    ConnectionStatus, DomainStatus, Image, InstanceExit, PathStatus, PreviewsStatus, PublicPortStatus, RehearsalPhase,
    ScheduleStatus, SiteStatus, UpdateStatus, is_default,
};

/// The state of an App.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct AppStatus {
    /// In one word.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub phase: Option<AppPhase>,
    /// `Ready`, whose reason and message say what goes on or what is wrong. Behind the edge, `DomainsReady` follows.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// What `Ready` is about. Programs read this, and never the condition's message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subject: Option<ReadySubject>,
    /// What to do about instances of the live release that fail, or about new ones that do not open their port.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
    /// The generation that this status describes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The annotation `shpyrd.io/request` that it describes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_request: Option<String>,
    /// The results of the last 20 requests that have ended, the newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub requests: Vec<RequestResult>,
    /// Names the project's repository and cache.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub project_id: Option<String>,
    /// The number of the last build that may lead to a release. One of `app rehearse` may have a higher one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latest_build: Option<u32>,
    /// The highest number that a release has had.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latest_release: Option<u32>,
    /// The release whose settings the App has got since its latest release, after a failed change or a rollback.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub returned_to: Option<u32>,
    /// The highest number that a rehearsal has had.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latest_rehearsal: Option<u32>,
    /// The rehearsal of the last release that had one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rehearsal: Option<ReleaseRehearsal>,
    /// The last value of the annotation `shpyrd.io/rehearse` that a release has answered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_rehearse: Option<String>,
    /// The answer to the annotation `shpyrd.io/dry-run`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dry_run: Option<DryRunAnswer>,
    /// The last release whose release command was started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_release: Option<u32>,
    /// The UID of the one Job that may run that command.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_job: Option<String>,
    /// The next release of a stack, while the services that its release command needs are made of it already.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prestart: Option<Prestart>,
    /// The last release that was rolled out in full.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub live_release: Option<u32>,
    /// When it became live. Absent if that was under an earlier version of the platform.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub live_at: Option<Time>,
    /// The release that the workloads are made of.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target_release: Option<u32>,
    /// Rises with each change of `targetRelease`, and with each `prestart`. A workload is never written by a lower one.
    #[serde(default, skip_serializing_if = "is_default")]
    pub epoch: u32,
    /// When `targetRelease` began to roll. Absent when it is live, or held.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rolling_since: Option<Time>,
    /// The last release that failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failure: Option<RolloutFailure>,
    /// The answer to the annotation `shpyrd.io/rollback-to`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollback: Option<RollbackAnswer>,
    /// The last update of its images, by `app update` or by the schedule.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub update: Option<UpdateStatus>,
    /// Present from a restore until the app may run again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restored: Option<Restored>,
    /// What `spec.image` was resolved to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<Pinned>,
    /// What the images of processes were resolved to, until the next release has them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pending_images: Vec<Pinned>,
    /// Where `web` is reached.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// Its hosts behind the edge, the platform's own first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub domains: Vec<DomainStatus>,
    /// Its sites, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub sites: BTreeMap<String, SiteStatus>,
    /// The paths of its hosts that lead to other processes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub paths: Vec<PathStatus>,
    /// Its public TCP and UDP ports.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ports: Vec<PublicPortStatus>,
    /// By process type.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub processes: BTreeMap<String, ProcessStatus>,
    /// The last 20 unexpected exits of its instances, the newest first. Those with the same process type, release and
    /// cause are limited to five, at least a minute apart.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub exits: Vec<InstanceExit>,
    /// What has become of the newest commit of its connected branch.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connection: Option<ConnectionStatus>,
    /// Its previews, and the pull requests that have none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub previews: Option<PreviewsStatus>,
}

impl AppStatus {
    /// The release that the next one starts from.
    pub fn base_release(&self) -> Option<u32> {
        self.returned_to.or(self.latest_release)
    }

    /// Where a person accepts or rejects the latest release, if it is held and the console has an address.
    pub fn review_url(&self) -> Option<&str> {
        let is_open = |seen: &&ReleaseRehearsal| {
            Some(seen.release) == self.latest_release
                && self.failure.as_ref().is_none_or(|failure| failure.release != seen.release)
        };
        self.rehearsal.as_ref().filter(is_open)?.review_url.as_deref()
    }
}

/// An App in one word.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub enum AppPhase {
    /// It has nothing to run yet, or waits for something.
    #[default]
    Pending,
    /// A build waits or runs.
    Building,
    /// The release phase runs.
    Releasing,
    /// Instances are being replaced.
    Deploying,
    /// The live release runs, and is the latest.
    Running,
    /// The live release is the latest, and `web` has no instance until its next request.
    Sleeping,
    /// The last request failed. The live release, if there is one, runs on.
    Failed,
}

/// The parts of a status message, as fields.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub struct ReadySubject {
    /// The build that is in progress or has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub build: Option<u32>,
    /// The release that is rehearsed, runs its release command, or has failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release: Option<u32>,
    /// The rehearsal that is in progress.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rehearsal: Option<u32>,
    /// The kind and name of the add-on that a release waits for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub addon: Option<String>,
    /// The host that the app cannot have.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub host: Option<String>,
    /// The kind of the object that the API server refuses.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kind: Option<String>,
    /// The process type that `detail` describes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub process: Option<String>,
    /// What a health check of that process type has found.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub probe: Option<ProbeResult>,
    /// What delays the step, for people.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
}

/// A result of a health check that gets a hint or a warning.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub enum ProbeResult {
    /// Nothing listens on the port.
    ClosedPort,
    /// It passes only as a redirect.
    Redirect,
}

/// The start of a stack's services ahead of a release command.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Prestart {
    /// Their release.
    pub release: u32,
    /// When they began to start.
    pub since: Time,
}

/// A release that failed.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RolloutFailure {
    /// Its release.
    pub release: u32,
    /// Why, in one word.
    pub reason: String,
    /// Why, for people.
    pub message: String,
    /// When.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<Time>,
    /// Whether it had begun to roll, and was taken back.
    #[serde(default, skip_serializing_if = "is_default")]
    pub returned: bool,
    /// The last lines of the container that failed, without the values of config vars.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log_tail: Option<String>,
    /// What to change or to type.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
}

/// The rehearsal of a release, as far as the App has seen it.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ReleaseRehearsal {
    /// The rehearsal's number.
    pub number: u32,
    /// The release's.
    pub release: u32,
    /// The rehearsal in one word.
    pub phase: RehearsalPhase,
    /// Who has accepted it, if it is held.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accepted_by: Option<String>,
    /// The dashboard's page on which a person accepts or rejects the release, while it is held.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub review_url: Option<String>,
}

/// What has come of a request to rehearse without a deploy.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct DryRunAnswer {
    /// Names the request.
    pub request: String,
    /// Its last build.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub build: Option<u32>,
    /// Its rehearsal, which has the result.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rehearsal: Option<u32>,
    /// Whether it has ended without one.
    #[serde(default, skip_serializing_if = "is_default")]
    pub failed: bool,
    /// What it waits for, or why it has failed, in one word.
    #[serde(default, skip_serializing_if = "is_default")]
    pub reason: String,
    /// What it waits for, or why it has failed, as a message for people.
    #[serde(default, skip_serializing_if = "is_default")]
    pub message: String,
    /// What that message is about.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub subject: Option<ReadySubject>,
    /// What to change or to type.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hint: Option<String>,
}

/// How a request has ended.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RequestResult {
    /// The annotation `shpyrd.io/request`.
    pub request: String,
    /// The App's latest build at that time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latest_build: Option<u32>,
    /// Its latest release.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latest_release: Option<u32>,
    /// Why it has failed, in one word. Absent if it has succeeded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// Why it has failed, as a message for people.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// How many instances each process type was to have, without the types whose instances could not start.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub instances: BTreeMap<String, i32>,
}

/// What came of a request to roll back.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RollbackAnswer {
    /// The annotation's value.
    pub request: String,
    /// Why it made no release.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub refusal: Option<String>,
}

/// How far a restored App has come.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Restored {
    /// A hash of the App's request for an image, from when the image of the live release was found to be gone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
    /// The build that makes that image again.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub build: Option<u32>,
}

/// An image reference and what it named.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Pinned {
    /// A hash of the request.
    pub basis: String,
    /// The image.
    pub image: Image,
}

/// The instances of a process type.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ProcessStatus {
    /// How many should run.
    #[serde(default, skip_serializing_if = "is_default")]
    pub desired: i32,
    /// How many are ready.
    #[serde(default, skip_serializing_if = "is_default")]
    pub ready: i32,
    /// How many of `targetRelease` are ready.
    #[serde(default, skip_serializing_if = "is_default")]
    pub updated: i32,
    /// How many cannot start.
    #[serde(default, skip_serializing_if = "is_default")]
    pub failing: i32,
    /// Why.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reason: Option<String>,
    /// The process types that must be ready or have finished before it starts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub waiting_for: Vec<String>,
    /// The later release whose image it runs instead of that of `targetRelease`, because it writes to a volume.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub kept_release: Option<u32>,
    /// Its runs, if it has a schedule.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schedule: Option<ScheduleStatus>,
}
