//! What happens to caches whose project is gone.
//!
//! In: the caches, the keys of all projects, the orphans of the sweep before. Out: a [`Plan`], or
//! the [`Brake`] that stops the sweep. No IO.

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::config::{Sweep, SweepMode};
use crate::lifecycle::age;
use crate::volume::is_copy;

/// The largest share of caches that may lack a project, in percent. More looks like an accident.
const MOST_PERCENT: usize = 20;

/// A claim, or snapshots beyond the last one, or both.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cache {
    /// The key of its project.
    pub key: String,
    /// When its claim was made, if it has one.
    pub claimed: Option<Timestamp>,
    /// Whether its daemon still has a pod.
    pub in_use: bool,
}

/// Why a sweep deletes nothing.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Brake {
    /// The projects are unknown.
    #[error("cannot list BuildProjects: {0}; if their CRD is missing, run `bko-install cluster init`")]
    Unread(String),
    /// No cache has a project.
    #[error("none of the {0} caches has a BuildProject; the next build of a project reuses its cache")]
    All(usize),
    /// Too many have none.
    #[error(
        "{0} of {1} caches have no BuildProject, which is more than 20%; remove the unwanted ones with \
             `bko-install rm --cluster KEY`"
    )]
    TooMany(usize, usize),
}

impl Brake {
    /// The values of the metric's label.
    pub const REASONS: [&'static str; 3] = ["unread", "all", "too_many"];

    /// One of [`Self::REASONS`].
    pub fn reason(&self) -> &'static str {
        match self {
            Self::Unread(_) => "unread",
            Self::All(_) => "all",
            Self::TooMany(..) => "too_many",
        }
    }
}

/// What a sweep does, by key.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// Every cache without a project. The next sweep takes these as `before`.
    pub orphans: BTreeSet<String>,
    /// Claims to report and keep.
    pub report: BTreeSet<String>,
    /// Claims to delete.
    pub delete: BTreeSet<String>,
    /// Caches that lose all snapshots but the last.
    pub prune: BTreeSet<String>,
}

/// Decides one sweep. A cache must have been an orphan in the sweep `before` too: a deletion of
/// all projects takes time, and its beginning would pass the brakes.
///
/// # Errors
/// [`Brake::All`] and [`Brake::TooMany`].
pub fn decide(
    caches: &[Cache],
    projects: &BTreeSet<String>,
    before: &BTreeSet<String>,
    sweep: &Sweep,
    now: Timestamp,
) -> Result<Plan, Brake> {
    let orphans: Vec<&Cache> = caches.iter().filter(|cache| !projects.contains(&cache.key)).collect();
    if orphans.len() * 100 > caches.len() * MOST_PERCENT {
        let all = orphans.len() == caches.len();
        return Err(if all { Brake::All(caches.len()) } else { Brake::TooMany(orphans.len(), caches.len()) });
    }
    let mut plan = Plan::default();
    for Cache { key, claimed, in_use } in orphans {
        plan.orphans.insert(key.clone());
        let young = claimed.is_some_and(|made| age(made, now) < sweep.min_age);
        if young || *in_use || !before.contains(key) {
            continue;
        }
        let deletes = matches!(sweep.mode, SweepMode::Copies | SweepMode::Delete);
        if deletes {
            plan.prune.insert(key.clone());
        }
        if claimed.is_some() {
            let goes = deletes && (sweep.mode == SweepMode::Delete || is_copy(key));
            let list = if goes { &mut plan.delete } else { &mut plan.report };
            list.insert(key.clone());
        }
    }
    Ok(plan)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lifecycle::tests::at;
    use crate::settings::Settings;

    /// Sweeps two orphans beside `others` caches with a project. Returns what is reported and deleted.
    fn swept(others: usize, mode: SweepMode, known: bool, in_use: bool, now: i64) -> Result<[usize; 2], Brake> {
        let projects: BTreeSet<String> = (0..others).map(|n| format!("p{n}")).collect();
        let orphans = BTreeSet::from(["pa".to_owned(), "forkpa".to_owned()]);
        let cache = |key: &String| Cache { key: key.clone(), claimed: Some(at(0)), in_use };
        let caches: Vec<_> = projects.iter().chain(&orphans).map(cache).collect();
        let before = if known { orphans } else { BTreeSet::new() };
        let plan = decide(&caches, &projects, &before, &Sweep { mode, ..Settings::default().sweep }, at(now))?;
        Ok([plan.report.len(), plan.delete.len()])
    }

    #[test]
    fn only_old_unused_claims_that_stay_orphans_go_and_never_many() {
        use SweepMode::{Copies, Delete, Report};
        assert_eq!(swept(8, Delete, true, false, 600), Ok([0, 2]));
        assert_eq!(swept(8, Copies, true, false, 600), Ok([1, 1]));
        assert_eq!(swept(8, Report, true, false, 600), Ok([2, 0]));
        assert_eq!(swept(8, Delete, true, false, 599), Ok([0, 0]), "young");
        assert_eq!(swept(8, Delete, true, true, 600), Ok([0, 0]), "in use");
        assert_eq!(swept(8, Delete, false, false, 600), Ok([0, 0]), "seen for the first time");
        assert_eq!(swept(7, Delete, true, false, 600), Err(Brake::TooMany(2, 9)));
        assert_eq!(swept(0, Delete, true, false, 600), Err(Brake::All(2)));
    }
}
