//! Creates the next Release, with its number, who asked for it, and its annotations.

use bko_base::printable;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube_core::ResourceExt as _;
use serde_json::Value;

use super::config_vars;
use super::context::{Pass, State};
use super::environment::{self, Environment};
use super::{Write, attempts, commits, default_env, desired, kept_images, process_secrets, rehearsals, rollout};
use crate::api::{Commit, Reason, Release, ReleaseSpec, annotation, label};
use crate::update_point::UpdatePoint;
use crate::validate;
use crate::{project, render};

/// What a new release is made of.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Made {
    /// The App's settings.
    OfApp,
    /// An earlier release.
    OfRelease,
    /// The live release, ahead of a change that the App still asks for.
    Ahead,
}

/// Kubernetes would leave the name of a missing variable in the value that is made of it.
pub(super) fn create_if_filled(pass: &mut Pass<'_>, spec: ReleaseSpec, made: Made) -> State {
    let environment = Environment::find_bound(pass, &spec.env_hash, &spec.bindings);
    let refusal = environment.and_then(|found| config_vars::unfilled(pass, &spec, &found, config_vars::GOES_ON));
    refusal.unwrap_or_else(|| create_as(pass, spec, made))
}

/// Makes a release with the content of an earlier one.
pub(super) fn create(pass: &mut Pass<'_>, spec: ReleaseSpec) -> State {
    create_as(pass, spec, Made::OfRelease)
}

/// Creating the Release allocates its number: of two controllers, one fails.
fn create_as(pass: &mut Pass<'_>, spec: ReleaseSpec, made: Made) -> State {
    let settings = attempts::to_record(pass, &spec, made == Made::OfApp);
    let number = pass.status.latest_release.unwrap_or(0) + 1;
    let asker = asker(pass, &spec).and_then(|metadata| metadata.annotations.as_ref());
    let public = public_variables(pass, &spec);
    let said = |name| asker?.get(name).map(|text| printable::line(text, 200));
    let commit = commits::find(pass, &spec);
    let subject = said(annotation::SUBJECT).or_else(|| commits::subject(pass, &spec, commit.as_ref()));
    let spec = ReleaseSpec {
        app: pass.name.into(),
        number,
        env_secret: project::env_secret(pass.name, number),
        actor: said(annotation::ACTOR),
        note: said(annotation::RELEASE_NOTE),
        rollout: Some(desired::rollout(pass)),
        subject: subject.or_else(|| has_new_credentials(pass, &spec).then(|| renewal(pass, &public))),
        ..spec
    };
    let variables = Environment::find_bound(pass, &spec.env_hash, &spec.bindings);
    let variables = variables.unwrap_or_else(|| Environment::wanted(pass, &environment::config_vars(pass)));
    let spec = ReleaseSpec { default_env: default_env::resolve_in(pass, &spec, &variables), ..spec };
    let spec = match process_secrets::named(pass, spec, &variables) {
        Ok(spec) => spec,
        Err(state) => return state,
    };
    let mut metadata = render::labelled(pass.metadata(project::release(pass.name, number)), label::RELEASE, number);
    if !public.is_empty() {
        metadata.annotations.get_or_insert_default().insert(crate::bindings::PUBLIC_VARS.into(), public.join(","));
    }
    let kept = kept_images::names(pass, &spec);
    if !kept.is_empty() {
        metadata.annotations.get_or_insert_default().insert(annotation::KEPT_IMAGES.into(), kept.join(","));
    }
    if let Some(name) = super::image_names::find(pass, &spec) {
        metadata.annotations.get_or_insert_default().insert(annotation::IMAGE_NAME.into(), name);
    }
    Commit::write(commit.as_ref(), &mut metadata);
    if let Some((point, live)) = UpdatePoint::of(pass.app).zip(pass.release(pass.status.live_release)) {
        point.mark(&spec, &live.spec, &mut metadata);
    }
    if super::limited::is_limited(pass, &spec) {
        metadata.annotations.get_or_insert_default().insert(annotation::LIMITED.into(), "true".into());
    }
    rehearsals::stamp(pass, &spec, &mut metadata);
    let mut release = Release { metadata, spec, status: None };
    if let Some(settings) = settings {
        settings.record(&mut release);
    }
    if made == Made::Ahead {
        release.annotations_mut().insert(annotation::GOES_AHEAD.into(), "true".into());
    }
    if may_be_first_on_its_node(pass, &release.spec) {
        release.await_pull_secrets();
    }
    super::pod_defaults::add(pass, &mut release);
    pass.write(Write::create(&release));
    rollout::preparing(number)
}

/// A node has the pull secrets of the pods that it runs. A pod with a volume may end before its successor is made, and
/// so do the pods of an app that sleeps.
fn may_be_first_on_its_node(pass: &Pass<'_>, spec: &ReleaseSpec) -> bool {
    let live = pass.release(pass.status.live_release);
    let has_new_secret =
        live.is_none_or(|live| live.spec.pull_secret != spec.pull_secret) && spec.pull_secret.is_some();
    let has_volume = spec.processes.values().any(|process| !process.volumes.is_empty());
    let runs = |object: &Value| object["kind"] == "Deployment" && object["status"]["readyReplicas"].as_u64() > Some(0);
    let web = pass.app.spec.processes.get(validate::WEB);
    let may_sleep = pass.preview.is_some() || web.is_some_and(|web| web.sleep.is_some());
    let is_running = pass.observed.objects.iter().any(|object| runs(object));
    has_new_secret || has_volume || may_sleep || pass.observed.nodes > 1 || !is_running
}

fn public_variables(pass: &Pass<'_>, spec: &ReleaseSpec) -> Vec<String> {
    if spec.bindings.iter().all(|binding| binding.public_variable().is_none()) {
        return Vec::new();
    }
    let environment = Environment::find_bound(pass, &spec.env_hash, &spec.bindings);
    environment.map(|found| found.public(&spec.bindings)).unwrap_or_default()
}

/// The subject of a release whose add-ons are the same, and give other variables.
fn renewal(pass: &Pass<'_>, public: &[String]) -> String {
    let old = pass.base().map(|old| public_variables(pass, old)).unwrap_or_default();
    let added = public.iter().find(|name| !old.contains(name)).map(|name| format!("Add {name}"));
    let removed = old.iter().find(|name| !public.contains(name)).map(|name| format!("Remove {name}"));
    added.or(removed).unwrap_or_else(|| "New credentials".into())
}

fn has_new_credentials(pass: &Pass<'_>, spec: &ReleaseSpec) -> bool {
    spec.reason == Reason::Bind && pass.base().is_some_and(|old| old.bindings == spec.bindings)
}

/// The object whose annotations tell who asked for a release. They stay there, but speak of one request.
fn asker<'a>(pass: &Pass<'a>, spec: &ReleaseSpec) -> Option<&'a ObjectMeta> {
    let is_automatic = pass.builds.iter().any(|build| build.spec.automatic && Some(build.spec.number) == spec.build);
    let has_new_vars = pass.base().is_some_and(|old| old.basis.config != spec.basis.config);
    match spec.reason {
        Reason::Globals => None,
        Reason::Bind if has_new_credentials(pass, spec) => None,
        Reason::Deploy if is_automatic => None,
        Reason::Config if has_new_vars => pass.secret(&project::config_secret(pass.name)).map(|found| &found.metadata),
        _ => Some(&pass.app.metadata),
    }
}
