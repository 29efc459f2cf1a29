//! No app is more open than the `shpyrd.yaml` in its source says, or than the installation's default until somebody
//! chooses.
//!
//! The file's `exposure` is obeyed as it is. Its `access` is an admin's to set, so a release waits for that.

use std::borrow::Cow;

use super::context::{Pass, Step};
use crate::api::{Access, App, Exposure, Image};
use crate::validate::Problem;

/// Whether `web` has no route, by its App, by the parent of a preview, or by the source of a release that runs or
/// is about to.
pub(super) fn is_internal(pass: &Pass<'_>) -> bool {
    let coming = pass.coming_release();
    let releases = [pass.release(pass.status.live_release), pass.release(pass.status.target_release), coming];
    pass.app.spec.exposure == Some(Exposure::Internal)
        || pass.preview.as_ref().is_some_and(|terms| terms.is_internal)
        || releases.into_iter().flatten().any(|release| release.spec.app_image().is_internal())
}

/// Writes the `exposure: internal` of a source into the App. Otherwise the next release without that line would open
/// the app, be it a commit, an image, a promotion or a rollback.
pub(super) fn keep_internal(pass: &Pass<'_>) -> Step {
    let coming = pass.coming_release();
    let [is_live_internal, is_coming_internal] = [pass.release(pass.status.live_release), coming]
        .map(|release| release.is_some_and(|release| release.spec.app_image().is_internal()));
    let closes = match pass.app.spec.exposure {
        None => is_live_internal || is_coming_internal,
        // Beside a live release that is internal, this is an admin's decision to open the app with a later one.
        Some(Exposure::External) => is_coming_internal && !is_live_internal,
        Some(Exposure::Internal) => false,
    };
    if !closes {
        return Ok(());
    }
    Err(pass.change_app(|app| app.spec.exposure = Some(Exposure::Internal)))
}

/// The App with that exposure.
pub(super) fn as_exposed<'a>(pass: &Pass<'a>) -> Cow<'a, App> {
    let mut app = Cow::Borrowed(pass.app);
    if is_internal(pass) {
        app.to_mut().spec.exposure = Some(Exposure::Internal);
    }
    app
}

/// Holds back the image of a build while the app is more open than its source says.
pub(super) fn check_build(pass: &Pass<'_>, number: u32, image: &Image) -> Result<(), Problem> {
    let Some(excess) = excess(pass, image) else { return Ok(()) };
    let message = format!(
        "build {number} is not released, because its {excess}, and the deploy then continues automatically. To \
             leave the app as it is, change that file and deploy again"
    );
    Err(Problem::new("AccessTooOpen", message))
}

/// The same for a rollback. If the live release says as much, an admin has opened the app in spite of that.
pub(super) fn check_rollback(pass: &Pass<'_>, number: u32, image: &Image) -> Result<(), String> {
    let live = pass.release(pass.status.live_release).map(|live| live.spec.app_image().least_access());
    let is_stricter = live.unwrap_or_default().is_more_open_than(image.least_access());
    let Some(excess) = excess(pass, image).filter(|_| is_stricter) else { return Ok(()) };
    Err(format!("v{number} is not allowed to run, because its {excess}, and you can then roll back"))
}

fn excess(pass: &Pass<'_>, image: &Image) -> Option<String> {
    let (present, least) = (pass.app.spec.access.unwrap_or_default(), image.least_access());
    let file = &image.declared.as_ref().filter(|_| present.is_more_open_than(least))?.file;
    let (present, least, app) = (present.as_str(), least.as_str(), pass.name);
    Some(format!(
        "{file} sets \"access: {least}\" but the app is {present}: an admin can restrict it with `bko-install \
             app access {least} -a {app}` or in the App's spec.access"
    ))
}

/// `app create` gives an App the installation's default. One that was made otherwise must not go live as public.
pub(super) fn check_first(pass: &Pass<'_>) -> Result<(), Problem> {
    let (spec, default) = (&pass.app.spec, pass.config.default_access);
    let has_image = spec.image.is_some() || spec.processes.values().any(|process| process.has_own_image());
    let is_first = pass.status.latest_release.is_none() && (spec.source.is_some() || has_image);
    if !is_first || spec.access.is_some() || default == Access::Public {
        return Ok(());
    }
    let (default, app) = (default.as_str(), pass.name);
    let message = format!(
        "new apps in this installation are {default}, and this App does not set its access: an admin must set \
             it with `bko-install app access {default} -a {app}` or in the App's spec.access, and the deploy then \
             continues automatically"
    );
    Err(Problem::new("AccessNotChosen", message))
}
