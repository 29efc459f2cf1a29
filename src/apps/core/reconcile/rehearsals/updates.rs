//! Decides whether a new release is rehearsed as an update of images.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::is_of_update;
use crate::api::{Release, ReleaseSpec};
use crate::image_copy::digest;
use crate::reconcile::context::Pass;
use crate::render::rehearsal::mounted_volumes;
use crate::update_point::{self, UpdatePoint};
use crate::validate::order::is_stack;

/// Whether the release that is being created is rehearsed as an update. `has_other_rehearsal` says that its migration
/// would be rehearsed anyway.
///
/// An app without data is not rehearsed, because a failed rollout returns to the old images and loses nothing.
pub(super) fn is_rehearsed(
    pass: &Pass<'_>,
    spec: &ReleaseSpec,
    metadata: &ObjectMeta,
    has_other_rehearsal: bool,
) -> bool {
    let config = pass.config;
    let is_possible = !config.backup.url.is_empty() && config.network_policy && !config.drill && pass.preview.is_none();
    let has_volumes = !mounted_volumes(spec).is_empty();
    let has_database = spec.bindings.iter().any(|one| one.addon_kind().is_some_and(|kind| kind.is_database()));
    // The rehearsal of a migration also tries the live release, and leaves out nothing of such an app.
    let is_covered = has_other_rehearsal && !has_volumes && !is_stack(&spec.processes);
    let is_way_back = spec.rollback_to.is_some() || pass.status.restored.is_some();
    if !is_possible || !(has_volumes || has_database) || is_covered || is_way_back {
        return false;
    }
    if update_point::is_update(metadata) {
        return update_point::is_backed_up(metadata)
            && UpdatePoint::of(pass.app).is_none_or(|point| !point.skips_rehearsal);
    }
    brings_stopped_image(pass, spec)
}

/// Whether a process gets the image of an update that has not got past its rehearsal. The App still pins that image, so
/// a config var or a deploy would release it otherwise.
fn brings_stopped_image(pass: &Pass<'_>, spec: &ReleaseSpec) -> bool {
    let Some(live) = pass.release(pass.status.live_release) else { return false };
    let shares_image = |other: &Release, name: &str| {
        digest(&other.spec.image_of(name).reference) == digest(&spec.image_of(name).reference)
    };
    spec.processes.keys().filter(|name| !shares_image(live, name)).any(|name| {
        let last = pass.releases.iter().copied().rfind(|old| shares_image(old, name));
        // A release gets its restore points after its rehearsal.
        last.is_some_and(|old| is_of_update(old) && old.restore_points().is_empty())
    })
}
