//! Decides which queued rehearsals may start. A project has one slot, and the cluster has two.
//!
//! In: all Rehearsals of the cluster. Out: whether a given one gets a slot. IO: none.

use std::collections::BTreeSet;

use bko_apps_core::api::{Rehearsal, RehearsalPhase};

/// How many rehearsals may run in the cluster at once.
const MAX_CONCURRENT_REHEARSALS: usize = 2;

/// Whether a queued rehearsal may start, given `all` rehearsals of the cluster. Free slots go to the oldest.
pub fn has_slot<'a>(rehearsal: &Rehearsal, all: impl IntoIterator<Item = &'a Rehearsal>) -> bool {
    has_slot_among(rehearsal, all, &|_| false)
}

/// [`has_slot`], where the rehearsals of previews come after all others.
pub fn has_slot_among<'a>(
    rehearsal: &Rehearsal,
    all: impl IntoIterator<Item = &'a Rehearsal>,
    is_preview: &dyn Fn(&Rehearsal) -> bool,
) -> bool {
    let unfinished = all.into_iter().filter(|one| !one.phase().has_ended());
    let (running, mut waiting): (Vec<_>, Vec<_>) = unfinished.partition(|one| one.phase() == RehearsalPhase::Running);
    waiting.sort_by_key(|one| {
        (is_preview(one), one.metadata.creation_timestamp.as_ref().map(|time| time.0), one.spec.number)
    });
    let mut busy = BTreeSet::from_iter(running.iter().map(|one| &one.metadata.namespace));
    // Each admitted rehearsal takes the slot of its project.
    waiting.retain(|one| busy.len() < MAX_CONCURRENT_REHEARSALS && busy.insert(&one.metadata.namespace));
    waiting.iter().any(|one| one.metadata.uid == rehearsal.metadata.uid)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn one_runs_in_a_project_and_two_in_the_cluster() {
        let admitted = |all: &[(&str, &str)]| {
            let one = |(at, (app, phase)): (usize, &(&str, &str))| {
                let made = format!("2026-01-01T00:00:0{at}Z");
                let metadata = json!({"namespace": app, "uid": at.to_string(), "creationTimestamp": made});
                let (metadata, status) =
                    (bko_base::json::from_value(&metadata), bko_base::json::from_value(&json!({"phase": phase})));
                Rehearsal { metadata: metadata.unwrap(), status: status.unwrap(), ..Rehearsal::default() }
            };
            let all = Vec::from_iter(all.iter().enumerate().map(one));
            let is_preview = |one: &Rehearsal| one.metadata.namespace.as_deref() == Some("preview");
            Vec::from_iter((0..all.len()).filter(|at| has_slot_among(&all[*at], all.iter().rev(), &is_preview)))
        };
        assert_eq!(admitted(&[("a", "Running"), ("preview", "Pending"), ("b", "Pending")]), [2]);
        assert_eq!(admitted(&[("a", "Pending"), ("a", "Pending"), ("b", "Pending"), ("c", "Pending")]), [0, 2]);
        assert_eq!(admitted(&[("b", "Held"), ("a", "Pending"), ("a", "Running"), ("b", "Pending")]), [3]);
        assert!(admitted(&[("c", "Pending"), ("a", "Running"), ("b", "Running")]).is_empty());
    }
}
