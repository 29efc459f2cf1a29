//! What differs between the forges: paths, field names, the names of rights. IO: none.

use std::str::FromStr;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde::Serialize;
use serde_json::Value;

const SEGMENT: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.');

/// A kind of forge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// GitHub and GitHub Enterprise.
    GitHub,
    /// GitLab.
    GitLab,
    /// Gitea and Forgejo.
    Gitea,
}

/// What a pull request says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Description {
    /// One line.
    pub title: String,
    /// Markdown.
    pub body: String,
}

/// An open pull request, or a merge request of GitLab.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct PullRequest {
    /// Its number within the repository.
    pub number: u64,
    /// Its page.
    pub url: String,
    /// The branch to merge.
    pub branch: String,
    /// The branch to merge into.
    pub base: String,
    /// The login of who opened it.
    pub author: String,
    /// Its title.
    #[serde(skip)]
    pub title: String,
    /// The names of its labels.
    #[serde(skip)]
    pub labels: Vec<String>,
    /// Whether the branch is in another repository, where anybody chooses its name.
    #[serde(skip)]
    pub from_fork: bool,
}

impl FromStr for Kind {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text {
            "github" => Ok(Self::GitHub),
            "gitlab" => Ok(Self::GitLab),
            "gitea" | "forgejo" => Ok(Self::Gitea),
            _ => Err("expected github, gitlab, gitea or forgejo"),
        }
    }
}

impl Kind {
    /// The environment variable that holds the token, by convention.
    pub fn token_variable(self) -> &'static str {
        match self {
            Self::GitHub => "GITHUB_TOKEN",
            Self::GitLab => "GITLAB_TOKEN",
            Self::Gitea => "GITEA_TOKEN",
        }
    }

    pub(crate) fn title(self) -> &'static str {
        match self {
            Self::GitHub => "GitHub",
            Self::GitLab => "GitLab",
            Self::Gitea => "Gitea",
        }
    }

    /// What every request carries.
    pub(crate) fn headers(self) -> &'static [(&'static str, &'static str)] {
        match self {
            Self::GitHub => &[("accept", "application/vnd.github+json"), ("x-github-api-version", "2022-11-28")],
            Self::GitLab | Self::Gitea => &[],
        }
    }

    /// The right that requests to a path need, as the forge's settings name it.
    pub(crate) fn right(self, path: &str) -> &'static str {
        match self {
            Self::GitHub if path.contains("labels") => {
                "the permission \"Issues: write\" for a new label (a classic token: the scope \"repo\")"
            }
            Self::GitHub => "the permission \"Pull requests: write\" (a classic token: the scope \"repo\")",
            Self::GitLab => "the scope \"api\" and the role Developer",
            Self::Gitea if path.contains("labels") => "the scope \"write:issue\"",
            Self::Gitea => "the scope \"write:repository\"",
        }
    }

    pub(crate) fn repository_path(self, repository: &str) -> String {
        let encoded = utf8_percent_encode(repository, SEGMENT).to_string();
        match self {
            Self::GitLab => format!("projects/{encoded}"),
            Self::GitHub | Self::Gitea => format!("repos/{}", encoded.replace("%2F", "/")),
        }
    }

    /// Oldest first, so that a new request moves none to another page.
    pub(crate) fn open_requests(self) -> &'static str {
        match self {
            Self::GitHub => "pulls?state=open&direction=asc&per_page=100",
            Self::GitLab => "merge_requests?state=opened&sort=asc&per_page=100",
            Self::Gitea => "pulls?state=open&sort=oldest&limit=50",
        }
    }

    pub(crate) fn pull_request(self, answer: &Value) -> Option<PullRequest> {
        let field = |common, gitlab| answer.pointer(if self == Self::GitLab { gitlab } else { common });
        let text = |common, gitlab| field(common, gitlab).and_then(Value::as_str).map(str::to_owned);
        let labels = answer["labels"].as_array().into_iter().flatten();
        Some(PullRequest {
            number: field("/number", "/iid")?.as_u64()?,
            url: text("/html_url", "/web_url")?,
            branch: text("/head/ref", "/source_branch")?,
            base: text("/base/ref", "/target_branch")?,
            author: text("/user/login", "/author/username").unwrap_or_default(),
            title: text("/title", "/title")?,
            labels: labels.filter_map(|label| label.get("name").unwrap_or(label).as_str()).map(str::to_owned).collect(),
            from_fork: field("/head/repo/id", "/source_project_id") != field("/base/repo/id", "/target_project_id"),
        })
    }
}
