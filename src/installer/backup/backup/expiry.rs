//! Which archives and saves are deleted. Pure.

use std::collections::BTreeSet;

use bko_backup::{Backup, Keep, State, expired};
use jiff::Timestamp;

use crate::summary::Summary;

const SAVES_KEPT: usize = 20;

/// The archives to delete, given all of them with the newest first. Incomplete ones do not count against `keep`.
pub fn archives(all: Vec<Backup>, keep: &Keep, now: Timestamp) -> Vec<Backup> {
    let is_incomplete = |backup: &Backup| Summary::of_backup(backup).is_some_and(|it| it.incomplete);
    let (incomplete, counted): (Vec<_>, Vec<_>) = all.into_iter().partition(is_incomplete);
    let mut doomed = expired(&counted, keep, now);
    let oldest_kept = counted.iter().rfind(|backup| backup.record().is_some() && !doomed.contains(backup));
    doomed.extend(incomplete.iter().filter(|backup| oldest_kept.is_some_and(|kept| backup.created < kept.created)));
    // It may have the last copy of an image or a source that all later archives lack.
    let newest_whole = counted.iter().find(|backup| Summary::of_backup(backup).is_some_and(|it| !it.has_gaps));
    doomed.into_iter().filter(|backup| Some(*backup) != newest_whole).cloned().collect()
}

/// The saves to delete, given all of them with the newest first. Saves have one writer, so an unfinished one is dead.
pub fn saves(all: &[Backup]) -> Vec<&Backup> {
    let good: Vec<_> = all.iter().filter_map(|save| Some((&save.name, Summary::of_backup(save)?))).collect();
    let newest = good.iter().take(SAVES_KEPT);
    let complete = good.iter().filter(|(_, summary)| !summary.incomplete).take(SAVES_KEPT);
    // A restore takes a project that the newest save left out from the last save that did not.
    let left_out = good.iter().take(1).flat_map(|(_, summary)| summary.left_out.split_whitespace());
    let fallbacks = left_out.filter_map(|project| good.iter().find(|(_, summary)| !summary.leaves_out(project)));
    let kept: BTreeSet<_> = newest.chain(complete).chain(fallbacks).map(|(name, _)| *name).collect();
    let is_ours = |save: &&Backup| !matches!(save.state, State::Unrecorded | State::Newer);
    all.iter().filter(is_ours).filter(|save| !kept.contains(&save.name)).collect()
}

#[cfg(test)]
mod tests {
    use bko_backup::{Hasher, Record};
    use serde_json::{Value, json};

    use super::*;

    /// Good backups with these summaries, each named after its position.
    fn backups(newest_first: impl IntoIterator<Item = Value>) -> Vec<Backup> {
        let backup = |(age, about): (i64, Value)| {
            let (name, created) = (age.to_string(), Timestamp::from_second(1000 - age).unwrap());
            let digest = Hasher::default().digest();
            let record = Record { format: 1, name: name.clone(), created, verified: created, digest, about };
            Backup { name, created, size: Some(0), state: State::Good(record) }
        };
        (0..).zip(newest_first).map(backup).collect()
    }

    fn without(projects: &str) -> Value {
        json!({"incomplete": true, "hasGaps": true, "leftOut": projects})
    }

    fn deleted_keeping_two(summaries: impl IntoIterator<Item = Value>) -> Vec<String> {
        let doomed = archives(backups(summaries), &"2".parse().unwrap(), Timestamp::MAX);
        doomed.into_iter().map(|backup| backup.name).collect()
    }

    #[test]
    fn incomplete_archives_do_not_count_against_the_retention() {
        let summaries = [json!({}), without("shop"), without("shop"), json!({}), json!({}), without("shop")];
        assert_eq!(deleted_keeping_two(summaries), ["4", "5"]);
    }

    #[test]
    fn the_newest_archive_that_lacks_nothing_stays() {
        let gaps = || json!({"hasGaps": true});
        assert_eq!(deleted_keeping_two([gaps(), gaps(), gaps(), json!({}), json!({})]), ["2", "4"]);
    }

    #[test]
    fn saves_are_bounded_and_keep_the_last_state_of_a_project_that_fails() {
        let all = backups([vec![without("blog shop"); 22], vec![without("shop"); 2], vec![json!({}); 21]].concat());
        let deleted: Vec<_> = saves(&all).into_iter().map(|save| save.name.as_str()).collect();
        assert_eq!(deleted, ["20", "21", "23", "44"]);
    }
}
