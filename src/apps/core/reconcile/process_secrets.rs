//! The Secret with the variables and files of one process.
//!
//! Its name is a keyed hash of its content, so releases share it until that changes. Its content follows from a Release
//! and that release's environment, so a lost one is made again.

use std::collections::{BTreeMap, BTreeSet};

use bko_base::{json, printable};
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;

use super::context::{Pass, State, Step, owns};
use super::environment::{self, Environment, Variables};
use super::{Write, rehearsals};
use crate::api::{AppPhase, Process, ReleaseSpec, label};
use crate::template::{self, Fault};
use crate::validate::{self, Problem};
use crate::{project, render};

/// The type of these Secrets, with the version of their keys.
const TYPE: &str = "shpyrd.io/process-v1";
/// So many names fit into a status.
const MOST_NAMED: usize = 25;

/// The names of variables without a value, each with the first process that uses it.
type Unset = BTreeMap<String, String>;

/// A variable of the app, as a process of the app's image would see it.
fn value_of(spec: &ReleaseSpec, environment: &Environment, name: &str) -> Option<String> {
    let stored = |name: &str| environment.get(name).map(|bytes| String::from_utf8_lossy(bytes).into_owned());
    render::app_variable(spec, &stored, name)
}

/// What the Secret of a process holds. Variables without a value are added to `unset`.
fn content(
    name: &str,
    process: &Process,
    value_of: &dyn Fn(&str) -> Option<String>,
    unset: &mut Unset,
) -> Result<Variables, Problem> {
    let wrong = |why: String| Problem::new("InvalidVariable", format!("processes.{name}: {why}"));
    let too_large = || wrong("its variables and files exceed 1 MiB, which is the size limit of a Secret".into());
    let (mut data, mut size) = (Variables::new(), 0);
    for entry in render::secret_entries(process) {
        let expanded = if entry.is_template { template::expand(entry.text, value_of) } else { Ok(entry.text.into()) };
        let text = match expanded {
            Ok(text) => text,
            Err(Fault::Unset(variables)) => {
                for variable in variables {
                    unset.entry(variable).or_insert_with(|| name.to_owned());
                }
                continue;
            }
            Err(Fault::Syntax(why)) => return Err(wrong(format!("{}: {why}", printable::line(entry.name, 200)))),
            Err(Fault::TooLong) => return Err(too_large()),
        };
        if entry.is_variable {
            validate::value(entry.name, text.as_bytes()).map_err(wrong)?;
        }
        size += text.len();
        if size > template::LONGEST_RESULT {
            return Err(too_large());
        }
        data.insert(entry.stored_key(value_of), ByteString(text.into_bytes()));
    }
    Ok(data)
}

/// The content by process, for those that have any. The state says what holds the release back.
fn contents(
    pass: &Pass<'_>,
    spec: &ReleaseSpec,
    environment: &Environment,
) -> Result<BTreeMap<String, Variables>, State> {
    let (mut all, mut unset) = (BTreeMap::new(), Unset::new());
    for (name, process) in &spec.processes {
        let data = content(name, process, &|variable| value_of(spec, environment, variable), &mut unset)?;
        all.extend((!data.is_empty()).then(|| (name.clone(), data)));
    }
    if unset.is_empty() { Ok(all) } else { Err(refusal(pass.name, &unset)) }
}

fn refusal(app: &str, unset: &Unset) -> State {
    let named = || unset.iter().take(MOST_NAMED);
    let mut list = Vec::from_iter(named().map(|(variable, process)| format!("{variable} (used by {process})")));
    list.extend((unset.len() > MOST_NAMED).then(|| format!("and {} more", unset.len() - MOST_NAMED)));
    let message = format!("the app needs config vars that are not set: {}", list.join(", "));
    let pairs = Vec::from_iter(named().map(|(variable, _)| format!("{variable}=VALUE"))).join(" ");
    let hint = format!("run `bko-install app config set {pairs} -a {app}`, or give a default as in ${{NAME:-default}}");
    State { hint: Some(hint), ..State::new(AppPhase::Failed, "MissingConfig", message) }
}

fn secret_name(pass: &Pass<'_>, process: &str, data: &Variables) -> String {
    let hash = environment::keyed(pass, &json::to_value(&(TYPE, data)));
    format!("{}-{}", project::workload(pass.name, process), &hash[..16])
}

/// The release with the names of its processes' Secrets. Its `default_env` must be resolved.
pub(super) fn named(pass: &Pass<'_>, mut spec: ReleaseSpec, environment: &Environment) -> Result<ReleaseSpec, State> {
    for (process, data) in contents(pass, &spec, environment)? {
        let name = secret_name(pass, &process, &data);
        spec.resolved.entry(process).or_default().secret = Some(name);
    }
    Ok(spec)
}

/// Each process of a release that has a Secret, with its name.
pub(super) fn names(spec: &ReleaseSpec) -> impl Iterator<Item = (&str, &str)> {
    spec.resolved.iter().filter_map(|(process, resolved)| Some((process.as_str(), resolved.secret.as_deref()?)))
}

fn is_intact(pass: &Pass<'_>, process: &str, name: &str) -> bool {
    let data = pass.secret(name).and_then(|secret| secret.data.as_ref());
    data.is_some_and(|data| secret_name(pass, process, data) == name)
}

/// Whether all Secrets of a release's processes are there, and hold what their names say.
pub(super) fn exist(pass: &Pass<'_>, spec: &ReleaseSpec) -> bool {
    names(spec).all(|(process, name)| is_intact(pass, process, name))
}

/// Creates those that are missing.
pub(super) fn keep(pass: &mut Pass<'_>, spec: &ReleaseSpec, environment: &Environment) {
    for (process, data) in contents(pass, spec, environment).unwrap_or_default() {
        let name = secret_name(pass, &process, &data);
        // The live and the coming release may share it.
        let is_planned = pass.plan.writes.iter().any(|write| write.kind() == "Secret" && write.name() == name);
        if is_planned || is_intact(pass, &process, &name) {
            continue;
        }
        if let Some(other) = pass.secret(&name) {
            pass.delete(other);
        }
        let metadata = render::labelled(pass.metadata(name), label::PROCESS, process);
        let (type_, immutable) = (Some(TYPE.to_owned()), Some(true));
        pass.write(Write::create(&Secret { metadata, type_, immutable, data: Some(data), ..Secret::default() }));
    }
}

/// Deletes those that neither a release nor a running rehearsal names.
pub(super) fn prune(pass: &mut Pass<'_>) -> Step {
    let (app, observed) = (pass.app, pass.observed);
    let of_releases = pass.releases.iter().copied().flat_map(|release| names(&release.spec));
    let used = BTreeSet::from_iter(of_releases.map(|(_, name)| name));
    let is_own = |secret: &&Secret| secret.type_.as_deref() == Some(TYPE) && owns(&app.metadata, &secret.metadata);
    for secret in observed.secrets.iter().filter(is_own) {
        let name = secret.metadata.name.as_deref().unwrap_or_default();
        if !used.contains(name) && !is_rehearsed(pass, name)? {
            pass.delete(secret);
        }
    }
    Ok(())
}

fn is_rehearsed(pass: &Pass<'_>, secret: &str) -> Step<bool> {
    if pass.status.dry_run.is_none() {
        return Ok(false);
    }
    let mut running = rehearsals::all(pass)?.into_iter().filter(|one| !one.phase().has_ended());
    Ok(running.any(|one| names(&one.spec.candidate).any(|(_, name)| name == secret)))
}
