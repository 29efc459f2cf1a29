//! Single commits, and what lies between two.

use std::collections::BTreeSet;

use jiff::Timestamp;
use reqwest::{Method, StatusCode};
use serde_json::Value;

use super::{Need, Repository, hash, line, text};
use crate::git::Commit;
use crate::{Kind, Trouble};

const MOST_COMMITS: usize = 100;
/// GitHub cuts its list of files here without saying so.
const MOST_FILES: usize = 300;

/// What a newer commit brings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Comparison {
    /// Up to 100 of the commits that the head has and the base lacks, newest first.
    pub commits: Vec<Commit>,
    /// How many there are.
    pub total: usize,
    /// Whether the base is the head, or one of its ancestors.
    pub is_forward: bool,
    /// The paths that may differ, sorted. None unless all are known, as after a forced push.
    pub paths: Option<Vec<String>>,
}

impl Repository {
    /// Reads the commit with this whole hash, which may be the head of a fork's request.
    pub async fn commit(&self, id: &str) -> Result<Commit, Trouble> {
        let id = hash(id)?;
        let path = match self.kind {
            Kind::GitHub => format!("/commits/{id}?per_page=1"),
            Kind::GitLab => format!("/repository/commits/{id}?stats=false"),
            Kind::Gitea => format!("/git/commits/{id}?stat=false&files=false&verification=false"),
        };
        let found = self.send(Need::Commits, Method::GET, &path, Value::Null).await?;
        commit(self.kind, &found).ok_or_else(|| self.not_understood())
    }

    /// Compares two whole hashes. None if the forge lacks one of them, or its answer is too large to be read.
    pub async fn compare(&self, base: &str, head: &str) -> Result<Option<Comparison>, Trouble> {
        let (base, head) = (hash(base)?, hash(head)?);
        let path = match self.kind {
            Kind::GitHub => format!("/compare/{base}...{head}"),
            Kind::GitLab => format!("/repository/compare?from={base}&to={head}"),
            Kind::Gitea => format!("/compare/{base}...{head}?verification=false"),
        };
        let answer = self.exchange(Method::GET, &path, Value::Null).await?;
        // GitHub answers 422 if the difference takes too long to find.
        if matches!(answer.status, StatusCode::NOT_FOUND | StatusCode::UNPROCESSABLE_ENTITY) || answer.body.is_none() {
            return Ok(None);
        }
        let found = self.accept(Need::Commits, answer)?;
        read(self.kind, &base, &head, &found).map(Some).ok_or_else(|| self.not_understood())
    }
}

fn read(kind: Kind, base: &str, head: &str, answer: &Value) -> Option<Comparison> {
    let mut listed: Vec<&Value> = answer["commits"].as_array()?.iter().collect();
    if kind != Kind::Gitea {
        listed.reverse();
    }
    let is_child = |commit: &&Value| {
        let parents = commit.get("parent_ids").unwrap_or(&commit["parents"]).as_array();
        parents.into_iter().flatten().any(|parent| parent.get("sha").unwrap_or(parent) == base)
    };
    let is_forward = match kind {
        Kind::GitHub => matches!(text(answer, "/status"), "ahead" | "identical"),
        Kind::GitLab | Kind::Gitea => base == head || listed.iter().any(is_child),
    };
    let total = answer["total_commits"].as_u64().map_or(listed.len(), |total| total as usize);
    let paths = match kind {
        Kind::GitHub => answer["files"].as_array().filter(|files| files.len() < MOST_FILES).and_then(paths),
        Kind::GitLab => answer["diffs"].as_array().filter(|_| answer["compare_timeout"] != true).and_then(paths),
        // It names the files of each commit.
        Kind::Gitea => {
            let files: Option<Vec<_>> = listed.iter().map(|commit| commit["files"].as_array()).collect();
            files.filter(|files| files.len() == total).and_then(|files| paths(files.into_iter().flatten()))
        }
    };
    let commits = listed.iter().take(MOST_COMMITS).map(|item| commit(kind, item)).collect::<Option<_>>()?;
    Some(Comparison { commits, total, is_forward, paths: paths.filter(|_| is_forward) })
}

fn commit(kind: Kind, item: &Value) -> Option<Commit> {
    let [id, time, author, message] = match kind {
        Kind::GitLab => ["/id", "/created_at", "/author_name", "/title"],
        Kind::GitHub | Kind::Gitea => ["/sha", "/commit/committer/date", "/commit/author/name", "/commit/message"],
    }
    .map(|pointer| text(item, pointer));
    Some(Commit {
        id: hash(id).ok()?,
        time: time.parse::<Timestamp>().unwrap_or_default().as_second(),
        author: line(author),
        subject: line(message.lines().next().unwrap_or_default()),
    })
}

/// Both names of each changed file, sorted. None if a file has no name.
pub(super) fn paths<'a>(files: impl IntoIterator<Item = &'a Value>) -> Option<Vec<String>> {
    let mut paths = BTreeSet::new();
    for file in files {
        paths.insert(file.get("filename").or_else(|| file.get("new_path"))?.as_str()?);
        paths.extend([text(file, "/previous_filename"), text(file, "/old_path")]);
    }
    Some(paths.into_iter().filter(|path| !path.is_empty()).map(str::to_owned).collect())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_list_of_files_that_may_be_cut_is_not_believed() {
        let known = |kind, answer: Value| read(kind, "a", "a", &answer).unwrap().paths.is_some();
        let github = |files| json!({"status": "ahead", "commits": [], "files": vec![json!({"filename": "f"}); files]});
        assert!(known(Kind::GitHub, github(299)) && !known(Kind::GitHub, github(300)));
        let gitlab = |is_cut: bool| json!({"commits": [], "diffs": [], "compare_timeout": is_cut});
        assert!(known(Kind::GitLab, gitlab(false)) && !known(Kind::GitLab, gitlab(true)));
        let gitea = |total: u8, files: Value| json!({"total_commits": total, "commits": [{"sha": "a".repeat(40), "files": files}]});
        assert!(known(Kind::Gitea, gitea(1, json!([]))));
        assert!(!known(Kind::Gitea, gitea(2, json!([]))) && !known(Kind::Gitea, gitea(1, Value::Null)));
    }
}
