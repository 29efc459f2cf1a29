//! The images of the processes that have their own `build`: what a new Build is asked for, and which image each runs.

use std::collections::BTreeMap;

use kube_core::ResourceExt as _;

use super::context::Pass;
use crate::api::{Build, BuildPhase, Image, Process, ProcessBuilds, annotation};
use crate::image_copy::digest;
use crate::validate::Problem;

/// Images by process type.
pub(super) type Built = BTreeMap<String, Image>;

/// Those that a build has made.
pub(super) fn of(build: &Build) -> Built {
    let mut all = Built::new();
    for built in build.status.iter().flat_map(|status| &status.images) {
        all.extend(built.processes.iter().map(|name| (name.clone(), built.image.clone())));
    }
    all
}

/// Asks a new Build for the images of the App's processes, and offers it those of earlier builds.
pub(super) fn complete(pass: &Pass<'_>, mut build: Build) -> Build {
    build.spec.processes = ProcessBuilds::of(&pass.app.spec);
    if build.spec.processes.images.is_empty() {
        return build;
    }
    // Whoever asks for a rebuild wants newer base images too, so nothing from before that request is offered.
    let rebuild = pass.annotation(annotation::REBUILD_AT);
    build.annotations_mut().insert(annotation::REBUILD_AT.into(), rebuild.into());
    let is_usable = |earlier: &&Build| {
        earlier.phase() == BuildPhase::Succeeded
            && earlier.annotations().get(annotation::REBUILD_AT).is_some_and(|asked| asked == rebuild)
    };
    let live = pass.release(pass.status.live_release).and_then(|live| live.spec.build);
    let usable = || pass.builds.iter().copied().filter(is_usable);
    // The live build comes last, and so wins: its images restart nothing.
    let offered = usable().next_back().into_iter().chain(usable().find(|earlier| Some(earlier.spec.number) == live));
    build.spec.reusable.extend(offered.flat_map(digests_by_inputs));
    build
}

/// What a later Build may reuse of this one.
pub(super) fn digests_by_inputs(build: &Build) -> BTreeMap<String, String> {
    let all = build.status.iter().flat_map(|status| &status.images);
    all.filter_map(|built| Some((built.inputs.clone(), digest(&built.image.reference)?.to_owned()))).collect()
}

/// The image of a process without a new build: the one that it has in the latest release, or else that of a process
/// there with an equal build.
pub(super) fn released(pass: &Pass<'_>, name: &str, process: &Process) -> Result<Image, Problem> {
    let found = pass.base().and_then(|spec| {
        let is_equal = |other: &str| spec.processes.get(other).is_some_and(|other| other.build == process.build);
        let own = spec.built_images().find(|(other, _)| *other == name);
        own.or_else(|| spec.built_images().find(|(other, _)| is_equal(other)))
    });
    found.map(|(_, image)| image.clone()).ok_or_else(|| {
        let message = format!("processes.{name}.build: this image has not been built; deploy the app's source");
        Problem::new("NotBuilt", message)
    })
}
