//! Updates of an App's images: their schedule, and the state of the last one.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::is_default;

/// When the controller does what `app update` does.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct UpdateSettings {
    /// A cron expression, such as `0 4 * * sun`. Without it, images change only on request. Previews ignore it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub schedule: Option<String>,
    /// The time zone of the schedule, such as `Europe/Paris`. Default: `UTC`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time_zone: Option<String>,
}

/// The last update of an App's images.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct UpdateStatus {
    /// The release with the new images. Absent if the update was skipped.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub release: Option<u32>,
    /// How far it is.
    pub stage: UpdateStage,
    /// When it reached that stage.
    pub since: Time,
    /// Whether the schedule has started it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub scheduled: bool,
    /// Its result, for people. In the stage `Rolling`, why a failure would not return the data.
    #[serde(default, skip_serializing_if = "is_default")]
    pub message: String,
}

/// How far an update is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub enum UpdateStage {
    /// Its release is rehearsed or waits, and production is unchanged.
    Preparing,
    /// The app is stopped for the last backup.
    Stopped,
    /// The new images start, and have not served yet. A failure returns images and data.
    Starting,
    /// The release goes on as a deploy does. A failure returns no data.
    Rolling,
    /// The release has failed, and the app is stopped until its data is restored.
    Returning,
    /// The new images are live.
    Live,
    /// The release has failed, and images and data have returned.
    Returned,
    /// The release has failed or was replaced, and no data has returned.
    Failed,
    /// The schedule could not check the tags, or could not release those that have moved.
    Skipped,
}

impl UpdateStatus {
    /// Whether the update has ended.
    pub fn is_result(&self) -> bool {
        matches!(self.stage, UpdateStage::Live | UpdateStage::Returned | UpdateStage::Failed | UpdateStage::Skipped)
    }
}
