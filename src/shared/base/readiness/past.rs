//! Failures that were reported before this run changed anything: the conditions of an object stay
//! as they were until its controller looks again.
//!
//! A Job that has failed never runs again, so its failure stays true. A failure to create pods is
//! judged in [`super::creation`], which knows when it recurs.

use serde_json::Value;

use super::{Pin, State, reason_and_message, text};

/// A condition, and since when it has been as it is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Said {
    kind: String,
    status: String,
    since: String,
}

/// What an object's conditions say, as it is.
pub(super) fn said(object: &Value) -> Vec<Said> {
    let is_dated = |said: &Said| !said.since.is_empty();
    conditions(object).map(read).filter(is_dated).collect()
}

fn conditions(object: &Value) -> impl Iterator<Item = &Value> {
    object.pointer("/status/conditions").and_then(Value::as_array).into_iter().flatten()
}

fn read(condition: &Value) -> Said {
    let field = |pointer| text(condition, pointer).unwrap_or_default().to_owned();
    // A Deployment's condition is updated whenever its controller repeats it.
    let since = text(condition, "/lastUpdateTime").map_or_else(|| field("/lastTransitionTime"), str::to_owned);
    Said { kind: field("/type"), status: field("/status"), since }
}

/// The state of an object whose failure may be over.
pub(super) fn weighed(state: State, object: &Value, pin: &Pin) -> State {
    let State::Failed(why) = &state else { return state };
    if text(object, "/kind") == Some("Job") {
        return state;
    }
    let telling = conditions(object).find(|condition| why.ends_with(&reason_and_message(condition)));
    let Some(said) = telling.map(read).filter(|said| said.kind != "ReplicaFailure") else { return state };
    if pin.said.contains(&said) {
        return State::Pending(format!("{why} (before this run; its controller will look again)"));
    }
    state
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::readiness::{Around, assess};

    fn object(kind: &str, api_version: &str, condition: &Value) -> Value {
        json!({"apiVersion": api_version, "kind": kind, "metadata": {"uid": "u", "generation": 2},
            "spec": {"replicas": 1}, "status": {"observedGeneration": 2, "conditions": [condition]}})
    }

    #[test]
    fn a_failure_counts_once_it_is_told_after_the_change() {
        let at = |minute: u32| format!("2026-01-01T00:{minute:02}:00Z");
        let late = |minute| {
            let condition = json!({"type": "Progressing", "status": "False", "reason": "ProgressDeadlineExceeded",
                "message": "m", "lastUpdateTime": at(minute), "lastTransitionTime": at(1)});
            object("Deployment", "apps/v1", &condition)
        };
        let taken = |minute| {
            let condition = json!({"type": "NamesAccepted", "status": "False", "reason": "Conflict", "message": "m",
                "lastTransitionTime": at(minute)});
            object("CustomResourceDefinition", "apiextensions.k8s.io/v1", &condition)
        };
        let job = |minute| {
            let condition = json!({"type": "Failed", "status": "True", "reason": "BackoffLimitExceeded",
                "message": "m", "lastTransitionTime": at(minute)});
            object("Job", "batch/v1", &condition)
        };
        let failed = |before: &Value, now: &Value| {
            matches!(assess(Some(now), &Pin::of(before), None, Around::default()), State::Failed(_))
        };
        for (what, before, now, fails) in [
            ("late since before", late(5), late(5), false),
            ("late again", late(5), late(9), true),
            ("taken since before", taken(5), taken(5), false),
            ("taken anew", taken(5), taken(9), true),
            ("a Job stays failed", job(5), job(5), true),
        ] {
            assert_eq!(failed(&before, &now), fails, "{what}");
        }
        let State::Pending(why) = assess(Some(&late(5)), &Pin::of(&late(5)), None, Around::default()) else {
            panic!("it failed")
        };
        assert!(why.contains("ProgressDeadlineExceeded") && why.contains("before this run"), "{why}");
    }
}
