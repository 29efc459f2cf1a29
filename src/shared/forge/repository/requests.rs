//! The open pull requests of a repository, and what they change.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use jiff::Timestamp;
use reqwest::{Method, StatusCode};
use serde_json::Value;
use url::Url;

use super::{Need, Repository, commits, hash, line, text};
use crate::{Kind, Trouble};

const PAGES: usize = 3;
const LONGEST_URL: usize = 1024;

/// An open pull request, or a merge request of GitLab. Strangers write its texts; each is one printable line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// Its number within the repository.
    pub number: u64,
    /// Its page: an HTTP or HTTPS URL, or empty.
    pub url: String,
    /// Its title.
    pub title: String,
    /// The login of who opened it.
    pub author: String,
    /// The branch to merge.
    pub branch: String,
    /// The branch to merge into.
    pub base: String,
    /// The whole hash of its newest commit.
    pub head: String,
    /// False only if the forge says that the branch is in this repository.
    pub from_fork: bool,
    /// When anything about it last changed, which a comment does too.
    pub updated: Timestamp,
}

impl Repository {
    /// The open requests that changed last, and those of `known` that are still open, by number.
    ///
    /// A list can miss one, when it is long or changes between two pages. So a known request that it lacks is asked
    /// for by its number, and is absent from the result only if the forge says that it is closed or gone.
    pub async fn open_requests(&self, known: &[u64]) -> Result<Vec<Request>, Trouble> {
        let path = match self.kind {
            Kind::GitHub => "/pulls?state=open&sort=updated&direction=desc",
            Kind::GitLab => "/merge_requests?state=opened&order_by=updated_at&sort=desc",
            Kind::Gitea => "/pulls?state=open&sort=recentupdate",
        };
        let listed = self.list(Need::Requests, path, "", PAGES).await?.items;
        // One without a commit, as GitLab lists a new one, must not hide the others.
        let listed = listed.iter().filter_map(|item| read(self.kind, item));
        let mut open: BTreeMap<u64, Request> = listed.map(|request| (request.number, request)).collect();
        for number in known {
            if let Entry::Vacant(entry) = open.entry(*number)
                && let Some(request) = self.request(*number).await?
            {
                entry.insert(request);
            }
        }
        Ok(open.into_values().collect())
    }

    /// One request, unless it is closed, merged or not there.
    pub async fn request(&self, number: u64) -> Result<Option<Request>, Trouble> {
        let answer = self.exchange(Method::GET, &self.request_path(number), Value::Null).await?;
        if answer.status == StatusCode::NOT_FOUND {
            // A forge says the same of a repository that it hides from the token.
            return self.default_branch().await.map(|_| None);
        }
        let found = self.accept(Need::Requests, answer)?;
        match text(&found, "/state") {
            "closed" | "merged" => Ok(None),
            _ => read(self.kind, &found).map(Some).ok_or_else(|| self.not_understood()),
        }
    }

    /// The paths that a request changes, sorted. None if they are too many to know.
    pub async fn changed_by(&self, number: u64) -> Result<Option<Vec<String>>, Trouble> {
        let files = if self.kind == Kind::GitLab { "diffs" } else { "files" };
        let listing = self.list(Need::Requests, &format!("{}/{files}", self.request_path(number)), "", PAGES).await?;
        Ok(commits::paths(&listing.items).filter(|_| listing.is_whole))
    }

    pub(super) fn request_path(&self, number: u64) -> String {
        format!("/{}/{number}", if self.kind == Kind::GitLab { "merge_requests" } else { "pulls" })
    }
}

fn read(kind: Kind, item: &Value) -> Option<Request> {
    let request = kind.pull_request(item)?;
    let (head, source) = match kind {
        Kind::GitLab => ("/sha", "/source_project_id"),
        Kind::GitHub | Kind::Gitea => ("/head/sha", "/head/repo/id"),
    };
    // Whoever can read a repository of Gitea can push a request into it that has no branch (the flow of AGit).
    let has_branch = kind != Kind::Gitea || !(request.branch.is_empty() || request.branch.starts_with("refs/pull/"));
    let is_own = has_branch && item["flow"].as_u64().unwrap_or_default() == 0;
    let is_page = |url: &Url| matches!(url.scheme(), "http" | "https") && url.as_str().len() <= LONGEST_URL;
    Some(Request {
        number: request.number,
        url: Url::parse(&request.url).ok().filter(is_page).map(String::from).unwrap_or_default(),
        title: line(&request.title),
        author: line(&request.author),
        branch: line(&request.branch),
        base: line(&request.base),
        head: hash(text(item, head)).ok()?,
        from_fork: request.from_fork || !is_own || !item.pointer(source).is_some_and(Value::is_u64),
        updated: text(item, "/updated_at").parse().ok()?,
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn with(pointer: &str, value: Value) -> Option<Request> {
        let mut item = json!({
            "number": 7, "html_url": "https://git.example/a/b/pulls/7", "title": "t", "flow": 0,
            "updated_at": "2026-01-02T03:04:05+01:00",
            "head": {"ref": "topic", "sha": "a".repeat(40), "repo": {"id": 1}},
            "base": {"ref": "main", "repo": {"id": 1}},
        });
        *item.pointer_mut(pointer).unwrap() = value;
        read(Kind::Gitea, &item)
    }

    #[test]
    fn a_request_is_a_fork_unless_its_branch_is_known_to_be_ours() {
        assert!(!with("/number", json!(8)).unwrap().from_fork);
        for (pointer, value) in [
            ("/head/repo/id", json!(2)),
            ("/head/repo", Value::Null),
            ("/head/ref", json!("refs/pull/7/head")),
            ("/head/ref", json!("")),
            ("/flow", json!(1)),
        ] {
            assert!(with(pointer, value).unwrap().from_fork, "{pointer}");
        }
    }

    #[test]
    fn what_strangers_write_becomes_a_line_a_page_or_a_hash() {
        assert_eq!(with("/title", json!("a\n\u{1b}[2J<b>")).unwrap().title, "a \u{fffd}[2J<b>");
        assert_eq!(with("/html_url", json!("javascript:x")).unwrap().url, "");
        assert_eq!(with("/head/sha", json!("--upload-pack=x")), None);
    }
}
