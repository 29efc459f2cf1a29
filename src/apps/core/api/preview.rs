//! What an App's status says of the pull requests of its repository.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::is_default;

/// The previews of an App.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct PreviewsStatus {
    /// The repository that the requests are of.
    #[serde(default, skip_serializing_if = "is_default")]
    pub repository: String,
    /// Why none is made or removed at present.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// The open pull requests, by number. Of very many, those with a preview and those that changed last.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub requests: Vec<RequestStatus>,
}

/// A pull request. Its author has chosen its title and its branch.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RequestStatus {
    /// Its number.
    pub number: u32,
    /// Whether it has a preview, or why not.
    pub state: PreviewState,
    /// Its title.
    #[serde(default, skip_serializing_if = "is_default")]
    pub title: String,
    /// Who has opened it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub author: String,
    /// Its branch.
    #[serde(default, skip_serializing_if = "is_default")]
    pub branch: String,
    /// Its page.
    #[serde(default, skip_serializing_if = "is_default")]
    pub url: String,
    /// Its newest commit.
    #[serde(default, skip_serializing_if = "is_default")]
    pub head: String,
    /// Whether that is of another repository, and so needs an approval.
    #[serde(default, skip_serializing_if = "is_default")]
    pub from_fork: bool,
    /// When that commit was first seen, or was approved. The age of the preview counts from then.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
    /// The project of its preview, while there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub app: Option<String>,
    /// What is in the way.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// Whether it gets a comment.
    #[serde(default, skip_serializing_if = "is_default")]
    pub announced: bool,
}

/// Whether a pull request has a preview, or why not.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub enum PreviewState {
    /// Its preview follows its newest commit.
    #[default]
    Active,
    /// No member has approved that commit. A preview of an earlier one runs on.
    WaitingForApproval,
    /// The app has as many previews as it may.
    WaitingForRoom,
    /// It has had no new commit for too long.
    Expired,
    /// It changes no path of the app.
    Unchanged,
    /// The name of its preview is taken, or its commit cannot be fetched.
    Blocked,
    /// It was closed or merged, and its comment is still to say so.
    Closed,
}
