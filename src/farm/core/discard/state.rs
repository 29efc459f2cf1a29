//! What a project says about its discards: the one under way, and the last one that finished. Pure.

use jiff::Timestamp;
use kube_core::ResourceExt;

use crate::api::{BuildProject, Discard};
use crate::last_use::last_use;

/// Annotation with the `since` of the last discard that emptied the cache. `restoreFromSnapshot` no longer applies.
pub const EMPTIED: &str = "buildkit-operator.socialgouv.github.io/emptied";

/// The discard that is under way.
pub fn pending(project: &BuildProject) -> Option<&Discard> {
    project.status.as_ref()?.discard.as_ref()
}

/// Whether new builds have to wait for a discard.
pub fn blocks_builds(project: &BuildProject) -> bool {
    pending(project).is_some_and(|discard| discard.committed || discard.is_reset())
}

/// The `since` of the last discard that emptied this project's cache.
pub fn emptied(project: &BuildProject) -> Option<Timestamp> {
    project.annotations().get(EMPTIED)?.parse().ok()
}

/// When the cache was emptied, if nothing has used the project since.
pub fn empty_since(project: &BuildProject) -> Option<Timestamp> {
    // Uses are stored in whole seconds, so one in the same second may have been later.
    emptied(project).filter(|emptied| last_use(project).is_none_or(|used| used.as_second() < emptied.as_second()))
}

/// The snapshot from which the project's volume is made, unless its cache was emptied since the project was created.
pub fn source(project: &BuildProject) -> Option<&String> {
    let is_emptied = emptied(project).is_some_and(|emptied| Some(emptied) >= created(project));
    project.spec.restore_from_snapshot.as_ref().filter(|_| !is_emptied)
}

pub(super) fn created(project: &BuildProject) -> Option<Timestamp> {
    project.metadata.creation_timestamp.as_ref().map(|time| time.0)
}
