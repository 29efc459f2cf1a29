//! The status of a `PackageDeployment`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, Time};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Runs that a status remembers.
pub const HISTORY: usize = 10;

/// What runs, and what has run.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PackageDeploymentStatus {
    /// The conditions in one word.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub phase: Option<Phase>,
    /// What holds, and why.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub conditions: Vec<Condition>,
    /// The generation that this status describes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub observed_generation: Option<i64>,
    /// The namespace of its workload.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub namespace: Option<String>,
    /// Earlier namespaces in which something may be left.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_namespaces: Vec<String>,
    /// What the version was resolved to.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub resolved: Option<Resolved>,
    /// The last value of the run annotation that was served.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub run_request: Option<String>,
    /// Name of the Job that the current spec asks for.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<String>,
    /// When the newest scheduled run was started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_schedule_time: Option<Time>,
    /// The newest run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_run: Option<Run>,
    /// The last runs, newest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub history: Vec<Run>,
    /// The open runs and unsent events of OpenLineage, as JSON that only the controller reads.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub lineage: Option<String>,
}

/// The state of a PackageDeployment in one word.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub enum Phase {
    /// It waits for something.
    #[default]
    Pending,
    /// The package is being fetched.
    Pulling,
    /// It is deployed, and nothing runs now.
    Ready,
    /// Its Job or Deployment runs.
    Running,
    /// Its one run has succeeded.
    Completed,
    /// It cannot run, or its run has failed.
    Failed,
}

/// The one resolution of a generation.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Resolved {
    /// Digest of the package.
    pub digest: String,
    /// The image that runs, by digest.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub image: Option<String>,
    /// The version's tag.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub tag: String,
    /// When it was resolved.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub at: Option<Time>,
    /// The key or identity whose signature was verified.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub signer: Option<String>,
    /// The generation that it was resolved for.
    #[serde(default)]
    pub generation: i64,
}

/// One Job; or, without a UID, a streaming or semantic revision that became ready.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Run {
    /// Name of the Job.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub id: String,
    /// UID of the Job.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub uid: String,
    /// Digest of the package that ran.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub digest: String,
    /// Version of the package that ran.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub version: String,
    /// The value of the run annotation that asked for it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub request: Option<String>,
    /// When it started.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub start_time: Option<Time>,
    /// When it ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub completion_time: Option<Time>,
    /// Its state.
    #[serde(default)]
    pub status: RunStatus,
    /// The `records` of its termination message.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub records_processed: Option<i64>,
    /// Exit code of its last container.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub exit_code: Option<i32>,
    /// Why it failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// How many of its attempts have failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed_attempts: Option<i32>,
    /// While it retries: how the last attempt ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_exit: Option<String>,
}

impl Run {
    /// Whether it is known to be of another version than this.
    pub fn is_of_another(&self, version: &str) -> bool {
        !self.version.is_empty() && self.version != version
    }
}

/// The state of a run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub enum RunStatus {
    /// It has not ended.
    #[default]
    Running,
    /// It has ended well.
    Succeeded,
    /// It has failed for good.
    Failed,
    /// Its Job was removed before it ended.
    Aborted,
}
