//! A new image may convert the data that it finds, so the app's data gets restore points before that image starts.
//! Every release of a deployer counts as one with a new image.

use std::collections::BTreeSet;

use bko_workload::fields::MetadataExt as _;

use super::context::Pass;
use super::safeguards;
use crate::api::{Process, Reason, Release, ReleaseSpec};
use crate::image_copy::digest;
use crate::validate::RELEASE;
use crate::validate::order::is_stack;

/// The volumes that a process writes to.
pub(super) fn written(process: &Process) -> impl Iterator<Item = &str> {
    process.volumes.iter().filter(|mount| !mount.read_only).map(|mount| mount.name.as_str())
}

/// The volumes to back up with the databases, if this release must wait for that before any of its processes starts.
pub(super) fn at_risk<'a>(pass: &Pass<'a>, release: &Release) -> Option<BTreeSet<&'a str>> {
    let new = &release.spec;
    if pass.config.backup.url.is_empty() || pass.config.drill || pass.preview.is_some() {
        return None;
    }
    let volumes = if safeguards::apply(pass, new, &release.metadata) {
        safeguards::volumes(pass, new).into_iter().map(|volume| volume.metadata.name()).collect()
    } else {
        of_new_images(pass, release)?
    };
    // A release command that is the first to run gets the points of the databases itself, just before it starts.
    let is_command_first = new.processes.contains_key(RELEASE) && !is_stack(&new.processes);
    // An update takes them earlier, while the app is stopped.
    let is_left_to_command = volumes.is_empty() && is_command_first && !release.is_update();
    (!is_left_to_command).then_some(volumes)
}

/// The volumes of the live release that stay, if a process with data gets a new image.
fn of_new_images<'a>(pass: &Pass<'a>, release: &Release) -> Option<BTreeSet<&'a str>> {
    // Without a target, the app comes from an archive and its data from the backups.
    let live = &pass.release(pass.status.live_release).filter(|_| pass.status.target_release.is_some())?.spec;
    let new = &release.spec;
    // A rollback is the way out of an outage.
    if new.reason == Reason::Rollback || (release.is_update() && !release.is_backed_up_update()) {
        return None;
    }
    let is_kept = |name: &&str| new.processes.values().flat_map(written).any(|other| other == *name);
    let volumes = BTreeSet::from_iter(live.processes.values().flat_map(written).filter(is_kept));
    let has_database = new.bindings.iter().any(|one| one.addon_kind().is_some_and(|kind| kind.is_database()));
    // An update also protects the volume of a database that the new image reaches over the network.
    let is_all_at_risk = has_database || (release.is_update() && !volumes.is_empty());
    let has_data = |process: &Process| is_all_at_risk || written(process).any(|name| volumes.contains(name));
    let is_due = new.processes.iter().any(|(name, process)| has_data(process) && is_new(live, new, name));
    is_due.then_some(volumes)
}

/// Whether a process gets another image. The same digest under another name, such as a mirror's, is the same image.
pub(super) fn is_new(live: &ReleaseSpec, new: &ReleaseSpec, name: &str) -> bool {
    digest(&live.image_of(name).reference) != digest(&new.image_of(name).reference)
}
