//! Keeps the App's settings equal to what runs: after a change that did not go live, and after a rollback.
//!
//! The settings and their [`Baseline`] are written in one compare-and-swap of the App. So a newer request is never
//! overwritten, a pass can be cut anywhere, and the rewritten App asks for no build and no release.

use kube_core::ResourceExt as _;

use super::context::{Pass, State, Step, Stop};
use super::environment::Variables;
use super::{Write, bindings, derived_settings, desired, images, kept_images, process_images, source_file};
use crate::api::{App, AppPhase, Basis, Process, ReadySubject, Reason, Release, ReleaseSpec, annotation};
use crate::attempt::{self, Attempt, Baseline, ReleaseSettings, Retry};
use crate::validate;

/// The reasons of a change that only waits for a person, and then goes on by itself.
const WAITS: [&str; 5] = ["MissingConfig", "RootImage", "AccessTooOpen", "AccessNotChosen", "AccessForbidden"];

fn baseline(pass: &Pass<'_>) -> Option<Baseline> {
    Baseline::of(pass.app).filter(|found| pass.releases.last().is_some_and(|last| last.spec.number == found.after))
}

/// What the next release starts from, if the App's settings were rewritten since the latest one.
pub(super) fn base(pass: &Pass<'_>) -> Option<ReleaseSpec> {
    let Baseline { to, basis, .. } = baseline(pass)?;
    Some(ReleaseSpec { basis, ..running(pass, pass.release(Some(to))?) })
}

/// The content of a release, with the newer images that have stayed in its processes after a failed one.
pub(super) fn running(pass: &Pass<'_>, release: &Release) -> ReleaseSpec {
    kept_images::history_of(pass, &release.spec).running(release)
}

/// The settings that a new release records. `is_of_app` is false if it only repeats an earlier release.
pub(super) fn to_record(pass: &Pass<'_>, spec: &ReleaseSpec, is_of_app: bool) -> Option<ReleaseSettings> {
    if !attempt::is_managed_here(pass.app) || spec.reason == Reason::Rollback || pass.status.restored.is_some() {
        return None;
    }
    // `spec` still has the number of the release that it was made from.
    let inherited = || ReleaseSettings::recorded(pass.release(Some(spec.number))?);
    if is_of_app && !lags_behind_rollback(pass, spec) { Some(ReleaseSettings::of(pass.app)) } else { inherited() }
}

/// Whether `spec` has the content of a rollback, and the App still has the settings from before it.
pub(super) fn lags_behind_rollback(pass: &Pass<'_>, spec: &ReleaseSpec) -> bool {
    let has_record = || pass.releases.last().is_some_and(|last| ReleaseSettings::recorded(last).is_some());
    spec.basis.image == images::rolled_back(pass) && pass.returned.is_none() && !has_record()
}

/// The release whose settings the App may get: the one that is under way, or else the live one.
fn destination<'a>(pass: &Pass<'a>) -> Option<&'a Release> {
    let live = pass.release(pass.status.live_release)?;
    let is_building = source_file::last_build(pass).is_some_and(|build| !build.phase().has_ended());
    // A preview is its parent's to write, and a restored App on hold may have left the data of the live release.
    let is_ours = pass.preview.is_none() && pass.annotation(annotation::HELD_RELEASE).is_empty();
    if is_building || !is_ours || !attempt::is_managed_here(pass.app) {
        return None;
    }
    let coming = pass.coming_release().filter(|_| failure(pass).is_none());
    // With `rollout.onFailure: hold`, the failed release is what runs.
    coming.or(Some(live).filter(|_| pass.status.target_release == pass.status.live_release))
}

/// Why the latest release has ended without going live, if it has.
fn failure(pass: &Pass<'_>) -> Option<State> {
    let failure = pass.status.failure.as_ref().filter(|failure| Some(failure.release) == pass.status.latest_release)?;
    let subject = ReadySubject { release: Some(failure.release), ..ReadySubject::default() };
    Some(
        State::new(AppPhase::Failed, &failure.reason, format!("v{}: {}", failure.release, failure.message))
            .about(subject),
    )
}

/// For an App that asks for nothing new. Ends the pass if its settings return, or follow a rollback.
pub(super) fn settle(pass: &Pass<'_>) -> Step {
    let Some((to, base)) = destination(pass).zip(pass.base()) else { return Ok(()) };
    let change = match failure(pass) {
        // The Release tells first whether it has rolled, which decides about kept images.
        Some(_) if base.number == to.spec.number || pass.coming_release().is_some() => None,
        Some(state) => undone(pass, to, &state),
        None if lags_behind_rollback(pass, base) && base.number == to.spec.number => rewritten(pass, to, false),
        None => None,
    };
    change.map_or(Ok(()), |app| Err(Stop::Change(vec![Write::update(&app)])))
}

/// For a change that makes no release, as `state` says. Ends the pass if the App's settings return.
pub(super) fn refuse(pass: &Pass<'_>, state: &State) -> Step {
    let is_final = state.phase == AppPhase::Failed && !WAITS.contains(&state.reason.as_str());
    let change = destination(pass).filter(|_| is_final).and_then(|to| undone(pass, to, state));
    change.map_or(Ok(()), |app| Err(Stop::Change(vec![Write::update(&app)])))
}

/// The App without its change, and with the record of it. None if there is nothing to undo, as after a config var or a
/// restart, or if the earlier settings are unknown.
fn undone(pass: &Pass<'_>, to: &Release, state: &State) -> Option<App> {
    let (base, content) = (pass.base()?, running(pass, to));
    let mut app = rewritten(pass, to, true)?;
    let has_new_image = !images::is_answered(pass) || !base.has_images_of(&content) || process_images::is_update(pass);
    let has_new_settings = ReleaseSettings::of(&app) != ReleaseSettings::of(pass.app);
    if !has_new_image && !has_new_settings && attempt::runs_the_same(base, &content) {
        return None;
    }
    let annotated = |key: &str| Some(pass.annotation(key).to_owned()).filter(|text| !text.is_empty());
    let has_failed = state.subject.as_ref().is_some_and(|subject| subject.release == Some(base.number));
    let has_new_pins = process_images::basis(pass) != content.basis.pins;
    let attempt = Attempt {
        request: pass.annotation(annotation::REQUEST).to_owned(),
        actor: if has_failed { base.actor.clone() } else { annotated(annotation::ACTOR) },
        subject: annotated(annotation::SUBJECT),
        reason: state.reason.clone(),
        message: state.message.clone(),
        hint: state.hint.clone(),
        about: state.subject.as_deref().cloned(),
        latest_release: pass.status.latest_release,
        latest_build: pass.status.latest_build,
        retry: match base.reason {
            Reason::Rollback if has_failed => Retry::Rollback(base.number),
            _ if has_new_image => Retry::Deploy,
            _ => Retry::Settings,
        },
        pins: annotated(annotation::PINNED_IMAGES).filter(|_| has_new_pins),
        ..Attempt::default()
    };
    attempt.write(pass.app, &mut app)?;
    Some(app)
}

/// The App with the settings of a release and their baseline. None if they are unknown, or no longer valid.
fn rewritten(pass: &Pass<'_>, to: &Release, has_failed: bool) -> Option<App> {
    let (present, content) = (ReleaseSettings::of(pass.app), running(pass, to));
    let mut settings = settings_of(pass, to, &content, has_failed)?;
    settings.keep_connection(pass.app);
    // A change of `rollout` makes no release, so only what a file has brought with the failed change is undone.
    let is_from_file = has_failed && (present.following.is_some() || present.settings_of.is_some());
    let mut rollouts = [present.spec.rollout.clone(), settings.spec.rollout.clone()];
    if is_from_file && rollouts[1].backup != Some(false) {
        rollouts.reverse();
    }
    let mut app = rollouts.into_iter().find_map(|rollout| {
        let mut app = pass.app.clone();
        settings.spec.rollout = rollout;
        settings.write(&mut app, |name| content.processes.contains_key(name));
        validate::spec(&app.spec, pass.config).is_ok().then_some(app)
    })?;
    app.annotations_mut().remove(annotation::PINNED_IMAGES);

    let after = Pass { app: &app, ..Pass::new(pass.observed, pass.settings, pass.now) };
    // Only a deploy of the same branch ends the pause of a rollback.
    let is_paused = pass.base()?.basis.image == images::rolled_back(pass)
        || (images::is_rollback(&content.basis) && settings.branch() != present.branch());
    let image = if is_paused { images::rolled_back(&after) } else { images::returned(&after, &content) };
    let basis = Basis {
        // A config var that the release lacks is still to be released.
        config: content.basis.config.clone(),
        bindings: bindings::with_values_of(&after, &content.basis),
        rollback: content.basis.rollback.clone(),
        ..desired::basis(&after, &Variables::new(), image)
    };
    drop(after);
    Baseline { after: pass.releases.last()?.spec.number, to: content.number, basis }.write(&mut app);
    Some(app)
}

/// The settings that give `content`, which is what runs of the release `to`.
fn settings_of(pass: &Pass<'_>, to: &Release, content: &ReleaseSpec, has_failed: bool) -> Option<ReleaseSettings> {
    let (present, own) = (&pass.app.spec, ReleaseSettings::recorded(to));
    let is_own = own.is_some();
    let origin = if is_own { to } else { pass.release(to.spec.rollback_to).unwrap_or(to) };
    let recorded = own.or_else(|| ReleaseSettings::recorded(origin));
    let recorded = recorded.and_then(|settings| with_kept_images(pass, settings, &origin.spec, content));
    let mut settings = recorded.or_else(|| derived_settings::derive(pass, content))?;
    // A rollback leaves add-ons attached and volumes mounted in the settings, or the next deploy would lack their data.
    if !has_failed || bindings::with_values_of(pass, &content.basis) == content.basis.bindings {
        settings.spec.bindings.clone_from(&present.bindings);
    } else if !is_own {
        settings.spec.bindings.clone_from(&content.bindings);
    }
    for (name, released) in content.processes.iter().filter(|_| !is_own) {
        let mounted = present.processes.get(name).filter(|process| !has_failed && !process.volumes.is_empty());
        if let Some(mounted) = mounted {
            settings.spec.processes.entry(name.clone()).or_default().volumes.clone_from(&mounted.volumes);
        } else if let Some(process) = settings.spec.processes.get_mut(name).filter(|it| !it.volumes.is_empty()) {
            // The rollback may have put restored volumes in their place.
            process.volumes.clone_from(&released.volumes);
        }
    }
    Some(settings)
}

/// A process that has kept a newer image than `origin` has keeps its settings too. None if the App has lost them.
fn with_kept_images(
    pass: &Pass<'_>,
    mut settings: ReleaseSettings,
    origin: &ReleaseSpec,
    content: &ReleaseSpec,
) -> Option<ReleaseSettings> {
    for (name, process) in &mut settings.spec.processes {
        if process.image.is_none() || content.image_of(name).reference == origin.image_of(name).reference {
            continue;
        }
        let image = &content.processes.get(name)?.image;
        let kept = pass.app.spec.processes.get(name).filter(|present| present.image == *image)?;
        let Process { after, host_names, sites, paths, public_ports, .. } = process.clone();
        *process = Process { after, host_names, sites, paths, public_ports, ..kept.clone() };
    }
    Some(settings)
}

/// The App stays `Failed` after its settings have returned, until a later request has made a release.
/// `course` is the state of what runs.
pub(super) fn explain(pass: &Pass<'_>, course: State) -> State {
    let Some(attempt) = Attempt::of(pass.app) else { return course };
    let is_latest = attempt.latest_release == pass.status.latest_release;
    let is_shown = match course.phase {
        AppPhase::Running => is_latest || attempt.request == pass.annotation(annotation::REQUEST),
        // A failed release tells of itself, unless a refusal came after it.
        AppPhase::Failed => {
            let is_about_release = attempt.about.as_ref().is_some_and(|about| about.release.is_some());
            is_latest && !is_about_release && failure(pass).is_some_and(|failure| failure.reason == course.reason)
        }
        _ => false,
    };
    if !is_shown {
        return course;
    }
    let Attempt { reason, message, hint, about, .. } = attempt;
    State { hint, subject: about.map(Box::new), ..State::new(AppPhase::Failed, &reason, message) }
}
