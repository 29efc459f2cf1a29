//! The settings of a Release that has no record of them, as those of earlier versions have none.
//!
//! A part of the App whose hash the Release has stays as it is. The others are derived from the Release's content.

use std::collections::{BTreeMap, BTreeSet};

use bko_base::json;
use kube_core::ResourceExt as _;
use serde_json::Value;

use super::context::Pass;
use super::environment::{self, Environment, Variables};
use super::{desired, health_checks, images, schedules};
use crate::api::{Binding, BuildSettings, Process, ReleaseSpec, Variable, annotation};
use crate::attempt::ReleaseSettings;
use crate::{credentials, validate};

type Processes = BTreeMap<String, Process>;

/// A process has at most one of these two fields.
const SIZE: [&str; 2] = ["size", "resources"];

/// None if a part cannot be known for sure. The bindings are the App's.
pub(super) fn derive(pass: &Pass<'_>, release: &ReleaseSpec) -> Option<ReleaseSettings> {
    let mut settings = ReleaseSettings::of(pass.app);
    let (now, then) = (desired::basis(pass, &Variables::new(), images::request(pass)), &release.basis);
    // A rollback has the hashes of the App that asked for it, and other content.
    let is_rollback = images::is_rollback(then);
    if is_rollback || !then.image.starts_with(&now.image) {
        derive_origin(pass, release, &mut settings)?;
    }
    if is_rollback || now.processes != then.processes {
        settings.spec.processes = processes(pass, release)?;
    }
    if is_rollback || now.env != then.env {
        settings.spec.env = variables(pass, release)?;
        settings.spec.compatibility = release.default_env.compatibility;
        settings.spec.config.values_mut().for_each(|need| need.from = None);
        for (name, from) in &release.default_env.from {
            settings.spec.config.entry(name.clone()).or_default().from = Some(from.clone());
        }
    }
    Some(settings)
}

/// The source of the release's Build, or else its image by digest.
fn derive_origin(pass: &Pass<'_>, release: &ReleaseSpec, settings: &mut ReleaseSettings) -> Option<()> {
    let (present, reference) = (settings.clone(), &release.app_image().reference);
    let spec = &mut settings.spec;
    if release.build.is_some() {
        let build = pass.builds.iter().find(|build| Some(build.spec.number) == release.build)?;
        let mut source = build.spec.source.clone();
        // The controller has added the login and the architectures.
        if let Some(git) = &mut source.git {
            git.credentials_secret.take_if(|name| name.as_str() == credentials::SECRET);
        }
        spec.build = BuildSettings { arch: present.spec.build.arch.clone(), ..build.spec.settings.clone() };
        (spec.source, spec.image) = (Some(source), None);
        settings.settings_of = build.annotations().get(annotation::SETTINGS_OF).cloned();
    } else {
        let pinned = pass.status.image.as_ref().filter(|pinned| pinned.basis == images::request(pass));
        let written = spec.image.take().filter(|_| pinned.is_some_and(|pinned| pinned.image.reference == *reference));
        spec.image = (!release.is_imageless()).then(|| written.unwrap_or_else(|| reference.clone()));
        (spec.source, settings.settings_of) = (None, None);
    }
    if settings.branch().is_none() || settings.branch() != present.branch() {
        settings.following = None;
    }
    Some(())
}

/// The variables of the release that are neither config vars, nor from add-ons, nor the installation's.
fn variables(pass: &Pass<'_>, release: &ReleaseSpec) -> Option<Vec<Variable>> {
    // The hash covers the names of the config vars, so none of their values can get into the spec.
    let secret = pass.secret(&release.env_secret).filter(|it| Environment::of(it).hash(pass) == release.env_hash)?;
    let listed = [annotation::CONFIG_VARS, annotation::BOUND_VARS].map(|key| secret.annotations().get(key));
    let listed = listed.into_iter().flatten().flat_map(|names| names.split(',')).map(str::to_owned);
    let hidden = BTreeSet::from_iter(listed.chain(release.bindings.iter().flat_map(Binding::variables)));
    let (globals, mut plain) = (environment::globals(pass), secret.data.clone().unwrap_or_default());
    plain.retain(|name, value| !hidden.contains(name) && globals.get(name) != Some(&*value));
    let mut all = Vec::from_iter(pass.app.spec.env.iter().filter(|one| hidden.contains(&one.name)).cloned());
    for (name, value) in plain {
        all.push(Variable { name, value: String::from_utf8(value.0).ok()? });
    }
    // In the App's order, so that equal variables are no change.
    all.sort_by_key(|one| pass.app.spec.env.iter().position(|old| old.name == one.name).unwrap_or(usize::MAX));
    Some(all)
}

/// The App's processes, with each field fixed that resolves to something else than the release has. A field is left
/// out where its default fits, since a resolved command or port would hide that of the next image.
fn processes(pass: &Pass<'_>, release: &ReleaseSpec) -> Option<Processes> {
    let mut given = pass.app.spec.processes.clone();
    given.retain(|name, _| release.processes.contains_key(name));
    for (name, released) in &release.processes {
        let is_of_image = name == validate::WEB || release.app_image().processes.contains_key(name);
        if let Some(process) = given.get_mut(name) {
            (process.image, process.build) = (released.image.clone(), released.build.clone());
        } else if released.has_own_image() || !is_of_image {
            given.insert(name.clone(), Process { size: None, resources: None, ..released.clone() });
        }
    }
    // One default may depend on another field, as the health check does on the port.
    for (name, released) in release.processes.iter().chain(&release.processes) {
        let (wanted, found) = (fields(released), fields(resolve(pass, release, &given)?.get(name)?));
        let names = [&wanted, &found].into_iter().filter_map(Value::as_object).flat_map(|all| all.keys());
        for field in BTreeSet::from_iter(names).into_iter().filter(|field| wanted[*field] != found[*field]) {
            let alone = [field.as_str()];
            let group: &[&str] = if SIZE.contains(&alone[0]) { &SIZE } else { &alone };
            if let Some(better) = with_fixed_fields(pass, release, &given, name, group) {
                given = better;
            }
        }
    }
    let all = |processes: &Processes| Vec::from_iter(processes.iter().map(|(name, one)| (name.clone(), fields(one))));
    (all(&resolve(pass, release, &given)?) == all(&release.processes)).then_some(given)
}

/// The processes in which the fields `group` of one resolve as in the release: without any of them, or with one.
fn with_fixed_fields(
    pass: &Pass<'_>,
    release: &ReleaseSpec,
    given: &Processes,
    name: &str,
    group: &[&str],
) -> Option<Processes> {
    let wanted = fields(release.processes.get(name)?);
    let mut choices = [None].into_iter().chain(group.iter().copied().map(Some));
    choices.find_map(|taken| {
        let mut process = json::to_value(&given.get(name).cloned().unwrap_or_default());
        process.as_object_mut()?.retain(|field, _| !group.contains(&field.as_str()));
        if let Some(field) = taken {
            process[field] = wanted.get(field)?.clone();
        }
        let mut trial = given.clone();
        trial.insert(name.to_owned(), json::from_value(&process).ok()?);
        let found = fields(resolve(pass, release, &trial)?.get(name)?);
        group.iter().all(|field| found[*field] == wanted[*field]).then_some(trial)
    })
}

/// A process as JSON, without what changes at once and makes no release.
fn fields(process: &Process) -> Value {
    json::to_value(&Process { replicas: None, autoscale: None, sleep: None, ..process.clone() })
}

/// These processes with the defaults that the images of the release give them.
fn resolve(pass: &Pass<'_>, release: &ReleaseSpec, given: &Processes) -> Option<Processes> {
    let (past, mut all) = (desired::past(pass), Processes::new());
    for (name, process) in given.iter().filter(|(_, process)| process.has_own_image()) {
        let process = validate::with_image_defaults(name, process, release.image_of(name));
        all.insert(name.clone(), validate::sized(name, process, pass.config, past.image_defaults).ok()?);
    }
    if !release.is_imageless() {
        all.extend(past.resolve(given, release.app_image(), pass.config).ok()?);
    }
    Some(health_checks::with_host(pass, schedules::with_timeouts(pass, all)))
}
