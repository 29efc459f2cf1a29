//! What the processes of an app run, and what they would run after a change. Pure.
//!
//! The planner acts on these answers, and [`crate::prediction`] puts the same ones into words.
//!
//! A process that writes to a volume keeps its own image through a rollback, because a newer server may have converted
//! its files. Its settings stay with the image, since they may differ by version, as the path of the data does. An
//! image of the process's own `build` is the team's code, and returns as the app's does.

use std::collections::BTreeMap;

use crate::api::{AppStatus, Image, Process, Release, ReleasePhase, ReleaseSpec};

/// The releases of an app, and the images that its Deployments have.
pub struct History<'a> {
    /// By number.
    releases: Vec<&'a Release>,
    live: Option<u32>,
    target: Option<u32>,
    /// The release that the App's settings have returned to.
    returned: Option<u32>,
    /// By process type.
    deployed: BTreeMap<String, String>,
}

/// The volumes that would pass from the image of `newer` to that of `older`, if these are two images.
pub(crate) fn shared_volumes<'a>(newer: &'a Process, older: &Process) -> Vec<&'a str> {
    let is_shared = |name: &&str| older.volumes.iter().any(|other| other.name == *name);
    let written = newer.volumes.iter().filter(|mount| !mount.read_only).map(|mount| mount.name.as_str());
    let mut names =
        Vec::from_iter(written.filter(|_| newer.image.is_some() && older.image.is_some()).filter(is_shared));
    names.sort_unstable();
    names.dedup();
    names
}

/// Whether going from `newer` to `older` would hand a process's volume to another image.
pub(crate) fn must_stay(newer: &ReleaseSpec, older: &ReleaseSpec, name: &str) -> bool {
    let (Some(new), Some(old)) = (newer.processes.get(name), older.processes.get(name)) else { return false };
    !shared_volumes(new, old).is_empty() && newer.image_of(name).reference != older.image_of(name).reference
}

/// The release that a process of `target` is made of. It is a later one, if that has started a newer image and failed.
/// `deployed` is the image of its Deployment, if it has one.
pub(crate) fn release_of<'a>(
    releases: &[&'a Release],
    target: &'a Release,
    name: &str,
    deployed: Option<&str>,
) -> &'a Release {
    let is_later = |release: &&Release| release.spec.number > target.spec.number;
    let mut later = releases.iter().copied().filter(is_later).filter(|it| must_stay(&it.spec, &target.spec, name));
    let started = match deployed {
        // The oldest, because one that is still being prepared may have the same image.
        Some(running) => later.find(|release| release.spec.image_of(name).reference == running),
        None => later.rfind(|release| matches!(release.phase(), ReleasePhase::RollingOut | ReleasePhase::RolledBack)),
    };
    started.unwrap_or(target)
}

/// What `written` is pinned to: in `returned`, which is what runs of the release that the App's settings have returned
/// to, else in the last release with this process, or the last such one that was live. A new process shares the digest
/// of another that names the same image, so that a worker runs the version of its server.
pub(crate) fn pinned<'a>(
    releases: &[&'a Release],
    returned: Option<&'a ReleaseSpec>,
    process: &str,
    written: &str,
) -> Option<&'a Image> {
    let pin_in = |spec: &'a ReleaseSpec, name: &str| -> Option<&'a Image> {
        (spec.processes.get(name)?.image.as_deref() == Some(written)).then(|| spec.image_of(name))
    };
    let with_process = || releases.iter().copied().rev().filter(|it| it.spec.processes.contains_key(process));
    let last = with_process().next().into_iter().chain(with_process().find(|release| was_live(release)));
    let mut candidates = returned.into_iter().chain(last.map(|release| &release.spec));
    candidates.find_map(|spec| pin_in(spec, process)).or_else(|| {
        let base = returned.or(releases.last().copied().map(|latest| &latest.spec))?;
        base.processes.keys().find_map(|name| pin_in(base, name))
    })
}

fn was_live(release: &Release) -> bool {
    release.status.as_ref().is_some_and(|status| status.live_at.is_some())
}

impl<'a> History<'a> {
    /// As the status tells it. Only the controller may read the Deployments.
    pub fn of(status: &AppStatus, releases: impl IntoIterator<Item = &'a Release>) -> Self {
        let mut history = Self::new(status, releases, BTreeMap::new());
        for (name, process) in &status.processes {
            let Some(release) = history.release(process.kept_release.or(status.target_release)) else { continue };
            if release.spec.processes.get(name).is_some_and(|it| !it.once && it.schedule.is_none()) {
                history.deployed.insert(name.clone(), release.spec.image_of(name).reference.clone());
            }
        }
        history
    }

    pub(crate) fn new(
        status: &AppStatus,
        releases: impl IntoIterator<Item = &'a Release>,
        deployed: BTreeMap<String, String>,
    ) -> Self {
        let mut releases = Vec::from_iter(releases);
        releases.sort_by_key(|release| release.spec.number);
        Self {
            releases,
            live: status.live_release,
            target: status.target_release,
            returned: status.returned_to,
            deployed,
        }
    }

    pub(crate) fn releases(&self) -> &[&'a Release] {
        &self.releases
    }

    fn release(&self, number: Option<u32>) -> Option<&'a Release> {
        self.releases.iter().copied().find(|release| Some(release.spec.number) == number)
    }

    pub(crate) fn live(&self) -> Option<&'a Release> {
        self.release(self.live)
    }

    /// The release whose version of a process has run last.
    pub(crate) fn last_started(&self, name: &str) -> Option<&'a Release> {
        let has_started = |release: &Release| {
            Some(release.spec.number) == self.target
                || (release.phase() == ReleasePhase::RolledBack && self.target.is_none())
                || was_live(release)
        };
        let mut all = self.releases.iter().copied();
        let last = all.rfind(|release| release.spec.processes.contains_key(name) && has_started(release))?;
        Some(release_of(&self.releases, last, name, self.deployed.get(name).map(String::as_str)))
    }

    /// The processes that would keep their image in a rollback to `old`, each with the release of that image.
    pub(crate) fn staying(&self, old: &ReleaseSpec) -> Vec<(String, &'a Release)> {
        let stays = |name: &String| {
            let present = self.last_started(name).filter(|present| must_stay(&present.spec, old, name))?;
            Some((name.clone(), present))
        };
        old.processes.keys().filter_map(stays).collect()
    }

    /// The content of a release, with the newer images that have stayed in its processes after a failed one.
    pub fn running(&self, release: &Release) -> ReleaseSpec {
        let is_latest = self.releases.last().is_some_and(|last| last.spec.number == release.spec.number);
        if is_latest { release.spec.clone() } else { self.rollback(&release.spec, false) }
    }

    /// What runs of the release that the App's settings have returned to.
    pub(crate) fn returned(&self) -> Option<ReleaseSpec> {
        self.release(self.returned).map(|release| self.running(release))
    }

    /// The content of a rollback to `old`. Without `images`, a process that writes to a volume stays as it runs now.
    pub fn rollback(&self, old: &ReleaseSpec, images: bool) -> ReleaseSpec {
        let mut spec = old.clone();
        if images {
            return spec;
        }
        for (name, Release { spec: present, .. }) in self.staying(old) {
            let (Some(returning), Some(process), Some(resolved)) =
                (old.processes.get(&name), present.processes.get(&name), present.resolved.get(&name))
            else {
                continue;
            };
            // These concern the other processes, which do return.
            let Process { after, host_names, sites, paths, public_ports, .. } = returning.clone();
            let kept = Process { after, host_names, sites, paths, public_ports, ..process.clone() };
            spec.processes.insert(name.clone(), kept);
            spec.resolved.insert(name, resolved.clone());
        }
        if old.is_imageless() {
            spec.repeat_main_process();
        }
        spec
    }
}
