//! Finds the commit of a new release.

use super::context::Pass;
use crate::api::{Commit, Reason, ReleaseSpec};

/// The commit with the release's revision. A build reads it from Git, `app deploy` and a promotion leave it on the App,
/// and a rollback or a change of settings takes it from an earlier release.
pub(super) fn find(pass: &Pass<'_>, spec: &ReleaseSpec) -> Option<Commit> {
    let revision = spec.revision.as_ref()?;
    let build = pass.builds.iter().find(|build| Some(build.spec.number) == spec.build);
    let built = build.and_then(|build| build.status.as_ref()?.commit.as_ref()).map(Commit::sanitized);
    let released = pass.releases.iter().rev().filter_map(|release| release.commit());
    built.into_iter().chain(Commit::read(&pass.app.metadata)).chain(released).find(|commit| commit.id == *revision)
}

/// The commit's subject, if the release deploys a new build or image. Other releases are named after what they change.
pub(super) fn subject(pass: &Pass<'_>, spec: &ReleaseSpec, commit: Option<&Commit>) -> Option<String> {
    let is_new_image = pass.base().is_none_or(|old| old.basis.image != spec.basis.image);
    let subject = commit.map(|commit| commit.subject.clone());
    subject.filter(|subject| spec.reason == Reason::Deploy && is_new_image && !subject.is_empty())
}
