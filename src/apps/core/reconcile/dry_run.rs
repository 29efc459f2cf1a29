//! The request of `app rehearse` → its build, its candidate and its Rehearsal.
//!
//! The steps of a deploy run on a copy of the App that has the request's spec. Nothing of them reaches the App, its
//! config vars, its add-ons or its releases, and the App's phase tells nothing of it.

use std::mem;

use bko_base::printable;
use k8s_openapi::ByteString;
use kube_core::ResourceExt as _;
use serde_json::json;

use super::context::{Pass, State, Step, Stop, ask, hash, owns};
use super::environment::{self, Environment, Variables};
use super::images::{self, Origin};
use super::{
    Question, Unavailable, Write, bindings, config_vars, default_env, desired, identity, rehearsals, schedules,
    source_file,
};
use crate::api::{
    App, AppPhase, Basis, Build, BuildPhase, BuildSpec, DryRunAnswer, REHEARSING, Release, ReleaseSpec, annotation,
    label,
};
use crate::dry_run::{self, DryRun};
use crate::validate::{self, Problem};
use crate::{image, project, render};

const LONGEST_MESSAGE: usize = 1000;

pub(super) fn answer(pass: &mut Pass<'_>) -> Step {
    let open = DryRun::of(pass.app);
    delete_environments(pass, open.as_ref())?;
    let Some(run) = open else { return Ok(()) };
    let is_final = |told: &DryRunAnswer| told.request == run.request && (told.failed || told.rehearsal.is_some());
    if pass.status.dry_run.as_ref().is_some_and(is_final) {
        // Else an App that comes from a backup would ask again.
        let mut app = pass.app.clone();
        app.annotations_mut().remove(annotation::DRY_RUN);
        return Err(Stop::Change(vec![Write::update(&app)]));
    }
    let basis = run.basis();
    let build = pass.builds.iter().copied().rfind(|build| build.spec.basis == basis);
    let made = rehearsals::all(pass)?.into_iter().find(|one| one.spec.request.as_ref() == Some(&run.request));
    let mut told = DryRunAnswer {
        request: run.request.clone(),
        build: build.map(|build| build.spec.number),
        rehearsal: made.map(|made| made.spec.number),
        ..DryRunAnswer::default()
    };
    if made.is_none() {
        let state = pursue(pass, &run, build)?;
        told.failed = state.phase != AppPhase::Building;
        (told.reason, told.message) = (state.reason, printable::line(&state.message, LONGEST_MESSAGE));
        told.hint = state.hint.map(|hint| printable::line(&hint, LONGEST_MESSAGE));
    }
    pass.status.dry_run = Some(told);
    Ok(())
}

/// The environment of a candidate stays only until its rehearsal has ended.
fn delete_environments(pass: &mut Pass<'_>, open: Option<&DryRun>) -> Step {
    let (app, observed) = (pass.app, pass.observed);
    for secret in observed.secrets.iter().filter(|secret| owns(&app.metadata, &secret.metadata)) {
        let Some(request) = secret.annotations().get(annotation::DRY_RUN) else { continue };
        let is_used = match rehearsals::all(pass)?.iter().find(|one| one.spec.request.as_ref() == Some(request)) {
            Some(rehearsal) => !rehearsal.phase().has_ended(),
            None => open.is_some_and(|run| run.request == *request),
        };
        if !is_used {
            pass.delete(secret);
        }
    }
    Ok(())
}

/// Takes a step as if this were the App.
fn as_if<T>(pass: &mut Pass<'_>, app: &App, step: impl FnOnce(&mut Pass<'_>) -> T) -> T {
    let (status, plan) = (mem::take(&mut pass.status), mem::take(&mut pass.plan));
    let mut other = Pass { app, status, plan, ..Pass::new(pass.observed, pass.settings, pass.now) };
    let outcome = step(&mut other);
    (pass.status, pass.plan) = (other.status, other.plan);
    outcome
}

/// A state whose phase is not `Building` ends the request. `build` is its last one.
fn pursue(pass: &mut Pass<'_>, run: &DryRun, build: Option<&Build>) -> Step<State> {
    let asked = run.applied_to(pass.app);
    let app = match build.and_then(|build| as_if(pass, &asked, |pass| source_file::applied(pass, build))) {
        Some(Ok(with_file)) => with_file,
        Some(Err(refusal)) => return Ok(refusal),
        None => asked,
    };
    as_if(pass, &app, |pass| {
        let checked = validate::spec(&app.spec, pass.config).and_then(|()| schedules::check(pass, &app.spec));
        if let Err(problem) = checked {
            return Ok(problem.into());
        }
        match origin(pass, run, build)? {
            Ok(origin) => rehearse(pass, run, origin),
            Err(state) => Ok(state),
        }
    })
}

fn origin(pass: &mut Pass<'_>, run: &DryRun, build: Option<&Build>) -> Step<Result<Origin, State>> {
    let app = pass.app;
    Ok(match (&app.spec.source, &app.spec.image, build) {
        (Some(_), _, Some(build)) if !source_file::asks_for_another(build) => built(build),
        (Some(source), ..) => {
            // The build of a deploy has the next number, and another pass follows it.
            let number = images::new_build(pass).map(|other| other.spec.number + 1).unwrap_or_else(|| {
                // The build itself finds the commit that a branch names.
                let revision = source.blob.as_ref().and_then(|blob| blob.r#ref.clone());
                let spec = BuildSpec { basis: run.basis(), source: source.clone(), revision, ..BuildSpec::default() };
                images::create(pass, spec)
            });
            Err(images::under_way(number, BuildPhase::Queued, ""))
        }
        (None, Some(reference), _) => pinned(pass, reference)?.map_err(State::from),
        (None, None, _) => Err(Problem::new("NoSource", "the request names neither a source nor an image").into()),
    })
}

fn built(build: &Build) -> Result<Origin, State> {
    match (build.phase(), build.status.as_ref().and_then(|status| status.image.clone())) {
        (BuildPhase::Succeeded, Some(image)) => Ok(Origin {
            image,
            build: Some(build.spec.number),
            revision: build.spec.revision.clone(),
            pull_secret: None,
        }),
        _ => Err(images::without_image(build)),
    }
}

fn pinned(pass: &Pass<'_>, reference: &str) -> Step<Result<Origin, Problem>> {
    let pull_secret = images::pull_secret(pass, Some(reference));
    let (reason, why) = match images::look_up(pass, reference, pull_secret.as_ref())? {
        Ok(image) => {
            let checked = image::check(&image, &pass.observed.architectures);
            return Ok(checked.map(|()| Origin { image, build: None, revision: None, pull_secret }));
        }
        Err(Unavailable::Missing(why)) => ("ImageNotFound", why),
        Err(Unavailable::Away(why)) => ("RegistryUnavailable", why),
    };
    Ok(Err(Problem::new(reason, format!("image {reference}: {why}"))))
}

/// Makes the Secret of the candidate, and its Rehearsal.
fn rehearse(pass: &mut Pass<'_>, run: &DryRun, origin: Origin) -> Step<State> {
    if !dry_run::has_database(&pass.app.spec) {
        let hint = Some(format!("attach one with `bko-install app attach NAME -a {}`", pass.name));
        return Ok(State { hint, ..Problem::new("NoDatabase", "the app has no database to rehearse on").into() });
    }
    if pass.observed.answers.addons.is_none() {
        return ask(Question::Addons);
    }
    let (spec, environment) = match candidate(pass, run, origin) {
        Ok(found) => found,
        // Nothing goes on by itself here.
        Err(state) => {
            let hint = state.hint.map(|hint| hint.replace(config_vars::GOES_ON, "then rehearse again"));
            return Ok(State { hint, ..state });
        }
    };
    let spec = match identity::decide(pass, spec)? {
        Ok(spec) => spec,
        Err(problem) => return Ok(problem.into()),
    };
    let mut secret = environment.secret(&Release::new("", spec.clone()));
    let mut marks = secret.metadata.annotations.take().unwrap_or_default();
    marks.insert(annotation::DRY_RUN.into(), run.request.clone());
    secret.metadata = render::labelled(pass.metadata(spec.env_secret.clone()), label::REHEARSAL, 0);
    secret.metadata.annotations = Some(marks);
    // A pass that was cut may have left one, of other config vars.
    if let Some(left) = pass.secret(&spec.env_secret) {
        pass.delete(left);
    }
    pass.write(Write::create(&secret));
    let settings = pass.app.spec.rehearsal.clone();
    rehearsals::create(pass, spec, None, Some(run.request.clone()), settings)?;
    Ok(State::new(AppPhase::Building, REHEARSING, "the rehearsal is about to begin"))
}

/// The release that the deploy would make. Its volumes need not exist, since a rehearsal mounts none.
fn candidate(pass: &mut Pass<'_>, run: &DryRun, origin: Origin) -> Result<(ReleaseSpec, Environment), State> {
    let (app, config) = (pass.app, with_generated(pass, run));
    let wanted = Environment::wanted(pass, &config);
    wanted.check()?;
    if let Some(missing) = config_vars::missing(pass, &wanted) {
        return Err(missing.state);
    }
    let bound = bindings::resolve(pass, &app.spec.bindings)?;
    let basis = Basis { bindings: bound.basis.clone(), ..desired::basis(pass, &config, run.basis()) };
    let spec = desired::composed(pass, basis, Some(origin), &wanted, &bound)?;
    let spec = spec.ok_or_else(|| Problem::new("InvalidSpec", "the request asks for nothing new"))?;
    let said = |name: &str| app.annotations().get(name).map(|text| printable::line(text, 200));
    let spec = ReleaseSpec {
        app: pass.name.into(),
        number: pass.status.latest_release.unwrap_or(0) + 1,
        env_secret: format!("{}-dry-{}", pass.name, hash(&json!(run.request))),
        actor: said(annotation::ACTOR),
        note: said(annotation::RELEASE_NOTE),
        subject: said(annotation::SUBJECT),
        rollout: Some(desired::rollout(pass)),
        ..spec
    };
    let environment = wanted.with_bound(pass, &bound.values);
    if let Some(state) = config_vars::unfilled(pass, &spec, &environment) {
        return Err(state);
    }
    Ok((ReleaseSpec { default_env: default_env::resolve_in(pass, &spec, &environment), ..spec }, environment))
}

/// The config vars, and a value for this once for each that the deploy would generate.
fn with_generated(pass: &Pass<'_>, run: &DryRun) -> Variables {
    let mut config = environment::config_vars(pass);
    for name in config_vars::to_generate(pass, &Environment::wanted(pass, &config)) {
        let value = project::keyed(&pass.settings.key, &format!("dry run {} {} {name}", pass.id, run.request));
        config.insert(name.to_owned(), ByteString(value.into_bytes()));
    }
    config
}
