//! Decides whether a failed run returns to an earlier revision, and what that return may delete. No IO.

use bko_base::object::ObjectId;
use jiff::{SignedDuration, Timestamp};

use super::changes::Counts;
use super::entry::InventoryEntry;
use super::record::{Origin, Progress, Record, Revision};

/// An installation that has been half changed for longer is in use as it is. Families undo their state in a return, so
/// one that nobody asked for could discard weeks of it.
const MAX_TIME_UNFINISHED: SignedDuration = SignedDuration::from_hours(24);

/// Why a failed run stays as it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NoFallback {
    /// No run has succeeded yet.
    #[error("this is a first installation")]
    FirstInstallation,
    /// The last good revision does not describe what was there before the run.
    #[error("an adoption, a takeover of an export, a restore or an uninstall is not undone")]
    Irreversible,
    /// The run only waited.
    #[error("this run changed no object")]
    Unchanged,
    /// A rollback would refuse the last good revision.
    #[error("revision {0} is of a version that is too old for a rollback")]
    TooOld(u32),
    /// The runs since the last good revision began long ago.
    #[error("the installation left revision {0} more than a day ago")]
    LeftLongAgo(u32),
}

/// The number of the revision to return to if a run with these changes fails. `installed` is the record before the run.
///
/// # Errors
/// Why the run must not return.
pub fn fallback(
    installed: Option<&Record>,
    changes: Counts,
    is_irreversible: bool,
    now: Timestamp,
) -> Result<u32, NoFallback> {
    let record = installed.ok_or(NoFallback::FirstInstallation)?;
    let good = record.last_good().ok_or(NoFallback::FirstInstallation)?;
    let later: Vec<&Revision> = record.after(good.revision).collect();
    if is_irreversible || later.iter().any(|revision| revision.irreversible) {
        Err(NoFallback::Irreversible)
    } else if record.run.state == Progress::Installed && changes.create + changes.configure + changes.recreate == 0 {
        Err(NoFallback::Unchanged)
    } else if record.is_too_old_for_rollback(good) {
        Err(NoFallback::TooOld(good.revision))
    } else if later.first().is_some_and(|first| now.duration_since(first.run.started) > MAX_TIME_UNFINISHED) {
        Err(NoFallback::LeftLongAgo(good.revision))
    } else {
        Ok(good.revision)
    }
}

/// Why a return to `revision` keeps an object that the revision does not have, if it does.
pub fn kept_by_return(entry: &InventoryEntry, revision: u32) -> Option<&'static str> {
    let may_hold_data = matches!(
        (entry.id.group.as_str(), entry.id.kind.as_str()),
        ("", "Namespace" | "PersistentVolumeClaim" | "PersistentVolume" | "Secret")
            | ("apiextensions.k8s.io", "CustomResourceDefinition")
    );
    if may_hold_data {
        return Some(MAY_HOLD_DATA);
    }
    // The revision of a run with `--only` may lack whole components.
    entry.added.is_none_or(|added| added <= revision).then_some("a return deletes only what later runs have created")
}

/// The reason for keeping an object that stores data, or whose deletion needs consent.
pub const MAY_HOLD_DATA: &str =
    "it may hold data; the next run that does not want it deletes it, and may need --confirm-prune for that";

/// The revision that created this object, if the installation has since gone back to an earlier one.
pub fn undone_creator(record: &Record, id: &ObjectId) -> Option<u32> {
    let added = record.inventory.iter().find(|entry| entry.id.to_ref() == id.to_ref())?.added?;
    let goes_back = |later: &Revision| matches!(later.origin, Origin::Rollback(target) if target < added);
    record.after(added).any(goes_back).then_some(added)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use bko_base::VERSION;
    use bko_base::object::Runlevel;

    use super::*;
    use crate::plan::Progress::{Applying, Failed, Installed};
    use crate::plan::{FORMAT, Run, Settings};

    const START: Timestamp = Timestamp::UNIX_EPOCH;
    const CHANGE: Counts = Counts { create: 0, configure: 1, recreate: 0, delete: 0, unchanged: 9 };

    fn record(states: &[Progress]) -> Record {
        let revision = |(revision, state): (u32, &Progress)| {
            let (version, settings) = (VERSION.to_owned(), Settings::default());
            let run = Run { state: *state, message: None, version, settings, started: START, finished: None };
            let objects = vec!["part".to_owned()];
            Revision { revision, origin: Origin::Init, run, counts: CHANGE, objects, irreversible: false }
        };
        let history: Vec<Revision> = (1..).zip(states).map(revision).collect();
        let run = history.last().unwrap().run.clone();
        Record { format: FORMAT, run, inventory: Vec::new(), history, certificate_ends: BTreeMap::new() }
    }

    #[test]
    fn a_failed_run_returns_past_failed_and_killed_runs() {
        let of = |states: &[Progress], changes| fallback(Some(&record(states)), changes, false, START);
        assert_eq!(of(&[Installed, Installed], CHANGE), Ok(2));
        assert_eq!(of(&[Installed, Failed, Applying], CHANGE), Ok(1));
        assert_eq!(of(&[Installed, Applying], Counts::default()), Ok(1), "the killed run has made the changes");
        assert_eq!(of(&[Installed], Counts::default()), Err(NoFallback::Unchanged));
        assert_eq!(of(&[Failed, Applying], CHANGE), Err(NoFallback::FirstInstallation));
        assert_eq!(fallback(None, CHANGE, false, START), Err(NoFallback::FirstInstallation));
    }

    #[test]
    fn a_failed_run_stays_where_a_return_would_do_harm() {
        let days_later = START + SignedDuration::from_hours(25);
        assert_eq!(fallback(Some(&record(&[Installed])), CHANGE, false, days_later), Ok(1));
        assert_eq!(fallback(Some(&record(&[Installed])), CHANGE, true, START), Err(NoFallback::Irreversible));

        let mut unfinished = record(&[Installed, Applying]);
        assert_eq!(fallback(Some(&unfinished), CHANGE, false, days_later), Err(NoFallback::LeftLongAgo(1)));
        unfinished.history[0].run.version = "0.1.0".into();
        assert_eq!(fallback(Some(&unfinished), CHANGE, false, START), Err(NoFallback::TooOld(1)));
        unfinished.history[1].irreversible = true;
        assert_eq!(fallback(Some(&unfinished), CHANGE, false, START), Err(NoFallback::Irreversible));
    }

    #[test]
    fn a_return_deletes_only_new_objects_without_data() {
        let is_deleted = |kind: &str, added: Option<u32>| {
            let (id, component) = (ObjectId::core(kind, Some("a"), "b"), "c".to_owned());
            let entry =
                InventoryEntry { id, uid: None, component, runlevel: Runlevel::Rc1, digest: String::new(), added };
            kept_by_return(&entry, 2).is_none()
        };
        assert!(is_deleted("Service", Some(3)));
        assert!(!is_deleted("Service", Some(2)) && !is_deleted("Service", None));
        for kind in ["Namespace", "PersistentVolumeClaim", "PersistentVolume", "Secret"] {
            assert!(!is_deleted(kind, Some(3)), "{kind}");
        }
    }
}
