//! Which forks, clones and snapshots go with a cache. Pure.

use jiff::Timestamp;

use crate::api::BuildProject;
use crate::key::ProjectKey;
use crate::lifecycle::{self, Want};
use crate::settings::Settings;
use crate::volume;

/// Whether `name` is the key of a fork or a clone of the project `key`.
pub fn is_copy_of(name: &str, key: &ProjectKey) -> bool {
    let of = |copy: ProjectKey| if copy.is_fork() { Some(copy.canonical()) } else { copy.clone_of() };
    name.ends_with(key.as_str()) && name.parse().ok().and_then(of).as_ref() == Some(key)
}

/// Whether a copy is discarded with its project's cache. A fork that began empty has nothing of that cache.
pub fn is_discarded(copy: &BuildProject) -> bool {
    !lifecycle::is_fork(copy) || copy.spec.restore_from_snapshot.is_some()
}

/// Whether this is a fork with a copy of its project's cache, although forks are to start empty.
pub fn is_seeded_unasked(project: &BuildProject, settings: &Settings) -> bool {
    let is_seeded = lifecycle::is_fork(project) && project.spec.restore_from_snapshot.is_some();
    is_seeded && !settings.snapshots.seed_forks && project.metadata.deletion_timestamp.is_none()
}

/// Whether a copy's use withdraws the expiry of its project. A clone is always wanted, so only its builds count.
pub fn is_in_use(copy: &BuildProject, settings: &Settings, now: Timestamp) -> bool {
    if lifecycle::is_fork(copy) {
        lifecycle::want(copy, settings, now) != Want::Zero
    } else {
        !volume::is_idle(copy, settings, now)
    }
}

/// Whether the project's discard waits for a copy that is being discarded. A clone would be deleted with the project.
/// A fork needs the project's snapshot only until it has its volume, so an untrusted build delays no trusted one.
pub fn is_awaited(copy: &BuildProject, has_volume: bool, settings: &Settings, now: Timestamp) -> bool {
    !lifecycle::is_fork(copy) || !(has_volume || volume::is_idle(copy, settings, now))
}

/// Whether this names a VolumeSnapshot that `cluster restore` made for the project.
pub fn is_restored_snapshot(name: &str, key: &ProjectKey) -> bool {
    name.strip_prefix(&format!("restored-snap-{key}-")).is_some_and(|rest| rest.matches('-').count() <= 1)
}
