//! The step of an App's reconciliation that answers `app rehearse`, which tries a deploy without releasing it.
//!
//! In: the request in the App's annotation. Out: a Build if the request has a source, then a Secret and a Rehearsal for
//! the candidate, which is the release that the deploy would make. Progress goes to `status.dryRun`. IO: none.
//!
//! The usual steps of a deploy run on an in-memory App with the requested spec. They change neither the real App's spec
//! and phase, nor its config vars, add-ons or releases.

use std::mem;

use bko_base::{json, printable};
use kube_core::ResourceExt as _;

use super::context::{LONGEST_MESSAGE, Pass, State, Step, ask, hash, owns};
use super::environment::{self, Environment, Variables};
use super::images::{self, Origin};
use super::{
    Question, Unavailable, Write, bindings, config_vars, default_env, desired, identity, process_images,
    process_secrets, rehearsals, schedules, source_file,
};
use crate::api::{
    App, AppPhase, Basis, Build, BuildPhase, BuildSpec, DryRunAnswer, REHEARSING, Release, ReleaseSpec, annotation,
    label,
};
use crate::rehearsal_request::{RehearsalRequest, has_database};
use crate::validate::{self, Problem};
use crate::{image, project, render};

/// The end of the hint about missing config vars. Unlike a deploy, a failed request does not resume by itself.
const REHEARSE_AGAIN: &str = "then rehearse again";

/// The release that a request would make, and its variables.
type Candidate = (ReleaseSpec, Environment);

/// Advances the App's pending request, if there is one, and reports its progress in the status.
pub(super) fn answer(pass: &mut Pass<'_>) -> Step {
    let pending = RehearsalRequest::of(pass.app);
    delete_unused_secrets(pass, pending.as_ref())?;
    let Some(deploy) = pending else { return Ok(()) };
    let is_final =
        |answer: &DryRunAnswer| answer.request == deploy.request && (answer.failed || answer.rehearsal.is_some());
    if pass.status.dry_run.as_ref().is_some_and(is_final) {
        // The request is removed, or an App that is restored from a backup would be rehearsed again.
        return Err(pass.change_app(|app| drop(app.annotations_mut().remove(annotation::DRY_RUN))));
    }
    let basis = deploy.basis();
    let build = pass.builds.iter().copied().rfind(|build| build.spec.basis == basis);
    let rehearsal = rehearsals::all(pass)?.into_iter().find(|one| one.spec.request.as_ref() == Some(&deploy.request));
    let mut answer = DryRunAnswer {
        request: deploy.request.clone(),
        build: build.map(|build| build.spec.number),
        rehearsal: rehearsal.map(|rehearsal| rehearsal.spec.number),
        ..DryRunAnswer::default()
    };
    if rehearsal.is_none() {
        let state = advance(pass, &deploy, build)?;
        answer.failed = state.phase != AppPhase::Building;
        (answer.reason, answer.message) = (state.reason, printable::line(&state.message, LONGEST_MESSAGE));
        answer.subject = state.subject.map(|subject| *subject);
        answer.hint = state.hint.map(|hint| printable::line(&hint, LONGEST_MESSAGE));
    }
    pass.status.dry_run = Some(answer);
    Ok(())
}

/// Deletes the Secret with a candidate's variables once its rehearsal has finished, or its request was replaced.
fn delete_unused_secrets(pass: &mut Pass<'_>, pending: Option<&RehearsalRequest>) -> Step {
    let (app, observed) = (pass.app, pass.observed);
    for secret in observed.secrets.iter().filter(|secret| owns(&app.metadata, &secret.metadata)) {
        let Some(request) = secret.annotations().get(annotation::DRY_RUN) else { continue };
        let is_used = match rehearsals::all(pass)?.iter().find(|one| one.spec.request.as_ref() == Some(request)) {
            Some(rehearsal) => !rehearsal.phase().has_ended(),
            None => pending.is_some_and(|deploy| deploy.request == *request),
        };
        if !is_used {
            pass.delete(secret);
        }
    }
    Ok(())
}

/// Runs `step` with `app` in place of the observed App, and keeps the step's writes and status.
fn with_app<T>(pass: &mut Pass<'_>, app: &App, step: impl FnOnce(&mut Pass<'_>) -> T) -> T {
    let (status, plan) = (mem::take(&mut pass.status), mem::take(&mut pass.plan));
    let mut other =
        Pass { app, status, plan, returned: pass.returned, ..Pass::new(pass.observed, pass.settings, pass.now) };
    let outcome = step(&mut other);
    (pass.status, pass.plan) = (other.status, other.plan);
    outcome
}

/// Validates the requested spec, gets its image and creates the Rehearsal. `build` is the request's latest build. Any
/// returned phase but `Building` means that the request has failed.
fn advance(pass: &mut Pass<'_>, deploy: &RehearsalRequest, build: Option<&Build>) -> Step<State> {
    let asked = deploy.applied_to(pass.app);
    let app = match build.and_then(|build| with_app(pass, &asked, |pass| source_file::applied(pass, build))) {
        Some(Ok(with_file)) => with_file,
        Some(Err(refusal)) => return Ok(refusal),
        None => asked,
    };
    with_app(pass, &app, |pass| {
        let checked = validate::spec(&app.spec, pass.config).and_then(|()| schedules::check(pass, &app.spec));
        if let Err(problem) = checked {
            return Ok(problem.into());
        }
        match find_image(pass, deploy, build)? {
            Ok(origin) => create_rehearsal(pass, deploy, origin),
            Err(state) => Ok(state),
        }
    })
}

/// The image to rehearse, or a state that says why there is none. Starts a build if one is needed.
fn find_image(pass: &mut Pass<'_>, deploy: &RehearsalRequest, build: Option<&Build>) -> Step<Result<Origin, State>> {
    let app = pass.app;
    Ok(match (&app.spec.source, &app.spec.image, build) {
        (Some(_), _, Some(build)) if !source_file::asks_for_another(build) => built_image(build),
        (Some(source), ..) => {
            // If this pass already creates the build of a real deploy, the next pass creates ours.
            let number = images::new_build(pass).map(|other| other.spec.number + 1).unwrap_or_else(|| {
                // The build itself finds the commit that a branch names.
                let revision = source.blob.as_ref().and_then(|blob| blob.r#ref.clone());
                let spec =
                    BuildSpec { basis: deploy.basis(), source: source.clone(), revision, ..BuildSpec::default() };
                images::create(pass, spec)
            });
            Err(images::under_way(number, BuildPhase::Queued, ""))
        }
        (None, Some(reference), _) => pinned_image(pass, reference)?.map_err(State::from),
        (None, None, _) => {
            Err(Problem::new("NoSource", "the rehearsal request has neither a source nor an image").into())
        }
    })
}

/// The image of a successful build, or else the build's progress or failure.
fn built_image(build: &Build) -> Result<Origin, State> {
    match (build.phase(), build.status.as_ref().and_then(|status| status.image.clone())) {
        (BuildPhase::Succeeded, Some(image)) => Ok(Origin::built(build, image)),
        _ => Err(images::without_image(build)),
    }
}

/// Resolves an image reference to its digest, and checks that the cluster can run the image.
fn pinned_image(pass: &Pass<'_>, reference: &str) -> Step<Result<Origin, Problem>> {
    let pull_secret = images::pull_secret(pass, Some(reference));
    let (reason, why) = match images::look_up(pass, reference, pull_secret.as_ref())? {
        Ok(image) => {
            let checked = image::check(&image, &pass.observed.architectures);
            return Ok(checked.map(|()| Origin::pulled(image, None, pull_secret)));
        }
        Err(Unavailable::Missing(why)) => ("ImageNotFound", why),
        Err(Unavailable::Away(why) | Unavailable::RateLimited(why)) => ("RegistryUnavailable", why),
    };
    Ok(Err(Problem::new(reason, format!("image {reference}: {why}"))))
}

/// Creates the Secret with the candidate's variables, and the Rehearsal.
fn create_rehearsal(pass: &mut Pass<'_>, deploy: &RehearsalRequest, origin: Origin) -> Step<State> {
    if !has_database(&pass.app.spec) {
        let hint = Some(format!("attach a database with `bko-install app attach NAME -a {}`", pass.name));
        return Ok(State { hint, ..Problem::new("NoDatabase", "the app has no database to rehearse on").into() });
    }
    if pass.observed.answers.addons.is_none() {
        return ask(Question::Addons);
    }
    if let Err(state) = process_images::look_up(pass)? {
        return Ok(state);
    }
    let (spec, environment) = match candidate(pass, deploy, origin) {
        Ok(found) => found,
        Err(state) => return Ok(state),
    };
    let decided = identity::decide(pass, spec)?.map_err(State::from);
    let spec = match decided.and_then(|spec| process_secrets::named(pass, spec, &environment)) {
        Ok(spec) => spec,
        Err(state) => return Ok(state),
    };
    process_secrets::keep(pass, &spec, &environment);
    let mut secret = environment.secret(&Release::new("", spec.clone()));
    let mut annotations = secret.metadata.annotations.take().unwrap_or_default();
    annotations.insert(annotation::DRY_RUN.into(), deploy.request.clone());
    secret.metadata = render::labelled(pass.metadata(spec.env_secret.clone()), label::REHEARSAL, 0);
    secret.metadata.annotations = Some(annotations);
    // An interrupted pass may have left this Secret behind, with outdated config vars.
    if let Some(left) = pass.secret(&spec.env_secret) {
        pass.delete(left);
    }
    pass.write(Write::create(&secret));
    let settings = pass.app.spec.rehearsal.clone();
    rehearsals::create(pass, spec, None, Some(deploy.request.clone()), settings)?;
    Ok(State::new(AppPhase::Building, REHEARSING, "starting the rehearsal"))
}

/// The release that the deploy would make. Its volumes need not exist, since a rehearsal mounts none.
fn candidate(pass: &mut Pass<'_>, deploy: &RehearsalRequest, origin: Origin) -> Result<Candidate, State> {
    let (app, config) = (pass.app, with_generated(pass, deploy));
    let wanted = Environment::wanted(pass, &config);
    wanted.check()?;
    if let Some(missing) = config_vars::missing(pass, &wanted, REHEARSE_AGAIN) {
        return Err(missing.state);
    }
    let bound = bindings::resolve(pass, &app.spec.bindings)?;
    let basis = Basis { bindings: bound.basis.clone(), ..desired::basis(pass, &config, deploy.basis()) };
    let spec = desired::composed(pass, basis, Some(origin), &wanted, &bound)?;
    let spec =
        spec.ok_or_else(|| Problem::new("InvalidSpec", "the rehearsal request contains no change to rehearse"))?;
    let annotated = |name: &str| app.annotations().get(name).map(|text| printable::line(text, 200));
    let spec = ReleaseSpec {
        app: pass.name.into(),
        number: pass.status.latest_release.unwrap_or(0) + 1,
        env_secret: format!("{}-dry-{}", pass.name, hash(&json::to_value(&deploy.request))),
        actor: annotated(annotation::ACTOR),
        note: annotated(annotation::RELEASE_NOTE),
        subject: annotated(annotation::SUBJECT),
        rollout: Some(desired::rollout(pass)),
        ..spec
    };
    let environment = wanted.with_bound(pass, &bound.values);
    if let Some(state) = config_vars::unfilled(pass, &spec, &environment, REHEARSE_AGAIN) {
        return Err(state);
    }
    Ok((ReleaseSpec { default_env: default_env::resolve_in(pass, &spec, &environment), ..spec }, environment))
}

/// The app's config vars, with a throwaway value for each that a real deploy would generate.
fn with_generated(pass: &Pass<'_>, deploy: &RehearsalRequest) -> Variables {
    let mut config = environment::config_vars(pass);
    let seed = project::keyed(&pass.settings.key, &format!("dry run {} {}", pass.id, deploy.request));
    let made = config_vars::generated_values(pass, &Environment::wanted(pass, &config), seed.as_bytes());
    config.extend(made);
    config
}
