//! The processes that keep their own image through a rollback or a failed rollout, as [`crate::history`] decides it.

use super::context::Pass;
use crate::api::{Release, ReleaseSpec};
use crate::history::{self, History, must_stay};

/// The image of a process's Deployment.
fn deployed(pass: &Pass<'_>, name: &str) -> Option<String> {
    pass.deployment(name)?.spec.as_ref()?.template.spec.as_ref()?.containers.first()?.image.clone()
}

/// The release that a process of `target` is made of. It is a later one, if that has started a newer image and failed.
pub(super) fn release_of<'a>(pass: &Pass<'a>, target: &'a Release, name: &str) -> &'a Release {
    history::release_of(&pass.releases, target, name, deployed(pass, name).as_deref())
}

/// The number of that release, if it is a later one than the target release.
pub(super) fn later_release(pass: &Pass<'_>, name: &str) -> Option<u32> {
    let target = pass.release(pass.status.target_release)?;
    let is_rolled_out = target.spec.processes.get(name).is_some_and(|process| !process.once);
    Some(release_of(pass, target, name).spec.number).filter(|number| is_rolled_out && *number != target.spec.number)
}

/// Adds to the hint of a failed rollout which processes have not returned.
pub(super) fn explain_failure(pass: &mut Pass<'_>) {
    let target = pass.release(pass.status.target_release).filter(|_| !super::updates::returns_by_itself(pass));
    let Some(target) = target else { return };
    let is_kept = |name: &&str| release_of(pass, target, name).spec.number != target.spec.number;
    let kept = Vec::from_iter(target.spec.processes.keys().map(String::as_str).filter(is_kept)).join(", ");
    let (latest, number) = (pass.status.latest_release, target.spec.number);
    let failure = pass.status.failure.as_mut().filter(|failure| Some(failure.release) == latest);
    let Some(failure) = failure.filter(|_| !kept.is_empty()) else { return };
    const START: &str = "the newer image stays in ";
    if failure.hint.as_ref().is_some_and(|hint| hint.starts_with(START)) {
        return;
    }
    let note = format!(
        "{START}{kept}, because it may have changed the files of a volume: to return to the older image anyway, run \
         `bko-install app rollback {number} --images`"
    );
    failure.hint = Some(Vec::from_iter([note].into_iter().chain(failure.hint.take())).join("; "));
}

/// The history, with the images that are deployed for the processes of `spec`.
pub(super) fn history_of<'a>(pass: &Pass<'a>, spec: &ReleaseSpec) -> History<'a> {
    let deployed = spec.processes.keys().filter_map(|name| Some((name.clone(), deployed(pass, name)?)));
    History::new(&pass.status, pass.releases.iter().copied(), deployed.collect())
}

/// The content of a rollback to `old`.
pub(super) fn content(pass: &Pass<'_>, old: &ReleaseSpec, images: bool) -> ReleaseSpec {
    history_of(pass, old).rollback(old, images)
}

/// The processes of a new rollback that do not get the image of the release that it returns to.
pub(super) fn names(pass: &Pass<'_>, spec: &ReleaseSpec) -> Vec<String> {
    let Some(old) = pass.release(spec.rollback_to) else { return Vec::new() };
    spec.processes.keys().filter(|name| must_stay(spec, &old.spec, name)).cloned().collect()
}
