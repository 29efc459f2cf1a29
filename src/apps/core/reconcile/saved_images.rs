//! Starts a restored stack from the backup's copies of the images that their registries no longer serve.
//!
//! A Release cannot change, so the copies come with a new one. While the registries serve all images, none is made.

use super::context::{Pass, State, Step};
use super::{images, new_release, status};
use crate::api::{Reason, ReleaseSpec};
use crate::image_copy::{self, Original};

/// The release with a saved copy in place of each unavailable image. `None` if no copy is needed or none exists.
pub(super) fn substituted(pass: &Pass<'_>, release: &ReleaseSpec) -> Step<Option<ReleaseSpec>> {
    let mut new = None;
    if !pass.config.external_registry.is_empty() {
        return Ok(new);
    }
    for Original { image, pull_secret } in image_copy::originals(release) {
        let Some(copy) = image_copy::reference(&pass.id, &image.reference) else { continue };
        // A registry that has shut down looks like one that is briefly unreachable, and the copy serves in both cases.
        let is_unavailable = images::inspect(pass, &image.reference, pull_secret)?.is_err();
        if is_unavailable && images::inspect(pass, &copy, None)?.is_ok() {
            image_copy::substitute(new.get_or_insert_with(|| release.clone()), &image.reference, &copy);
        }
    }
    Ok(new)
}

/// Creates the release that replaces the live one, if that needs copies. Returns `None` once the hold may end.
pub(super) fn release(pass: &mut Pass<'_>) -> Step<Option<State>> {
    let Some((live, latest)) = pass.release(pass.status.live_release).zip(pass.releases.last().copied()) else {
        return Ok(None);
    };
    let Some(spec) = substituted(pass, &live.spec)? else { return Ok(None) };
    let is_coming = latest.spec.number > live.spec.number && latest.phase().is_under_way();
    if !is_coming || substituted(pass, &latest.spec)?.is_some() {
        // With the basis of the latest release, the App asks for nothing that it did not ask for before.
        let basis = pass.base().unwrap_or(&latest.spec).basis.clone();
        let spec = ReleaseSpec { basis, reason: Reason::Deploy, rollback_to: None, ..spec };
        return Ok(Some(new_release::create(pass, spec)));
    }
    // The App's own image follows, or the next pass would release the lost one again.
    let own = &latest.spec.app_image().reference;
    if let Some(pinned) = &mut pass.status.image
        && image_copy::digest(&pinned.image.reference) == image_copy::digest(own)
    {
        pinned.image.reference.clone_from(own);
    }
    pass.status.rolling_since = None;
    status::set_target(&mut pass.status, None);
    Ok(None)
}
