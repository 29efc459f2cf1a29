//! Finds the tag of a new release's image, which the release itself has only by digest.

use super::context::Pass;
use super::images;
use crate::api::{Release, ReleaseSpec};

/// The app's image as its deploy has written it, if that says more than its reference. A rollback or a change of
/// settings takes it from an earlier release.
pub(super) fn find(pass: &Pass<'_>, spec: &ReleaseSpec) -> Option<String> {
    if spec.build.is_some() || spec.has_only_process_images() {
        return None;
    }
    let reference = &spec.app_image().reference;
    let is_asked = pass.status.image.as_ref().is_some_and(|it| {
        it.image.reference == *reference && it.basis == spec.basis.image && it.basis == images::request(pass)
    });
    let has_image = |release: &&Release| release.spec.app_image().reference == *reference;
    let mut earlier = pass.release(spec.rollback_to).into_iter().chain(pass.releases.iter().rev().copied());
    let written = match pass.app.spec.image.as_deref().filter(|_| is_asked) {
        Some(written) => written.split('@').next()?.to_owned(),
        None => earlier.find(has_image)?.app_image_name(),
    };
    (reference.split('@').next() != Some(written.as_str())).then_some(written)
}
