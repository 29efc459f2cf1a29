//! Which release each process is made of.
//!
//! That is the target release, except while `status.prestart` names a stack's next one. Its release command needs
//! services such as a database, so those are then made of the next release already.

use std::collections::BTreeMap;

use super::context::Pass;
use crate::api::{Process, Release};
use crate::validate::{RELEASE, order};

/// The next release, while some of its processes run ahead of its release command.
pub(super) fn release<'a>(pass: &Pass<'a>) -> Option<&'a Release> {
    let number = Some(pass.status.prestart.as_ref()?.release);
    pass.release(number).filter(|_| number == pass.status.latest_release && number != pass.status.target_release)
}

/// Whether a process runs ahead of the release command just now.
pub(super) fn is_early(pass: &Pass<'_>, name: &str) -> bool {
    release(pass).is_some_and(|next| order::early(&next.spec.processes).contains(name))
}

/// The release that a process is made of.
pub(super) fn release_of<'a>(pass: &Pass<'a>, name: &str) -> Option<&'a Release> {
    if is_early(pass, name) { release(pass) } else { pass.release(pass.status.target_release) }
}

/// The processes that are to have a workload, each with its release.
pub(super) fn processes<'a>(pass: &Pass<'a>) -> BTreeMap<&'a String, (&'a Release, &'a Process)> {
    let mut all = BTreeMap::new();
    if let Some(target) = pass.release(pass.status.target_release) {
        let lasting = target.spec.processes.iter().filter(|(name, _)| *name != RELEASE);
        all.extend(lasting.map(|(name, process)| (name, (target, process))));
    }
    if let Some(next) = release(pass) {
        let early = order::early(&next.spec.processes);
        let ahead = next.spec.processes.iter().filter(|(name, _)| early.contains(name.as_str()));
        all.extend(ahead.map(|(name, process)| (name, (next, process))));
    }
    all
}
