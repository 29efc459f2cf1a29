//! An App that comes from a backup. Nothing of it runs before its data is back and its image exists.
//!
//! What is built again is the source of the live release. The App's own may be one that has failed, or was rolled back.

use super::context::{POLL_INTERVAL, Pass, State, Step, Stop, ask};
use super::{
    Question, Unavailable, Write, bindings, images, new_release, process_builds, saved_images, status, volumes,
};
use crate::api::{
    AppPhase, Build, BuildPhase, BuildSpec, Image, ReadySubject, Reason, Release, ReleaseSpec, Restored, annotation,
    label,
};
use crate::bindings::{Addon, AddonKind};
use crate::data_kind::{BackupMethod, DataKind};
use crate::promotion::Promotion;
use crate::{image_copy, job, project, render, static_site};

/// Returns what the App waits for. Its workloads and its other requests wait with it.
pub(super) fn hold(pass: &mut Pass<'_>) -> Step<Option<State>> {
    let Some(restored) = pass.status.restored.clone() else { return Ok(None) };
    if let Some(state) = undecided(pass) {
        return Ok(Some(state));
    }
    // Of the releases without a build, only a promoted one has an image that the platform has made.
    let is_made = |live: &&Release| {
        let mut copied = image_copy::originals(&live.spec).into_iter();
        let has_copy = copied.any(|original| original.image.reference == live.spec.app_image().reference);
        let has_built = live.spec.built_images().next().is_some() || (!has_copy && !live.spec.is_imageless());
        live.spec.build.is_some() || (Promotion::last(pass.app).is_some() && has_built)
    };
    let built = pass.release(pass.status.live_release).filter(is_made);
    let is_released =
        restored.build.is_some() && pass.releases.last().is_some_and(|new| new.spec.build == restored.build);
    let waiting = match (built, &restored.request) {
        (Some(live), None) => look(pass, live)?,
        // Whoever deploys meanwhile gets what they ask for.
        (Some(live), Some(request)) if !is_released && *request == images::request(pass) => {
            Some(rebuild(pass, live, restored.build)?)
        }
        _ => None,
    };
    if let Some(state) = waiting.map_or_else(|| awaited(pass), |state| Ok(Some(state)))? {
        return Ok(Some(state));
    }
    if restored.request.is_none()
        && let Some(state) = saved_images::release(pass)?
    {
        return Ok(Some(state));
    }
    pass.status.restored = None;
    Err(Stop::Commit)
}

/// The app may have moved to other data after its archive was written, and only a person can know.
fn undecided(pass: &Pass<'_>) -> Option<State> {
    let data = Some(pass.annotation(annotation::UNKNOWN_DATA)).filter(|data| !data.is_empty())?;
    let message = format!(
        "the app is on hold, because the backup location contains data that the restored archive does not list: {data}"
    );
    let command = format!("bko-install cluster recover start {}", pass.name);
    let hint = format!("restore and attach any data that the app needs; then ask an administrator to run `{command}`");
    Some(State { hint: Some(hint), ..State::new(AppPhase::Failed, "UnknownData", message) })
}

/// Finds out whether the images are still there.
fn look(pass: &mut Pass<'_>, live: &Release) -> Step<Option<State>> {
    let nodes = &pass.observed.architectures;
    let fits = |Image { architectures, .. }: &Image| {
        nodes.is_empty() || architectures.is_empty() || nodes.iter().any(|node| architectures.contains(node))
    };
    let mut found = Ok(());
    for own in live.spec.own_images() {
        let secret = live.spec.pull_secret.as_ref().filter(|_| own.reference == live.spec.app_image().reference);
        let answer = images::inspect(pass, &own.reference, secret)?;
        found = found.and(answer).and_then(|image| {
            fits(&image).then_some(()).ok_or(Unavailable::Missing("the image is built for another architecture".into()))
        });
    }
    match found {
        Ok(()) => Ok(None),
        Err(Unavailable::Away(why) | Unavailable::RateLimited(why)) => {
            pass.again(images::RETRY);
            let message = format!("cannot check the image of v{}: {why}", live.spec.number);
            Ok(Some(State::new(AppPhase::Pending, "RegistryUnavailable", message)))
        }
        Err(Unavailable::Missing(_)) => {
            let build = find(pass, live.spec.build).map(|_| images::next_build(pass));
            pass.status.restored = Some(Restored { request: Some(images::request(pass)), build });
            pass.status.rolling_since = None;
            status::set_target(&mut pass.status, None);
            Err(Stop::Commit)
        }
    }
}

fn find<'a>(pass: &Pass<'a>, number: Option<u32>) -> Option<&'a Build> {
    pass.builds.iter().copied().find(|build| Some(build.spec.number) == number)
}

/// Builds the image, and then releases it with all else of the live release.
fn rebuild(pass: &mut Pass<'_>, live: &Release, number: Option<u32>) -> Step<State> {
    let version = live.spec.number;
    let gone = |why: &str| {
        let message = format!(
            "the image of v{version} no longer exists, and {why}: run `app redeploy --rebuild`, or `app deploy`"
        );
        State::new(AppPhase::Failed, "ImageGone", message)
    };
    let building = |number| {
        let detail = format!("rebuilding the image of v{version}");
        let state = State::new(AppPhase::Building, "Building", format!("build {number} is {detail}"));
        state.about(ReadySubject { build: Some(number), detail: Some(detail), ..ReadySubject::default() })
    };
    if let Some(Promotion { from, .. }) = Promotion::last(pass.app).filter(|_| live.spec.build.is_none()) {
        let message = format!(
            "the image of v{version} no longer exists, and was not built here: deploy an image, or run `app \
                 promote --from {from}`"
        );
        return Ok(State::new(AppPhase::Failed, "ImageGone", message));
    }
    let Some(build) = find(pass, number) else {
        let unused = number.filter(|number| Some(*number) > pass.status.latest_build);
        let Some((number, old)) = unused.zip(find(pass, live.spec.build)) else {
            return Ok(gone("neither does its build"));
        };
        create(pass, number, old);
        return Ok(building(number));
    };
    let (number, status) = (build.spec.number, build.status.clone().unwrap_or_default());
    match (build.phase(), status.image) {
        (phase, _) if !phase.has_ended() => Ok(building(number)),
        (BuildPhase::Succeeded, Some(image)) => {
            if let Some(state) = awaited(pass)? {
                return Ok(state);
            }
            let mut old = saved_images::substituted(pass, &live.spec)?.unwrap_or_else(|| live.spec.clone());
            // With the basis of the latest release, the App asks for nothing that it did not ask for before.
            let basis = pass.base().unwrap_or(&live.spec).basis.clone();
            old.take_rebuilt(image, &status.images);
            let (build, reason) = (Some(number), Reason::Deploy);
            Ok(new_release::create(pass, ReleaseSpec { build, basis, reason, rollback_to: None, ..old }))
        }
        _ => {
            let why = build.why_no_image();
            Ok(gone(&format!("build {number} could not rebuild it ({why})")))
        }
    }
}

fn create(pass: &mut Pass<'_>, number: u32, old: &Build) {
    let mut spec = BuildSpec { number, basis: job::RESTORED.into(), automatic: true, ..old.spec.clone() };
    // The images that the registry still has need no build.
    spec.reusable = process_builds::digests_by_inputs(old);
    let nodes = &pass.observed.architectures;
    // A build for nodes that this cluster lacks would never get its daemon.
    let open = images::open_architectures(pass.observed, pass.config);
    let possible = if spec.settings.arch.len() > 1 { &open } else { nodes };
    spec.settings.arch.retain(|arch| nodes.is_empty() || possible.contains(arch));
    if spec.settings.arch.is_empty() {
        spec.settings.arch = images::architectures(pass.observed, pass.config);
    }
    let mut metadata = render::labelled(pass.metadata(project::build(pass.name, number)), label::BUILD, number);
    // With this annotation, later builds may reuse its images.
    if let Some(asked) = old.metadata.annotations.as_ref().and_then(|all| all.get(annotation::REBUILD_AT)) {
        metadata.annotations.get_or_insert_default().insert(annotation::REBUILD_AT.into(), asked.clone());
    }
    // Only the build that is repeated counts. Later ones, and the App's present settings, may be of another kind.
    static_site::mark(&mut metadata, static_site::used_buildpacks([old]));
    pass.write(Write::create(&Build { metadata, spec, status: None }));
}

/// What has failed comes first, since a person must act on it.
fn awaited(pass: &mut Pass<'_>) -> Step<Option<State>> {
    let mut all = Vec::from_iter(awaited_addon(pass)?);
    for release in [pass.status.live_release, pass.status.target_release].into_iter().filter_map(|it| pass.release(it))
    {
        all.extend(volumes::awaited(pass, &release.spec.processes, "the restored app"));
    }
    Ok(all.into_iter().min_by_key(|state| state.phase != AppPhase::Failed))
}

/// An add-on that is bound and not ready, or another database that may still be filled.
fn awaited_addon(pass: &mut Pass<'_>) -> Step<Option<State>> {
    let Some(all) = &pass.observed.answers.addons else { return ask(Question::Addons) };
    let live = pass.release(pass.status.live_release).into_iter().flat_map(|live| &live.spec.bindings);
    let bindings = Vec::from_iter(pass.app.spec.bindings.iter().chain(live));
    let waits = |(kind, addon): &(AddonKind, &Addon)| {
        let name = addon.metadata.name.as_ref();
        let is_bound = bindings.iter().any(|one| one.addon_kind() == Some(*kind) && Some(&one.name) == name);
        match addon.status.phase.as_deref() {
            Some("Ready") => false,
            Some("Failed" | "Deleting") => is_bound,
            _ => is_bound || DataKind::from(*kind).row().backup_method == BackupMethod::Dump,
        }
    };
    let each = all.iter().flat_map(|(kind, addons)| addons.iter().map(|addon| (*kind, addon)));
    let first = each.filter(waits).min_by_key(|(_, addon)| addon.status.phase.as_deref() != Some("Failed"));
    let Some((kind, addon)) = first else { return Ok(None) };
    let (name, why) = (addon.metadata.name.as_deref().unwrap_or_default(), bindings::why_not_ready(addon));
    let message = format!("the restored app is waiting for {kind} {name}: {why}");
    let (state, seconds) = match addon.status.phase.as_deref() {
        Some("Failed") => (State::new(AppPhase::Failed, "AddonFailed", message), 2 * POLL_INTERVAL),
        _ => (State::new(AppPhase::Pending, "WaitingForAddon", message), POLL_INTERVAL),
    };
    pass.again(seconds);
    Ok(Some(state))
}
