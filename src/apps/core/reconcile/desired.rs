//! Whether the App asks for something that no release has, and the release for it.
//!
//! A release records a hash of each part of the App. A part whose hash is unchanged is taken over from the latest
//! release. So what a rollback has brought back stays until somebody changes that part.

use std::collections::BTreeMap;

use bko_core::printable;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::json;

use super::environment::{self, Environment, Variables};
use super::images::{self, Answer, Origin};
use super::pass::{Pass, State, Step, hash};
use super::{Write, quota, rollback, sizes, volumes};
use crate::api::{AppPhase, Basis, Image, Process, Reason, Release, ReleaseSpec, annotation, label};
use crate::validate::{self, Problem};
use crate::{project, render};

/// Returns what keeps the App from being the latest release, if anything does.
pub(super) fn pursue(pass: &mut Pass<'_>) -> Step<Option<State>> {
    if let Some(state) = rollback::answer(pass)? {
        return Ok(Some(state));
    }
    let config = environment::config_vars(pass);
    let wanted = Environment::wanted(pass, &config);
    if let Err(problem) = validate::spec(&pass.app.spec, pass.config).and_then(|()| wanted.check()) {
        return Ok(Some(problem.into()));
    }
    let latest = pass.releases.last().map(|release| &release.spec);
    let mut basis = basis(pass, &config, latest.map(|spec| spec.basis.image.clone()).unwrap_or_default());
    let origin = match images::answer(pass)? {
        Answer::Waiting(state) => return Ok(Some(state)),
        Answer::Released => None,
        Answer::Ready(image, origin) => {
            basis.image = image;
            Some(*origin)
        }
        Answer::Failed(image, state) => {
            let made = in_spite_of_failure(pass, Basis { image, ..basis });
            return Ok(Some(made.map_or_else(State::from, |spec| spec.map_or(state, |spec| create(pass, spec)))));
        }
    };
    Ok(match next(pass, basis, origin, &wanted) {
        Ok(spec) => spec.map(|spec| create(pass, spec)),
        Err(problem) => Some(problem.into()),
    })
}

/// A broken build does not keep anybody from changing a config var, or from restarting or resizing what runs.
fn in_spite_of_failure(pass: &Pass<'_>, basis: Basis) -> Result<Option<ReleaseSpec>, Problem> {
    let Some(old) = pass.releases.last().map(|release| &release.spec) else { return Ok(None) };
    let mut processes = old.processes.clone();
    if sizes::are_requested(&basis, &old.basis) {
        processes = sizes::resized(pass, old)?;
        quota::check_release(pass, &processes)?;
    }
    let reason = if old.basis.config != basis.config {
        Reason::Config
    } else if old.basis.restart != basis.restart {
        Reason::Deploy
    } else if old.processes != processes {
        Reason::Resize
    } else {
        return Ok(None);
    };
    let env_hash = Environment::following(pass, &old.env_hash).hash(pass);
    Ok(Some(ReleaseSpec { basis, env_hash, processes, reason, rollback_to: None, ..old.clone() }))
}

/// The hashes of the App with these config vars.
pub(super) fn basis(pass: &Pass<'_>, config: &Variables, image: String) -> Basis {
    Basis {
        image,
        processes: sizes::basis(pass),
        env: format!("{}/{}", hash(&json!(environment::globals(pass))), hash(&json!(pass.app.spec.env))),
        config: environment::keyed(pass, &json!(config)),
        restart: pass.annotation(annotation::RESTARTED_AT).to_owned(),
        rollback: String::new(),
    }
}

fn next(
    pass: &Pass<'_>,
    basis: Basis,
    origin: Option<Origin>,
    wanted: &Environment,
) -> Result<Option<ReleaseSpec>, Problem> {
    let old = pass.releases.last().map(|release| release.spec.clone()).unwrap_or_default();
    let is_deploy = basis.image != old.basis.image;
    let resolve = |image| validate::resolve(&settings(pass, image), image, pass.config);
    // An image that the App asks for is always held against its processes, so that `scale` with a typo is told.
    let resolved = origin.as_ref().map(|origin| resolve(&origin.image)).transpose()?;
    let is_resize = basis.image == images::rolled_back(pass) || sizes::are_requested(&basis, &old.basis);
    let mut new = ReleaseSpec { basis, rollback_to: None, ..old.clone() };
    match origin {
        Some(Origin { image, build, revision, pull_secret }) if is_deploy || image != old.image => {
            new = ReleaseSpec { image, build, revision, pull_secret, processes: resolved.unwrap_or_default(), ..new };
        }
        _ if new.basis.processes == old.basis.processes => {}
        _ if is_resize && sizes::differ_alone(&new.basis, &old.basis) => new.processes = sizes::resized(pass, &old)?,
        _ => new.processes = resolve(&old.image)?,
    }
    let is_restart = !new.basis.restart.is_empty() && new.basis.restart != old.basis.restart;
    let is_lost = || (is_restart || new.processes != old.processes) && Environment::find(pass, &old.env_hash).is_none();
    if is_deploy || new.basis.env != old.basis.env || is_lost() {
        new.env_hash = wanted.hash(pass);
    } else if new.basis.config != old.basis.config {
        new.env_hash = Environment::following(pass, &old.env_hash).hash(pass);
    }
    let globals = |basis: &Basis| basis.env.split('/').next().map(str::to_owned);
    new.reason = if is_deploy || is_restart || new.image != old.image {
        Reason::Deploy
    } else if new.processes != old.processes {
        Reason::Resize
    } else if new.env_hash == old.env_hash {
        return Ok(None);
    } else if new.basis.config == old.basis.config && globals(&new.basis) != globals(&old.basis) {
        Reason::Globals
    } else {
        Reason::Config
    };
    volumes::check(pass, &new.processes)?;
    quota::check_release(pass, &new.processes)?;
    Ok(Some(new))
}

/// The App's settings, without what `scale` and `resize` have left of a type that ran once and is gone.
fn settings(pass: &Pass<'_>, image: &Image) -> BTreeMap<String, Process> {
    let mut settings = pass.app.spec.processes.clone();
    settings.retain(|name, process| {
        let is_bare = Process { replicas: None, size: None, ..process.clone() } == Process::default();
        let has_run = pass.releases.iter().any(|release| release.spec.processes.contains_key(name));
        image.processes.contains_key(name)
            || (name == validate::WEB && image.processes.is_empty())
            || !(is_bare && has_run)
    });
    settings
}

/// Creating the Release allocates its number: of two controllers, one fails.
pub(super) fn create(pass: &mut Pass<'_>, spec: ReleaseSpec) -> State {
    let number = pass.status.latest_release.unwrap_or(0) + 1;
    let asker = asker(pass, &spec).and_then(|metadata| metadata.annotations.as_ref());
    let said = |name| asker?.get(name).map(|text| printable::line(text, 200));
    let spec = ReleaseSpec {
        app: pass.name.into(),
        number,
        env_secret: project::env_secret(pass.name, number),
        actor: said(annotation::ACTOR),
        note: said(annotation::RELEASE_NOTE),
        subject: said(annotation::SUBJECT),
        ..spec
    };
    let metadata = render::labelled(pass.metadata(project::release(pass.name, number)), label::RELEASE, number);
    pass.write(Write::Create(json!(Release { metadata, spec, status: None })));
    State::new(AppPhase::Deploying, "Deploying", format!("v{number} is made"))
}

/// The object whose annotations tell who asked for a release. They stay there, but speak of one request.
fn asker<'a>(pass: &Pass<'a>, spec: &ReleaseSpec) -> Option<&'a ObjectMeta> {
    let is_automatic = pass.builds.iter().any(|build| build.spec.automatic && Some(build.spec.number) == spec.build);
    let has_new_vars = pass.releases.last().is_some_and(|old| old.spec.basis.config != spec.basis.config);
    match spec.reason {
        Reason::Globals => None,
        Reason::Deploy if is_automatic => None,
        Reason::Config if has_new_vars => pass.secret(&project::config_secret(pass.name)).map(|found| &found.metadata),
        _ => Some(&pass.app.metadata),
    }
}
