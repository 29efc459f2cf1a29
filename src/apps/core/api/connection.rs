//! An App's link to a repository at a forge, and what its status says of that.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::is_default;

/// A repository at a forge. The project's Git credential for its host opens it.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Connection {
    /// Whose API the server has.
    pub forge: ForgeKind,
    /// The repository's `https` or `http` URL, without credentials.
    pub url: String,
    /// The branch whose pushes deploy the app, while `source.git` names the same URL and this revision.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub branch: Option<String>,
    /// The app's folder in the repository. Default: its top.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// Patterns of the paths whose change is built. `!` leaves paths out. Default: the folder that is built.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub watch: Vec<String>,
    /// Whether a pushed commit is built only once its checks have passed.
    #[serde(default, skip_serializing_if = "is_default")]
    pub wait_for_checks: bool,
    /// The checks that count, by name. Default: all that the commit has.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub checks: Vec<String>,
}

/// A kind of forge.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum ForgeKind {
    /// GitHub and GitHub Enterprise.
    #[default]
    GitHub,
    /// GitLab.
    GitLab,
    /// Gitea.
    Gitea,
    /// Forgejo.
    Forgejo,
}

impl ForgeKind {
    /// As an App spells it.
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::GitHub => "github",
            Self::GitLab => "gitlab",
            Self::Gitea => "gitea",
            Self::Forgejo => "forgejo",
        }
    }
}

impl std::str::FromStr for ForgeKind {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let found = [Self::GitHub, Self::GitLab, Self::Gitea, Self::Forgejo].into_iter().find(|it| it.as_str() == text);
        found.ok_or("expected github, gitlab, gitea or forgejo")
    }
}

/// What has become of the newest commit of a connected branch.
#[derive(Clone, Debug, Default, PartialEq, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ConnectionStatus {
    /// That commit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub head: Option<String>,
    /// In one word.
    pub state: HeadState,
    /// For people.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// Since when `head` has had that state.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub since: Option<Time>,
    /// The commit that was built last, if `head` has the same files of the app.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unchanged_from: Option<String>,
    /// Why commits get no status at the forge.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trouble: Option<String>,
}

/// What has become of a commit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize, JsonSchema)]
pub enum HeadState {
    /// The branch has not been read, or cannot be.
    #[default]
    Unknown,
    /// It has a build.
    Taken,
    /// It changes no path of the app.
    Unchanged,
    /// Its checks have not all ended.
    WaitingForChecks,
    /// One of them has failed.
    ChecksFailed,
    /// Pushes do not deploy the app at present.
    Paused,
}
