//! Deletes a cache, or a project with its cache: the request in `status.discard`, and what it changes. Pure.
//!
//! A discard waits until no build runs and the daemon is at zero. The controller then commits it, deletes everything,
//! and clears the request or deletes the project. A reset refuses new builds from the moment it is requested. An
//! expiry refuses none before it is committed, because any use withdraws it.

pub mod copies;
pub(crate) mod state;

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;
use kube_core::ResourceExt;
use serde_json::{Value, json};

use crate::api::{BuildProject, BuildProjectStatus, Discard, DiscardReason, DiscardScope, Gate};
use crate::expiry::has_exemption;
use crate::key::ProjectKey;
use crate::last_use::last_use;
use crate::lifecycle::{self, Want};
use crate::settings::Settings;
use crate::status_ops::Outcome;
use crate::volume;
use state::created;
pub use state::{EMPTIED, blocks_builds, emptied, empty_since, pending, source};

/// One change to `status.discard`. The controller's changes name the discard that they were decided for.
#[derive(Clone, Debug, PartialEq)]
pub enum Change {
    /// Requests a reset, or joins the one that is under way. The outcome is always `Done`.
    Request(DiscardScope),
    /// Requests an expiry. The outcome is `StillWanted` if the project was used since it was judged or its daemon is
    /// wanted, and `Nothing` if it has a discard already.
    Expire {
        /// What is deleted.
        scope: DiscardScope,
        /// `Unused` or `OverLimit`.
        reason: DiscardReason,
        /// The [`last_use`] by which the project was judged.
        last_use: Option<Timestamp>,
    },
    /// Withdraws an expiry that is not committed.
    Withdraw(Discard),
    /// Notes what the discard is waiting for.
    Wait(Discard, String),
    /// Passes the point of no return, and closes the gate. The outcome is `StillWanted` if the project is in use.
    Commit(Discard),
    /// Ends a discard that keeps the project, because everything is gone.
    Finish(Discard),
}

/// What has become of a discard.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Progress {
    /// It is under way, and waits for this, for example `running builds`.
    Waiting(String),
    /// Everything is gone.
    Finished,
    /// The request is gone without having finished. An expiry was withdrawn, or a server or a CRD of an older version
    /// dropped the field.
    Dropped,
}

/// The reset that `prune` or `rm` requests, and the merge patch of the status that requests it. The API server refuses
/// the patch if the project has changed since it was read.
pub fn request_patch(project: &BuildProject, scope: DiscardScope, now: Timestamp) -> (Discard, Value) {
    let discard = reset(project, scope, now);
    let version = &project.metadata.resource_version;
    let patch = json!({"metadata": {"resourceVersion": version}, "status": {"discard": discard}});
    (discard, patch)
}

/// What has become of `asked`, which was requested of the project `before`. `current` is a copy that was read after
/// the request, or `None` if the project does not exist.
pub fn progress(before: &BuildProject, asked: &Discard, current: Option<&BuildProject>) -> Progress {
    let Some(project) = current.filter(|current| current.uid() == before.uid()) else { return Progress::Finished };
    match pending(project).filter(|discard| discard.since == asked.since) {
        Some(discard) if discard.waiting_for.is_empty() => Progress::Waiting("the controller".to_owned()),
        Some(discard) => Progress::Waiting(discard.waiting_for.clone()),
        None if project.metadata.deletion_timestamp.is_some() => Progress::Finished,
        None if asked.scope == DiscardScope::Cache && emptied(project) >= Some(asked.since.0) => Progress::Finished,
        None => Progress::Dropped,
    }
}

/// A project to create for a cache that has lost its own, so that a discard can be requested. It starts no daemon.
///
/// # Errors
/// None in practice: the specification consists of defaults.
pub fn placeholder(key: &ProjectKey) -> Result<BuildProject, serde_json::Error> {
    let spec = bko_base::json::from_value(&json!({"key": key.as_str(), "arch": "amd64"}))?;
    Ok(BuildProject::new(key.as_str(), spec))
}

/// Whether this is an expiry that has to be withdrawn, because the project was used after all.
pub fn is_outdated(project: &BuildProject, settings: &Settings, now: Timestamp) -> bool {
    pending(project).filter(|_| !blocks_builds(project)).is_some_and(|expiry| {
        // The time of a use is stored in whole seconds.
        let used = last_use(project).is_some_and(|used| used.as_second() >= expiry.since.0.as_second());
        used || lifecycle::want(project, settings, now) != Want::Zero || has_exemption(project, &settings.expiry)
    })
}

/// Withdraws an expiry that is not committed.
pub(crate) fn note_use(status: &mut BuildProjectStatus) {
    status.discard.take_if(|discard| !discard.committed && !discard.is_reset());
}

/// Applies one change to the project's status.
pub(crate) fn apply(project: &mut BuildProject, change: &Change, settings: &Settings, now: Timestamp) -> Outcome {
    let current = |judged: &Discard| pending(project).filter(|discard| discard.is(judged)).cloned();
    let next = match change {
        Change::Request(scope) => Some(reset(project, *scope, now)),
        Change::Expire { .. } if pending(project).is_some() => return Outcome::Nothing,
        Change::Expire { .. } if has_exemption(project, &settings.expiry) => return Outcome::StillWanted,
        Change::Expire { scope, reason, last_use: judged } => {
            if last_use(project) != *judged || lifecycle::want(project, settings, now) != Want::Zero {
                return Outcome::StillWanted;
            }
            Some(new(project, *scope, *reason, now))
        }
        Change::Withdraw(judged) if current(judged).is_some() && !blocks_builds(project) => None,
        Change::Wait(judged, what) if let Some(discard) = current(judged) => {
            Some(Discard { waiting_for: what.clone(), ..discard })
        }
        Change::Commit(judged) if let Some(discard) = current(judged) => {
            if is_outdated(project, settings, now) || !volume::is_idle(project, settings, now) {
                return Outcome::StillWanted;
            }
            Some(Discard { committed: true, ..discard })
        }
        Change::Finish(judged) if current(judged).is_some_and(|discard| discard.committed) => None,
        Change::Withdraw(_) | Change::Wait(..) | Change::Commit(_) | Change::Finish(_) => return Outcome::Nothing,
    };
    let status = project.status.get_or_insert_default();
    status.discard = next;
    match change {
        Change::Commit(_) => {
            // The rest of the idle time would start the daemon again, on a new volume that nobody has asked for.
            (status.stopped_after, status.wake_until) = (status.last_build_time.clone(), None);
            if !status.gate.closed {
                status.gate = Gate { closed: true, epoch: status.gate.epoch + 1 };
            }
        }
        Change::Finish(_) => {
            status.last_snapshot.clear();
            (status.cache, status.cache_bytes) = (None, None);
            // The next build exports, whatever the interval.
            status.last_cache_export_grant = None;
        }
        _ => {}
    }
    Outcome::Done
}

/// A second reset joins the first, since no build has begun in between. A reset replaces an expiry.
fn reset(project: &BuildProject, scope: DiscardScope, now: Timestamp) -> Discard {
    let fresh = new(project, scope, DiscardReason::Requested, now);
    match pending(project) {
        Some(first) if first.is_reset() => Discard { scope: first.scope.max(fresh.scope), ..first.clone() },
        Some(expiry) => Discard { committed: expiry.committed, ..fresh },
        None => fresh,
    }
}

fn new(project: &BuildProject, scope: DiscardScope, reason: DiscardReason, now: Timestamp) -> Discard {
    // `since` identifies a request, so it grows even if the requester's clock is behind.
    let earlier = emptied(project).max(pending(project).map(|discard| discard.since.0));
    let after = earlier.and_then(|earlier| earlier.checked_add(Duration::from_micros(1)).ok());
    let since = after.max(created(project)).map_or(now, |least| now.max(least));
    let since = MicroTime(Timestamp::from_microsecond(since.as_microsecond()).unwrap_or(since));
    // The farm makes forks and clones again when it needs them.
    let scope = if volume::is_copy(&project.spec.key) { DiscardScope::Project } else { scope };
    Discard { scope, reason, since, committed: false, waiting_for: String::new() }
}

#[cfg(test)]
mod tests;
