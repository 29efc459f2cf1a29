//! Whose turn it is.

use std::collections::BTreeSet;

use bko_apps_core::api::{Rehearsal, RehearsalPhase};

/// Rehearsals at once in the cluster. A project has one.
const AT_ONCE: usize = 2;

/// Whether a rehearsal that waits may begin. `all` are those of the cluster, and the oldest comes first.
pub fn has_turn<'a>(own: &Rehearsal, all: impl IntoIterator<Item = &'a Rehearsal>) -> bool {
    let open = all.into_iter().filter(|one| !one.phase().has_ended());
    let (running, mut waiting): (Vec<_>, Vec<_>) = open.partition(|one| one.phase() == RehearsalPhase::Running);
    waiting.sort_by_key(|one| (one.metadata.creation_timestamp.as_ref().map(|time| time.0), one.spec.number));
    let mut busy = BTreeSet::from_iter(running.iter().map(|one| &one.metadata.namespace));
    waiting
        .iter()
        .any(|one| busy.len() < AT_ONCE && busy.insert(&one.metadata.namespace) && one.metadata.uid == own.metadata.uid)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn one_runs_in_a_project_and_two_in_the_cluster() {
        let turns = |all: &[(&str, &str)]| {
            let one = |(at, (app, phase)): (usize, &(&str, &str))| {
                let made = format!("2026-01-01T00:00:0{at}Z");
                let metadata = json!({"namespace": app, "uid": at.to_string(), "creationTimestamp": made});
                let (metadata, status) =
                    (serde_json::from_value(metadata), serde_json::from_value(json!({"phase": phase})));
                Rehearsal { metadata: metadata.unwrap(), status: status.unwrap(), ..Rehearsal::default() }
            };
            let all = Vec::from_iter(all.iter().enumerate().map(one));
            Vec::from_iter((0..all.len()).filter(|at| has_turn(&all[*at], all.iter().rev())))
        };
        assert_eq!(turns(&[("a", "Pending"), ("a", "Pending"), ("b", "Pending"), ("c", "Pending")]), [0, 2]);
        assert_eq!(turns(&[("b", "Held"), ("a", "Pending"), ("a", "Running"), ("b", "Pending")]), [3]);
        assert!(turns(&[("c", "Pending"), ("a", "Running"), ("b", "Running")]).is_empty());
    }
}
