//! A process that writes to a volume keeps its own image through a rollback, because a newer server may have converted
//! its files. Its settings stay with the image, since they may differ by version, as the path of the data does. An
//! image of the process's own `build` is the team's code, and returns as the app's does.

use k8s_openapi::api::apps::v1::Deployment;

use super::context::Pass;
use crate::api::{Process, Release, ReleasePhase, ReleaseSpec};

/// Whether going from `newer` to `older` would hand a process's volume to another image.
fn must_stay(newer: &ReleaseSpec, older: &ReleaseSpec, name: &str) -> bool {
    let (Some(new), Some(old)) = (newer.processes.get(name), older.processes.get(name)) else { return false };
    let mut written = new.volumes.iter().filter(|mount| !mount.read_only);
    new.image.is_some()
        && old.image.is_some()
        && written.any(|mount| old.volumes.iter().any(|other| other.name == mount.name))
        && newer.image_of(name).reference != older.image_of(name).reference
}

fn image(deployment: &Deployment) -> Option<&String> {
    deployment.spec.as_ref()?.template.spec.as_ref()?.containers.first()?.image.as_ref()
}

/// The release that a process of `target` is made of. It is a later one, if that has started a newer image and failed.
pub(super) fn release_of<'a>(pass: &Pass<'a>, target: &'a Release, name: &str) -> &'a Release {
    let is_later = |release: &&Release| release.spec.number > target.spec.number;
    let mut later = pass.releases.iter().copied().filter(is_later).filter(|it| must_stay(&it.spec, &target.spec, name));
    let started = match pass.deployment(name).as_deref().and_then(image) {
        // The oldest, because one that is still being prepared may have the same image.
        Some(running) => later.find(|release| release.spec.image_of(name).reference == *running),
        None => later.rfind(|release| matches!(release.phase(), ReleasePhase::RollingOut | ReleasePhase::RolledBack)),
    };
    started.unwrap_or(target)
}

/// Adds to the hint of a failed rollout which processes have not returned.
pub(super) fn explain_failure(pass: &mut Pass<'_>) {
    let Some(target) = pass.release(pass.status.target_release) else { return };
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

/// The content of a rollback to `old`, in which such processes stay as they run now.
pub(super) fn keep_in(pass: &Pass<'_>, old: &ReleaseSpec) -> ReleaseSpec {
    let mut spec = old.clone();
    for (name, returning) in &old.processes {
        let Some(present) = last_started(pass, name).filter(|present| must_stay(present, old, name)) else { continue };
        let (Some(process), Some(resolved)) = (present.processes.get(name), present.resolved.get(name)) else {
            continue;
        };
        // These concern the other processes, which do return.
        let Process { after, host_names, sites, paths, public_ports, .. } = returning.clone();
        let kept = Process { after, host_names, sites, paths, public_ports, ..process.clone() };
        spec.processes.insert(name.clone(), kept);
        spec.resolved.insert(name.clone(), resolved.clone());
    }
    if old.is_imageless() {
        spec.repeat_main_process();
    }
    spec
}

/// The release whose version of a process has run last.
fn last_started<'a>(pass: &Pass<'a>, name: &str) -> Option<&'a ReleaseSpec> {
    let has_started = |release: &Release| {
        Some(release.spec.number) == pass.status.target_release
            || (release.phase() == ReleasePhase::RolledBack && pass.status.target_release.is_none())
            || release.status.as_ref().is_some_and(|status| status.live_at.is_some())
    };
    let mut all = pass.releases.iter().copied();
    let last = all.rfind(|release| release.spec.processes.contains_key(name) && has_started(release))?;
    Some(&release_of(pass, last, name).spec)
}

/// The processes of a new rollback that do not get the image of the release that it returns to.
pub(super) fn names(pass: &Pass<'_>, spec: &ReleaseSpec) -> Vec<String> {
    let Some(old) = pass.release(spec.rollback_to) else { return Vec::new() };
    spec.processes.keys().filter(|name| must_stay(spec, &old.spec, name)).cloned().collect()
}
