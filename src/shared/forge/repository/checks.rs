//! What the forges' words for a check mean. Pure.
//!
//! A forge skips a job that the commit does not need, and also one that comes after a failed job. It does not say
//! which, so the other checks decide.

use std::collections::BTreeMap;

use serde_json::Value;

use super::{Check, State, text};
use crate::Kind;

/// What became of a check, from the best to the worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Outcome {
    /// An optional manual job that nobody has started.
    NotStarted,
    Passed,
    Skipped,
    Pending,
    Cancelled,
    Failed,
}

pub(super) fn word(kind: Kind, status: &Value) -> &str {
    text(status, if kind == Kind::GitHub { "/state" } else { "/status" })
}

/// A word that is not known has not passed.
pub(super) fn of_status(kind: Kind, status: &Value) -> Outcome {
    let is_optional = status["allow_failure"] == true;
    match word(kind, status) {
        "manual" if is_optional => Outcome::NotStarted,
        "failed" | "canceled" if is_optional => Outcome::Passed,
        "skipped" => Outcome::Skipped,
        // Older versions of Gitea and Forgejo have no state for it. They do not translate this description.
        "success" if kind == Kind::Gitea && status["description"] == "Has been skipped" => Outcome::Skipped,
        "success" => Outcome::Passed,
        "failure" | "failed" | "error" | "warning" => Outcome::Failed,
        "canceled" => Outcome::Cancelled,
        _ => Outcome::Pending,
    }
}

pub(super) fn of_run(run: &Value) -> Outcome {
    match (text(run, "/status"), text(run, "/conclusion")) {
        ("completed", "success" | "neutral") => Outcome::Passed,
        ("completed", "skipped") => Outcome::Skipped,
        ("completed", "cancelled") => Outcome::Cancelled,
        ("completed", _) => Outcome::Failed,
        _ => Outcome::Pending,
    }
}

/// One check for each name, with its worst outcome. A skipped check has the state of the worst check for which
/// `is_of_ci` holds, and comes last, so that a message names the cause first.
pub(super) fn judge(outcomes: Vec<(String, Outcome)>, is_of_ci: fn(&str) -> bool) -> Vec<Check> {
    let mut by_name = BTreeMap::new();
    for (name, outcome) in outcomes {
        let worst = by_name.entry(name).or_insert(outcome);
        *worst = outcome.max(*worst);
    }
    let worst = by_name.iter().filter(|(name, _)| is_of_ci(name)).map(|(_, outcome)| *outcome).max();
    let mut sorted = Vec::from_iter(by_name);
    sorted.sort_by_key(|(_, outcome)| *outcome == Outcome::Skipped);
    let check = |(name, outcome): (String, Outcome)| {
        let state = match worst.filter(|_| outcome == Outcome::Skipped).unwrap_or(outcome) {
            Outcome::NotStarted => return None,
            Outcome::Passed | Outcome::Skipped => State::Success,
            Outcome::Pending => State::Pending,
            Outcome::Cancelled => State::Cancelled,
            Outcome::Failed => State::Failure,
        };
        Some(Check { name, state })
    };
    sorted.into_iter().filter_map(check).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// The state of the check `test`, if it is listed.
    fn state(outcomes: &[(&str, Outcome)]) -> Option<State> {
        let outcomes = outcomes.iter().map(|(name, outcome)| ((*name).to_owned(), *outcome)).collect();
        judge(outcomes, |name| name != "ours").iter().find(|check| check.name == "test").map(|check| check.state)
    }

    #[test]
    fn only_what_has_passed_or_may_fail_is_a_success() {
        for (word, may_fail, want) in [
            ("failed", true, Some(State::Success)),
            ("manual", true, None),
            ("running", true, Some(State::Pending)),
            ("failed", false, Some(State::Failure)),
            ("manual", false, Some(State::Pending)),
            ("canceled", false, Some(State::Cancelled)),
            ("a new word", false, Some(State::Pending)),
        ] {
            let outcome = of_status(Kind::GitLab, &json!({"status": word, "allow_failure": may_fail}));
            assert_eq!(state(&[("test", outcome)]), want, "{word}");
        }
        for (status, conclusion, want) in [
            ("completed", "neutral", State::Success),
            ("completed", "timed_out", State::Failure),
            ("completed", "cancelled", State::Cancelled),
            ("queued", "success", State::Pending),
        ] {
            let outcome = of_run(&json!({"status": status, "conclusion": conclusion}));
            assert_eq!(state(&[("test", outcome)]), Some(want), "{conclusion}");
        }
    }

    #[test]
    fn a_skipped_check_passes_only_once_all_others_have() {
        for skipped in [
            of_run(&json!({"status": "completed", "conclusion": "skipped"})),
            of_status(Kind::GitLab, &json!({"status": "skipped"})),
            of_status(Kind::GitLab, &json!({"status": "skipped", "allow_failure": true})),
            of_status(Kind::Gitea, &json!({"status": "skipped"})),
            of_status(Kind::Gitea, &json!({"status": "success", "description": "Has been skipped"})),
        ] {
            for (other, want) in [
                (("build", Outcome::Failed), State::Failure),
                (("build", Outcome::Cancelled), State::Cancelled),
                (("build", Outcome::Pending), State::Pending),
                (("build", Outcome::Passed), State::Success),
                (("build", Outcome::NotStarted), State::Success),
                (("ours", Outcome::Pending), State::Success),
            ] {
                assert_eq!(state(&[other, ("test", skipped)]), Some(want), "{other:?}");
            }
        }
        assert_eq!(state(&[("lint", Outcome::Failed), ("test", Outcome::Passed)]), Some(State::Success));
    }

    #[test]
    fn of_two_runs_with_one_name_the_worse_counts() {
        use Outcome::{Cancelled, Failed, Passed, Pending};
        for (worse, better) in [(Failed, Cancelled), (Cancelled, Pending), (Pending, Passed)] {
            for pair in [[worse, better], [better, worse]] {
                assert_eq!(state(&pair.map(|outcome| ("test", outcome))), state(&[("test", worse)]));
            }
        }
    }
}
