//! The config vars that an App needs: those that are generated, and those that a release waits for.
//!
//! The controller sees to both, so they hold however the App was written.

use std::collections::BTreeMap;

use bko_base::printable;
use k8s_openapi::ByteString;
use kube_core::ResourceExt as _;

use super::context::{Pass, State, Step, Stop, ask};
use super::environment::{self, Environment, Variables};
use super::{Question, generated, images, own_address};
use crate::api::{AppPhase, ConfigVar, Process, ReleaseSpec, annotation};
use crate::validate::config_vars::names;

/// So many names fit into a status, and so many descriptions beside them.
const NAMED: usize = 25;
const DESCRIBED: usize = 6;
/// The end of a deploy's hint about missing config vars.
pub(super) const GOES_ON: &str = "the deploy then continues automatically";

/// Variables that the App needs, and that nothing gives it.
pub(super) struct Missing {
    /// Names them, and the command that sets them.
    pub(super) state: State,
    /// Whether the latest release has one of them, which the next would take away.
    pub(super) are_in_use: bool,
}

fn is_bound(pass: &Pass<'_>, name: &str) -> bool {
    let mut all =
        pass.app.spec.bindings.iter().flat_map(|one| one.variables().into_iter().chain(one.public_variable()));
    all.any(|bound| bound == name)
}

/// The variables with the addresses of the app and of its sites.
fn addresses(pass: &Pass<'_>, processes: &BTreeMap<String, Process>) -> BTreeMap<String, String> {
    own_address::variables(pass).into_iter().chain(own_address::of_sites(pass, processes)).collect()
}

/// An empty value is what a sample `.env` leaves behind, and does not count.
fn is_set(pass: &Pass<'_>, wanted: &Environment, name: &str) -> bool {
    wanted.get(name).is_some_and(|value| !value.is_empty()) || is_bound(pass, name)
}

/// The required variables that `wanted` lacks. `then` ends the hint, and says what follows once they are set.
pub(super) fn missing(pass: &Pass<'_>, wanted: &Environment, then: &str) -> Option<Missing> {
    let (needs, mut lacking) = (&pass.app.spec.config, BTreeMap::<&str, Option<String>>::new());
    let address = addresses(pass, &pass.app.spec.processes);
    let exists = |name: &str| wanted.get(name).is_some() || is_bound(pass, name);
    for (name, need) in needs {
        if need.required && !is_set(pass, wanted, name) {
            lacking.insert(name, need.description.as_ref().map(|text| printable::line(text, 100)));
        }
        let parts = need.from.iter().filter(|_| !exists(name)).flat_map(|from| names(from));
        for part in parts.filter(|part| !exists(part) && !address.contains_key(*part)) {
            lacking.entry(part).or_insert_with(|| Some(format!("used by {name}")));
        }
    }
    lacking.retain(|name, _| !needs.get(*name).is_some_and(|need| need.generate));
    let latest = pass.base().filter(|_| !lacking.is_empty());
    let given = latest.and_then(|spec| Environment::find(pass, &spec.env_hash));
    let is_in_use = |name: &str| given.as_ref().and_then(|all| all.get(name)).is_some_and(|value| !value.is_empty());
    // A rollback has left behind the deploy that needs more.
    if latest.is_some_and(|spec| spec.basis.image == images::rolled_back(pass)) {
        lacking.retain(|name, _| is_in_use(name));
    }
    let are_in_use = lacking.keys().any(|name| is_in_use(name));
    (!lacking.is_empty()).then(|| Missing { state: refusal(pass.name, &lacking, then), are_in_use })
}

fn refusal(app: &str, lacking: &BTreeMap<&str, Option<String>>, then: &str) -> State {
    let described = |(name, about): (&&str, &Option<String>)| match about {
        Some(about) if lacking.len() <= DESCRIBED => format!("{name} ({about})"),
        _ => (*name).to_owned(),
    };
    let mut list = Vec::from_iter(lacking.iter().take(NAMED).map(described));
    list.extend((lacking.len() > NAMED).then(|| format!("and {} more", lacking.len() - NAMED)));
    let message = format!("the app needs config vars that are not set: {}", list.join(", "));
    let pairs = Vec::from_iter(lacking.keys().take(NAMED).map(|name| format!("{name}=VALUE"))).join(" ");
    let hint = format!("run `bko-install app config set {pairs} -a {app}`; {then}");
    State { hint: Some(hint), ..State::new(AppPhase::Failed, "MissingConfig", message) }
}

/// A variable that a new release needs and that its `environment` lacks, in spite of [`missing`]. That counts on every
/// variable which an add-on may give, and does not see the `from` of a release that a rollback has brought back.
pub(super) fn unfilled(pass: &Pass<'_>, spec: &ReleaseSpec, environment: &Environment, then: &str) -> Option<State> {
    let lacks = |name: &str| environment.get(name).is_none();
    let bucket = |name: &str| spec.bindings.iter().find(|one| one.public_variable().as_deref() == Some(name));
    let derived = spec.default_env.from.iter().filter(|(name, _)| lacks(name));
    let parts = derived.flat_map(|(name, from)| names(from).map(move |part| (part, Some(name))));
    let address = addresses(pass, &spec.processes);
    let parts = parts.filter(|(part, _)| !address.contains_key(*part));
    let is_current = spec.basis.image != images::rolled_back(pass);
    let required =
        pass.app.spec.config.iter().filter(|(name, need)| is_current && need.required && bucket(name).is_some());
    let (name, whole) = parts.chain(required.map(|(name, _)| (name.as_str(), None))).find(|(name, _)| lacks(name))?;
    let about = whole.map(|whole| format!("used by {whole}"));
    let Some(bucket) = bucket(name) else { return Some(refusal(pass.name, &BTreeMap::from([(name, about)]), then)) };
    let about = about.map(|about| format!(" ({about})")).unwrap_or_default();
    let message = format!("the app needs {name}{about}, which {bucket} provides only when browser access is on");
    let hint = format!("run `bko-install app bucket update {} --browsers -a {}`", bucket.name, pass.name);
    Some(State { hint: Some(hint), ..State::new(AppPhase::Failed, "MissingConfig", message) })
}

/// Those that are to be generated, and have no value yet.
fn to_generate<'a>(pass: &Pass<'a>, wanted: &Environment) -> Vec<(&'a str, &'a ConfigVar)> {
    let needs = pass.app.spec.config.iter().filter(|(name, need)| need.generate && !is_set(pass, wanted, name));
    needs.map(|(name, need)| (name.as_str(), need)).collect()
}

/// Values for those that are to be generated. A token is left out while its key is not set.
pub(super) fn generated_values(pass: &Pass<'_>, wanted: &Environment, seed: &[u8]) -> Variables {
    let (new, mut made) = (to_generate(pass, wanted), Variables::new());
    for (name, need) in new.iter().filter(|(_, need)| need.token.is_none()) {
        made.insert((*name).to_owned(), ByteString(generated::text(seed, name, need).into_bytes()));
    }
    for (name, token) in new.iter().filter_map(|(name, need)| Some((*name, need.token.as_ref()?))) {
        let key = made.get(&token.signed_with).map(|key| key.0.as_slice()).or(wanted.get(&token.signed_with));
        let Some(key) = key.filter(|key| !key.is_empty()) else { continue };
        let signed = generated::token(token, key, pass.now.as_second());
        made.insert(name.to_owned(), ByteString(signed.into_bytes()));
    }
    made
}

/// Ends the pass if it makes any. The write fails when somebody has changed the config vars meanwhile, so it never
/// replaces a value.
pub(super) fn generate(pass: &Pass<'_>, wanted: &Environment) -> Step {
    if to_generate(pass, wanted).is_empty() {
        return Ok(());
    }
    let Some(seed) = &pass.observed.answers.random else { return ask(Question::Random) };
    let made = generated_values(pass, wanted, seed);
    if made.is_empty() {
        return Ok(());
    }
    let (mut secret, new) = (environment::config_secret(pass), Vec::from_iter(made.keys().cloned()));
    secret.data.get_or_insert_default().extend(made);
    // They speak of the change before this one.
    let marks = secret.annotations_mut();
    marks.retain(|key, _| ![annotation::ACTOR, annotation::RELEASE_NOTE].contains(&key.as_str()));
    marks.insert(annotation::SUBJECT.into(), printable::line(&format!("Generate {}", new.join(", ")), 200));
    Err(Stop::Change(vec![environment::store(&secret)]))
}
