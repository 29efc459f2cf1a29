//! The checks of a commit, and the status that we put among them.

use std::collections::BTreeMap;

use bko_base::printable;
use reqwest::{Method, StatusCode};
use serde_json::{Value, json};

use super::{Need, Repository, hash, line, text};
use crate::{Kind, Trouble};

/// GitHub refuses a longer one.
const LONGEST_DESCRIPTION: usize = 140;

/// How far a check has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// It waits or runs.
    Pending,
    /// It has passed, or nothing depends on it: it was skipped, or may fail.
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
    pub async fn checks(&self, commit: &str) -> Result<Vec<Check>, Trouble> {
        let commit = hash(commit)?;
        let statuses = self.statuses(&commit).await?;
        let mut states: BTreeMap<String, State> =
            statuses.iter().map(|(name, status)| (line(name), of_status(self.kind, status))).collect();
        if self.kind == Kind::GitHub {
            let path = format!("/commits/{commit}/check-runs?filter=latest");
            for run in self.all(Need::CheckRuns, &path, "/check_runs").await? {
                let state = states.entry(line(text(&run, "/name"))).or_insert(State::Success);
                *state = worse(*state, of_run(&run));
            }
        }
        Ok(states.into_iter().map(|(name, state)| Check { name, state }).collect())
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

fn word(kind: Kind, status: &Value) -> &str {
    text(status, if kind == Kind::GitHub { "/state" } else { "/status" })
}

/// A word that is not known has not passed.
fn of_status(kind: Kind, status: &Value) -> State {
    match word(kind, status) {
        "failed" | "canceled" | "manual" if status["allow_failure"] == true => State::Success,
        "success" | "skipped" => State::Success,
        "failure" | "failed" | "error" | "warning" => State::Failure,
        "canceled" => State::Cancelled,
        _ => State::Pending,
    }
}

fn of_run(run: &Value) -> State {
    match (text(run, "/status"), text(run, "/conclusion")) {
        ("completed", "success" | "neutral" | "skipped") => State::Success,
        ("completed", "cancelled") => State::Cancelled,
        ("completed", _) => State::Failure,
        _ => State::Pending,
    }
}

fn worse(one: State, other: State) -> State {
    let order = [State::Failure, State::Cancelled, State::Pending];
    order.into_iter().find(|state| [one, other].contains(state)).unwrap_or(State::Success)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_has_passed_or_need_not_is_a_success() {
        for (word, may_fail, state) in [
            ("failed", true, State::Success),
            ("manual", true, State::Success),
            ("running", true, State::Pending),
            ("failed", false, State::Failure),
            ("manual", false, State::Pending),
            ("canceled", false, State::Cancelled),
            ("a new word", false, State::Pending),
        ] {
            assert_eq!(of_status(Kind::GitLab, &json!({"status": word, "allow_failure": may_fail})), state, "{word}");
        }
        for (status, conclusion, state) in [
            ("completed", "neutral", State::Success),
            ("completed", "timed_out", State::Failure),
            ("completed", "cancelled", State::Cancelled),
            ("queued", "success", State::Pending),
        ] {
            assert_eq!(of_run(&json!({"status": status, "conclusion": conclusion})), state, "{conclusion}");
        }
    }

    #[test]
    fn of_two_runs_with_one_name_the_worse_counts() {
        use State::{Cancelled, Failure, Pending, Success};
        for (one, other) in [(Failure, Cancelled), (Cancelled, Pending), (Pending, Success), (Success, Success)] {
            assert_eq!((worse(one, other), worse(other, one)), (one, one));
        }
    }
}
