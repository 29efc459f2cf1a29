//! The checks of a commit, and the status that we put among them.

use std::collections::BTreeMap;

use bko_base::printable;
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};

use super::checks::{judge, of_run, of_status, word};
use super::{Need, Repository, hash, line, text};
use crate::{Kind, Trouble};

/// GitHub refuses a longer one.
const LONGEST_DESCRIPTION: usize = 140;

/// How far a check has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// It waits or runs.
    Pending,
    /// It has passed, or may fail, or was skipped while all others have passed.
    Success,
    /// It has failed.
    Failure,
    /// It was stopped. GitHub and Gitea have no such status, so ours is an error there.
    Cancelled,
}

/// A status, a check run or a job.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Check {
    /// One printable line.
    pub name: String,
    /// How far it has come.
    pub state: State,
}

/// What a commit shall show.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Status {
    /// A status replaces the one of the same name.
    pub name: String,
    /// How far the work has come.
    pub state: State,
    /// Cut to one line of 140 characters.
    pub description: String,
    /// Where it leads; may be empty.
    pub url: String,
}

impl Repository {
    /// The checks of a commit by name, with those that [`Self::set_status`] has made.
    ///
    /// Two workflows of GitHub may each have a job of one name. Then the one that is furthest from success counts.
    /// A skipped check is as far from success as the worst other one. An optional manual job is listed once it starts.
    /// Only a check whose name passes `is_of_ci` can have caused another to be skipped.
    pub async fn checks(&self, commit: &str, is_of_ci: fn(&str) -> bool) -> Result<Vec<Check>, Trouble> {
        let commit = hash(commit)?;
        let statuses = self.statuses(&commit).await?;
        let mut outcomes =
            Vec::from_iter(statuses.iter().map(|(name, status)| (line(name), of_status(self.kind, status))));
        if self.kind == Kind::GitHub {
            let path = format!("/commits/{commit}/check-runs?filter=latest");
            for run in self.all(Need::CheckRuns, &path, "/check_runs").await? {
                outcomes.push((line(text(&run, "/name")), of_run(&run)));
            }
        }
        Ok(judge(outcomes, is_of_ci))
    }

    /// Writes only if the commit shows something else, so it is safe to repeat.
    pub async fn set_status(&self, commit: &str, status: &Status) -> Result<(), Trouble> {
        let (commit, is_gitlab) = (hash(commit)?, self.kind == Kind::GitLab);
        let state = match (status.state, is_gitlab) {
            (State::Pending, _) => "pending",
            (State::Success, _) => "success",
            (State::Failure, false) => "failure",
            (State::Failure, true) => "failed",
            (State::Cancelled, false) => "error",
            (State::Cancelled, true) => "canceled",
        };
        let description = printable::line(&status.description, LONGEST_DESCRIPTION);
        let description = description.trim_end();
        if let Some(shown) = self.statuses(&commit).await?.get(&status.name)
            && word(self.kind, shown) == state
        {
            let is_same = text(shown, "/description") == description && text(shown, "/target_url") == status.url;
            // GitLab refuses to go from pending to pending.
            if is_same || (is_gitlab && status.state == State::Pending) {
                return Ok(());
            }
        }
        let mut body = json!({"state": state, "description": description});
        body[if is_gitlab { "name" } else { "context" }] = status.name.as_str().into();
        if !status.url.is_empty() {
            body["target_url"] = status.url.as_str().into();
        }
        let answer = self.exchange(Method::POST, &format!("/statuses/{commit}"), body).await?;
        // GitLab has just shown the commit, but takes no status for one that is on no branch, such as a fork's.
        if is_gitlab && answer.status == StatusCode::NOT_FOUND {
            return Ok(());
        }
        self.accept(Need::Statuses, answer).map(drop)
    }

    /// Sets a status that must not decide whether a pull request can be merged.
    ///
    /// GitLab has no such status: each becomes a required job of the commit's newest pipeline. A pipeline of our own,
    /// under another `ref`, would be the newest and attract the statuses of other tools. So GitLab gets a new status
    /// only for a success, and one that exists is updated only until it has passed.
    pub async fn set_advisory_status(&self, commit: &str, status: &Status) -> Result<(), Trouble> {
        if self.kind == Kind::GitLab && status.state != State::Success {
            let shown = self.statuses(&hash(commit)?).await?;
            if shown.get(&status.name).is_none_or(|shown| word(self.kind, shown) == "success") {
                return Ok(());
            }
        }
        self.set_status(commit, status).await
    }

    /// The newest status of each name.
    async fn statuses(&self, commit: &str) -> Result<BTreeMap<String, Value>, Trouble> {
        let (path, pointer, name) = match self.kind {
            Kind::GitLab => (format!("/repository/commits/{commit}/statuses"), "", "/name"),
            Kind::GitHub | Kind::Gitea => (format!("/commits/{commit}/status"), "/statuses", "/context"),
        };
        let mut statuses = self.all(Need::Statuses, &path, pointer).await?;
        statuses.sort_by_key(|status| status["id"].as_u64());
        let mut newest = BTreeMap::new();
        for status in statuses {
            newest.insert(text(&status, name).to_owned(), status);
        }
        Ok(newest)
    }
}
