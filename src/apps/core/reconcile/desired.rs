//! Whether the App asks for something that no release has, and the release for it.
//!
//! A release records a hash of each part of the App. A part whose hash is unchanged is taken over from the latest
//! release, or from the one that the App's settings have returned to (see `attempts`).

use std::collections::BTreeMap;

use bko_base::json;
use kube_core::ResourceExt as _;

use super::bindings::{self, Bound};
use super::config_vars::{self, Missing};
use super::context::{Pass, State, Step, hash};
use super::environment::{self, Environment, Variables};
use super::images::{self, Answer, Origin};
use super::new_release::{Made, create_if_filled};
use super::process_builds::Built;
use super::{
    attempts, default_env, health_checks, identity, openness, process_images, process_users, quota, schedules, sizes,
    source_file, volumes,
};
use crate::api::{AppPhase, Basis, Image, Process, Reason, ReleaseSpec, Rollout, RunAs, annotation};
use crate::quantity::seconds;
use crate::validate::{self, Past, Problem};
use crate::{attempt, mounts, promotion, root};

/// Between two looks at a namespace, which nothing watches, while an image waits for consent.
const CONSENT_SECONDS: u64 = 60;

/// Returns what keeps the App from being the latest release, if anything does.
pub(super) fn pursue(pass: &mut Pass<'_>) -> Step<Option<State>> {
    if let Some(state) = config_ahead(pass)? {
        return Ok(Some(state));
    }
    if is_ahead_coming(pass) {
        return Ok(None);
    }
    let config = environment::config_vars(pass);
    let wanted = Environment::wanted(pass, &config);
    let checked = validate::spec(&pass.app.spec, pass.config)
        .and_then(|()| schedules::check(pass, &pass.app.spec))
        .and_then(|()| wanted.check());
    if let Err(problem) = checked.and_then(|()| openness::check_first(pass)) {
        return with_config_alone(pass, problem).map(Some);
    }
    let latest = pass.base();
    let mut basis = basis(pass, &config, latest.map(|spec| spec.basis.image.clone()).unwrap_or_default());
    if let Some(missing) = config_vars::missing(pass, &wanted, config_vars::GOES_ON) {
        return without_config(pass, basis, missing).map(Some);
    }
    config_vars::generate(pass, &wanted)?;
    let origin = match process_images::answer(pass)? {
        Answer::Waiting(state) => return Ok(Some(state)),
        Answer::Released => None,
        Answer::Ready(image, origin) => {
            basis.image = image;
            Some(*origin)
        }
        Answer::Failed(image, state) => return without_image(pass, Basis { image, ..basis }, state).map(Some),
    };
    let released = latest.map(|old| old.basis.image.clone()).unwrap_or_default();
    if origin.is_some() || latest.is_some_and(|old| has_new_processes(pass, &basis, &old.basis)) {
        match process_images::look_up(pass)? {
            Ok(()) => {}
            Err(state) if state.phase == AppPhase::Pending => return Ok(Some(state)),
            // The request stays open, so that the deploy goes on once the image can be read.
            Err(state) => return without_image(pass, Basis { image: released, ..basis }, state).map(Some),
        }
    }
    let bound = match bindings::next(pass, latest.is_none_or(|old| old.basis.image != basis.image)) {
        Ok(bound) => bound,
        Err(state) if state.phase == AppPhase::Failed => return with_config_alone(pass, state).map(Some),
        Err(state) => return Ok(Some(state)),
    };
    basis.bindings.clone_from(&bound.basis);
    let spec = match composed(pass, basis.clone(), origin, &wanted, &bound).and_then(|new| fitting(pass, new)) {
        Ok(Some(spec)) => spec,
        Ok(None) => return attempts::settle(pass).map(|()| None),
        Err(problem) => return with_config_alone(pass, problem).map(Some),
    };
    let has_same_image = latest.is_some_and(|old| old.basis.image == basis.image);
    Ok(Some(match identity::decide(pass, spec)? {
        Ok(spec) => create_if_filled(pass, spec, Made::OfApp),
        // No request for an image would stay open, so a release without the new mount would count as the answer.
        Err(problem) if mounts::is_refusal(&problem) && has_same_image => with_config_alone(pass, problem)?,
        Err(problem) if problem.reason == process_users::REGISTRY_UNAVAILABLE => {
            pass.again(images::RETRY);
            State::new(AppPhase::Pending, problem.reason, problem.message)
        }
        Err(problem) => {
            // The request stays open, so that consent alone lets it go on.
            pass.again(CONSENT_SECONDS);
            without_image(pass, Basis { image: released, ..basis }, problem.into())?
        }
    }))
}

fn is_ahead_coming(pass: &Pass<'_>) -> bool {
    let coming = pass.coming_release().filter(|_| !pass.is_release_held());
    coming.is_some_and(|coming| coming.annotations().contains_key(annotation::GOES_AHEAD))
}

/// Brings a changed config var to the live release while the latest one is held by its rehearsal, or has failed and
/// the App's settings cannot return. The App's own change is released again afterwards.
fn config_ahead(pass: &mut Pass<'_>) -> Step<Option<State>> {
    let Some((live, latest)) = pass.release(pass.status.live_release).zip(pass.base()) else { return Ok(None) };
    if is_ahead_coming(pass) {
        return config_alone(pass, latest, Made::Ahead);
    }
    let has_failed = pass.status.failure.as_ref().is_some_and(|failure| failure.release == latest.number);
    let is_stuck = (has_failed || pass.is_release_held()) && attempt::is_pending(&live.spec, latest);
    let may_run =
        pass.status.target_release == pass.status.live_release && pass.annotation(annotation::HELD_RELEASE).is_empty();
    if !is_stuck || !may_run || latest.basis.config == config_basis(pass, &environment::config_vars(pass)) {
        return Ok(None);
    }
    let mut old = attempts::running(pass, live);
    old.basis.restart.clone_from(&latest.basis.restart);
    if old.has_images_of(latest) {
        old.basis.image.clone_from(&latest.basis.image);
    }
    config_alone(pass, &old, Made::Ahead)
}

/// While the App's settings are refused and cannot return, a changed config var is released without them, since it may
/// replace a leaked key.
fn with_config_alone(pass: &mut Pass<'_>, refusal: impl Into<State>) -> Step<State> {
    let refusal = refusal.into();
    attempts::refuse(pass, &refusal)?;
    let Some(old) = pass.base().filter(|_| pass.status.live_release.is_some()) else { return Ok(refusal) };
    Ok(config_alone(pass, old, Made::OfRelease)?.unwrap_or(refusal))
}

/// Releases `old` with the present config vars, if they differ and it can run with them.
fn config_alone(pass: &mut Pass<'_>, old: &ReleaseSpec, made: Made) -> Step<Option<State>> {
    let config = environment::config_vars(pass);
    let changed = config_basis(pass, &config);
    if old.basis.config == changed {
        return Ok(None);
    }
    let missing = config_vars::missing(pass, &Environment::wanted(pass, &config), config_vars::GOES_ON);
    let Ok(bound) = bindings::resolve(pass, &old.bindings) else { return Ok(None) };
    let environment = Environment::following(pass, &old.env_hash).with_bound(pass, &bound.values);
    if missing.is_some_and(|missing| missing.are_in_use) || environment.check().is_err() {
        return Ok(None);
    }
    let (basis, env_hash) = (Basis { config: changed, ..old.basis.clone() }, environment.hash(pass));
    let spec = ReleaseSpec { basis, env_hash, reason: Reason::Config, rollback_to: None, ..old.clone() };
    let Ok(Some(spec)) = fitting(pass, Some(spec)) else { return Ok(None) };
    Ok(identity::decide(pass, spec)?.ok().map(|spec| create_if_filled(pass, spec, made)))
}

fn config_basis(pass: &Pass<'_>, config: &Variables) -> String {
    environment::keyed(pass, &json::to_value(config))
}

/// The request stays open, so that setting the variables alone lets it go on.
fn without_config(pass: &mut Pass<'_>, basis: Basis, Missing { mut state, are_in_use }: Missing) -> Step<State> {
    // Only a build can tell whether the next file needs them too.
    if source_file::folder(pass, false).is_some() {
        match images::answer(pass)? {
            Answer::Waiting(building) => return Ok(building),
            Answer::Failed(_, failure) => state = failure,
            Answer::Ready(..) | Answer::Released => {}
        }
    }
    match pass.base().filter(|_| !are_in_use).map(|old| old.basis.env.clone()) {
        Some(env) => without_image(pass, Basis { env, ..basis }, state),
        None => Ok(state),
    }
}

/// `state` tells why the image that is asked for cannot run.
fn without_image(pass: &mut Pass<'_>, basis: Basis, state: State) -> Step<State> {
    attempts::refuse(pass, &state)?;
    let bound = match bindings::next(pass, false) {
        Ok(bound) => bound,
        Err(unbound) if unbound.phase == AppPhase::Failed => return with_config_alone(pass, state),
        Err(_) => return Ok(state),
    };
    Ok(match in_spite_of_failure(pass, Basis { bindings: bound.basis.clone(), ..basis }, bound) {
        Ok(Some(spec)) => {
            identity::decide(pass, spec)?.map_or_else(State::from, |spec| create_if_filled(pass, spec, Made::OfRelease))
        }
        Ok(None) => state,
        Err(problem) => problem.into(),
    })
}

/// A broken build does not keep anybody from changing a config var or a binding, or from restarting or resizing what runs.
fn in_spite_of_failure(pass: &Pass<'_>, mut basis: Basis, bound: Bound) -> Result<Option<ReleaseSpec>, Problem> {
    let Some(old) = pass.base() else { return Ok(None) };
    let mut processes = old.processes.clone();
    if sizes::are_requested(&basis, &old.basis) {
        processes = sizes::resized(pass, old)?;
        quota::check_release(pass, &processes)?;
    }
    let reason = if old.basis.config != basis.config {
        Reason::Config
    } else if bindings::differ(&basis, &old.basis) {
        Reason::Bind
    } else if old.basis.restart != basis.restart {
        Reason::Deploy
    } else if old.processes != processes {
        Reason::Resize
    } else {
        return Ok(None);
    };
    // This release does not have the images and users that the processes ask for, so those requests stay open.
    basis.pins.clone_from(&old.basis.pins);
    let has_own = pass.app.spec.processes.values().any(|process| process.has_own_image() || process.user.is_some());
    if has_own && basis.image == old.basis.image && !sizes::differ_alone(&basis, &old.basis) {
        basis.processes.clone_from(&old.basis.processes);
    }
    let env_hash = Environment::following(pass, &old.env_hash).with_bound(pass, &bound.values).hash(pass);
    let bindings = bound.bindings;
    Ok(Some(ReleaseSpec { basis, env_hash, bindings, processes, reason, rollback_to: None, ..old.clone() }))
}

/// The hashes of the App with these config vars, but for its bindings.
pub(super) fn basis(pass: &Pass<'_>, config: &Variables, image: String) -> Basis {
    let (globals, env) =
        (hash(&json::to_value(&environment::globals(pass))), hash(&json::to_value(&pass.app.spec.env)));
    Basis {
        image,
        processes: sizes::basis(pass),
        env: format!("{globals}/{env}{}", default_env::basis(pass)),
        config: config_basis(pass, config),
        bindings: String::new(),
        restart: pass.annotation(annotation::RESTARTED_AT).to_owned(),
        rollback: String::new(),
        pins: process_images::basis(pass),
    }
}

/// Whether the App's processes must be resolved again, although it asks for no other image of its own.
fn has_new_processes(pass: &Pass<'_>, new: &Basis, old: &Basis) -> bool {
    let is_resize = new.image == images::rolled_back(pass) || sizes::are_requested(new, old);
    let is_only_resize = is_resize && sizes::differ_alone(new, old);
    process_images::is_update(pass) || (new.processes != old.processes && !is_only_resize)
}

/// The App's processes with every default resolved. `image` is the app's, and `built` are those of a new build.
fn resolved_processes(
    pass: &Pass<'_>,
    image: &Image,
    built: &Built,
    past: Past,
) -> Result<BTreeMap<String, Process>, Problem> {
    let mut all = process_images::processes(pass, built, past.image_defaults)?;
    if !pass.app.spec.lacks_app_image() {
        all.extend(past.resolve(&settings(pass, image, past), image, pass.config)?);
    }
    Ok(health_checks::with_host(pass, schedules::with_timeouts(pass, all)))
}

/// The content of the next release, if it would differ from the latest.
pub(super) fn composed(
    pass: &Pass<'_>,
    basis: Basis,
    origin: Option<Origin>,
    wanted: &Environment,
    bound: &Bound,
) -> Result<Option<ReleaseSpec>, Problem> {
    let old = pass.base().cloned().unwrap_or_default();
    let is_deploy = basis.image != old.basis.image;
    let past = past(pass);
    // An image that the App asks for is always held against its processes, so that `scale` with a typo is told.
    let resolved =
        origin.as_ref().map(|origin| resolved_processes(pass, &origin.image, &origin.built, past)).transpose()?;
    let mut new = ReleaseSpec { basis, rollback_to: None, image_defaults: past.image_defaults, ..old.clone() };
    // An image that only stands for the app's need not be the one that the release repeats.
    let is_other = |image: &Image| !pass.app.spec.builds_only_processes() && image != old.app_image();
    match origin {
        Some(Origin { image, build, revision, pull_secret, built }) if is_deploy || is_other(&image) => {
            let run_as = root::is_needed(&image, build.is_some(), promotion::root(pass.app)).then(RunAs::default);
            let processes = resolved.unwrap_or_default();
            new = ReleaseSpec { image, build, revision, pull_secret, processes, run_as, ..new };
            process_images::pin(pass, &built, &mut new)?;
        }
        origin if has_new_processes(pass, &new.basis, &old.basis) => {
            if resolved.is_none() && old.is_imageless() && !pass.app.spec.lacks_app_image() {
                let message =
                    "the app has no image for its processes without `image`: give each one, or run `app deploy`";
                return Err(Problem::new("NoSource", message));
            }
            let built = origin.map(|origin| origin.built).unwrap_or_default();
            new.processes = resolved_processes(pass, old.app_image(), &built, past)?;
            process_images::pin(pass, &built, &mut new)?;
        }
        _ if new.basis.processes == old.basis.processes => {}
        _ => new.processes = sizes::resized(pass, &old)?,
    }
    let is_restart = !new.basis.restart.is_empty() && new.basis.restart != old.basis.restart;
    let is_lost = || (is_restart || new.processes != old.processes) && Environment::find(pass, &old.env_hash).is_none();
    if is_deploy || new.basis.env != old.basis.env || is_lost() {
        new.env_hash = wanted.clone().with_bound(pass, &bound.values).hash(pass);
        new.default_env = default_env::asked(pass);
    } else if new.basis.config != old.basis.config || bindings::differ(&new.basis, &old.basis) {
        new.env_hash = Environment::following(pass, &old.env_hash).with_bound(pass, &bound.values).hash(pass);
    }
    new.bindings.clone_from(&bound.bindings);
    new.reason = if is_deploy || is_restart || new.images() != old.images() || !new.has_images_of(&old) {
        Reason::Deploy
    } else if new.processes != old.processes {
        Reason::Resize
    } else if new.env_hash == old.env_hash && !default_env::differ(&new.default_env, &old.default_env) {
        return Ok(None);
    } else {
        reason_of_variables(&new.basis, &old.basis)
    };
    Ok(Some(new))
}

/// The same release, if the project has its volumes and room for it.
fn fitting(pass: &Pass<'_>, new: Option<ReleaseSpec>) -> Result<Option<ReleaseSpec>, Problem> {
    if let Some(new) = &new {
        crate::validate::order::check_release(pass.name, &new.processes, &new.bindings)?;
        super::limited::check_release(pass, new)?;
        volumes::check(pass, &new.processes)?;
        quota::check_release(pass, &new.processes)?;
    }
    Ok(new)
}

fn reason_of_variables(new: &Basis, old: &Basis) -> Reason {
    let globals = |basis: &Basis| basis.env.split('/').next().map(str::to_owned);
    match new.config == old.config {
        true if bindings::differ(new, old) => Reason::Bind,
        true if globals(new) != globals(old) => Reason::Globals,
        _ => Reason::Config,
    }
}

/// An app that runs keeps its defaults. One whose releases have all failed has nothing to keep.
pub(super) fn past(pass: &Pass<'_>) -> Past {
    let running = pass.release(pass.status.live_release).or(pass.coming_release()).map(|release| &release.spec);
    let has_own_web = |spec: &ReleaseSpec| {
        let is_own =
            |web: &Process| !web.has_own_image() && (spec.app_image().config.is_some() || web.command.is_empty());
        spec.processes.get(validate::WEB).is_some_and(is_own) && !spec.app_image().processes.contains_key(validate::WEB)
    };
    Past {
        image_defaults: running.is_none_or(|spec| spec.image_defaults),
        has_own_web: running.is_some_and(has_own_web),
        web_port: running.and_then(|spec| spec.processes.get(validate::WEB)?.port),
    }
}

/// The App's limits, as a release keeps them. The default watch leaves a short deadline time for the start.
pub(super) fn rollout(pass: &Pass<'_>) -> Rollout {
    let given = &pass.app.spec.rollout;
    let deadline = seconds(given.deadline.as_ref(), validate::DEADLINE_SECONDS).min(999_999);
    let watch = seconds(given.watch.as_ref(), pass.config.watch_seconds.min(deadline / 2)).min(deadline);
    Rollout { deadline: Some(format!("{deadline}s")), watch: Some(format!("{watch}s")), ..Rollout::default() }
}

/// The App's settings, without what `scale` and `resize` have left of a type that ran once and is gone.
fn settings(pass: &Pass<'_>, image: &Image, past: Past) -> BTreeMap<String, Process> {
    let mut settings = pass.app.spec.processes.clone();
    settings.retain(|name, process| {
        let has_run = pass.releases.iter().any(|release| release.spec.processes.contains_key(name));
        image.processes.contains_key(name)
            || (name == validate::WEB && (image.processes.is_empty() || past.implied_web(image).is_some()))
            || !(validate::is_bare(process) && has_run)
    });
    settings
}
