//! The add-ons of the next release, and the values of their variables.
//!
//! Values are taken only from an add-on that is ready. While one that the app already has is not, its variables keep
//! their values. So only a new binding waits, and an add-on that restarts changes nothing.

use std::collections::BTreeMap;

use bko_base::{condition, json};
use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;

use super::Question;
use super::context::{POLL_INTERVAL, Pass, State, Step, ask, hash, label};
use crate::api::{AppPhase, Basis, Binding, READY, ReadySubject, annotation};
use crate::bindings::{Addon, AddonKind, PUBLIC_ENDPOINT};
use crate::project;

type Values = BTreeMap<String, ByteString>;

/// Bindings, resolved.
pub(super) struct Bound {
    pub(super) bindings: Vec<Binding>,
    pub(super) values: Values,
    /// For [`Basis::bindings`].
    pub(super) basis: String,
}

/// Asks for the add-ons if the project shows a sign of any. Nothing watches them, so one that is not ready is polled.
pub(super) fn observe(pass: &mut Pass<'_>) -> Step {
    let is_of_server = |secret: &Secret| {
        AddonKind::ALL.iter().any(|kind| kind.has_server() && label(&secret.metadata, kind.label()).is_some())
    };
    let has_addons = !pass.app.spec.bindings.is_empty()
        || pass.releases.iter().any(|release| !release.spec.bindings.is_empty())
        || pass.observed.secrets.iter().any(is_of_server);
    if has_addons && pass.observed.answers.addons.is_none() {
        return ask(Question::Addons);
    }
    let mut latest = pass.releases.last().into_iter().flat_map(|release| &release.spec.bindings);
    if latest.any(|binding| !addon(pass, binding).is_some_and(is_ready)) {
        pass.again(10 * POLL_INTERVAL);
    }
    Ok(())
}

/// Those of the App for a deploy, or if somebody has asked anew. Else those of the latest release, which a rollback may
/// have brought back.
pub(super) fn next(pass: &mut Pass<'_>, is_deploy: bool) -> Result<Bound, State> {
    let kept = pass.base().filter(|old| !is_deploy && parts(&old.basis).0 == request(pass));
    let app = pass.app;
    resolve(pass, kept.map_or(&app.spec.bindings, |old| &old.bindings))
}

/// The state tells what is waited for, or what is wrong.
pub(super) fn resolve(pass: &mut Pass<'_>, bindings: &[Binding]) -> Result<Bound, State> {
    let open = bindings.iter().filter(|binding| settled(pass, binding).is_none());
    if let Some(state) = open.map(|one| obstacle(pass, one)).min_by_key(|state| state.phase != AppPhase::Failed) {
        pass.again(if state.phase == AppPhase::Failed { 5 * POLL_INTERVAL } else { POLL_INTERVAL });
        return Err(state);
    }
    let values = Values::from_iter(bindings.iter().filter_map(|binding| settled(pass, binding)).flatten());
    let mut basis = request(pass);
    if !values.is_empty() {
        let keyed = project::keyed(&pass.settings.key, &format!("bindings {} {}", pass.id, json::to_value(&values)));
        basis = format!("{basis}/{}", &keyed[..32]);
    }
    Ok(Bound { bindings: bindings.to_vec(), values, basis })
}

/// The `basis.bindings` of the App's request, with the values that `old` has.
pub(super) fn with_values_of(pass: &Pass<'_>, old: &Basis) -> String {
    match parts(old).1 {
        "" => request(pass),
        values => format!("{}/{values}", request(pass)),
    }
}

/// Whether the variables of bindings differ.
pub(super) fn differ(new: &Basis, old: &Basis) -> bool {
    parts(new).1 != parts(old).1
}

/// The values that a release with these bindings may just have been made of. An add-on may have stopped being ready.
pub(super) fn candidates(pass: &Pass<'_>, bindings: &[Binding]) -> Vec<Values> {
    let all = |of: fn(&Pass<'_>, &Binding) -> Option<Values>| {
        Values::from_iter(bindings.iter().filter_map(|binding| of(pass, binding)).flatten())
    };
    let mut found = vec![all(settled), all(stored)];
    found.dedup();
    found
}

/// The hashes of the request and of the values.
fn parts(basis: &Basis) -> (&str, &str) {
    basis.bindings.split_once('/').unwrap_or((&basis.bindings, ""))
}

/// Empty for an App that has never had a binding.
fn request(pass: &Pass<'_>) -> String {
    match (&pass.app.spec.bindings[..], pass.annotation(annotation::BOUND_AT)) {
        ([], "") => String::new(),
        asked => hash(&json::to_value(&asked)),
    }
}

pub(super) fn addon<'a>(pass: &Pass<'a>, binding: &Binding) -> Option<&'a Addon> {
    let all = pass.observed.answers.addons.as_ref()?.get(&binding.addon_kind()?)?;
    all.iter().find(|addon| addon.metadata.name.as_ref() == Some(&binding.name))
}

pub(super) fn is_ready(addon: &Addon) -> bool {
    addon.status.phase.as_deref() == Some("Ready") && addon.metadata.deletion_timestamp.is_none()
}

fn settled(pass: &Pass<'_>, binding: &Binding) -> Option<Values> {
    let present = stored(pass, binding).filter(|_| addon(pass, binding).is_some_and(is_ready));
    present.or_else(|| released(pass, binding))
}

/// As the add-on's Secret has them.
fn stored(pass: &Pass<'_>, binding: &Binding) -> Option<Values> {
    let secret = addon(pass, binding)?.status.credentials_secret.as_ref()?;
    let value = |start, key| Some(ByteString(format!("{start}{}", pass.secret_text(secret, key)?).into_bytes()));
    let public = binding.public_variable().zip(value("", PUBLIC_ENDPOINT).filter(|url| !url.0.is_empty()));
    let always = binding.sources().into_iter().map(|(name, start, key)| Some((name, value(start, key)?)));
    always.chain(public.map(Some)).collect()
}

/// As the live release has them, or a later one.
fn released(pass: &Pass<'_>, binding: &Binding) -> Option<Values> {
    let oldest = pass.status.live_release.or(pass.status.latest_release);
    let recent = pass.releases.iter().rev().map(|release| &release.spec).take_while(|spec| Some(spec.number) >= oldest);
    let secret =
        recent.filter(|spec| spec.bindings.contains(binding)).find_map(|spec| pass.secret(&spec.env_secret))?;
    let data = secret.data.as_ref()?;
    // A config var may have that name.
    let bound = secret.metadata.annotations.as_ref().and_then(|all| all.get(annotation::BOUND_VARS));
    let public = binding.public_variable().filter(|name| bound.is_some_and(|all| all.split(',').any(|it| it == name)));
    binding.variables().into_iter().chain(public).map(|name| Some((name.clone(), data.get(&name)?.clone()))).collect()
}

pub(super) fn why_not_ready(addon: &Addon) -> &str {
    condition::find(&addon.status.conditions, READY).map_or("the add-on is about to be set up", |ready| &ready.message)
}

fn obstacle(pass: &Pass<'_>, binding: &Binding) -> State {
    let (name, verb) = (&binding.name, binding.addon_kind().map_or("", AddonKind::verb));
    // The release of a rollback may name one that the App no longer has.
    let is_attached = pass.app.spec.bindings.iter().any(|attached| attached.name == *name);
    let detach = if is_attached { format!(", or run `app detach {name}`") } else { String::new() };
    let failed = |reason, what: String, cure: String| {
        State::new(AppPhase::Failed, reason, format!("{binding} {what}: {cure}{detach}"))
    };
    let Some(addon) = addon(pass, binding).filter(|addon| addon.metadata.deletion_timestamp.is_none()) else {
        let what = if addon(pass, binding).is_some() { "is being deleted" } else { "does not exist" };
        return failed("AddonMissing", what.into(), format!("create it with `app {verb} create {name}`"));
    };
    let (ready, phase) = (condition::find(&addon.status.conditions, READY), addon.status.phase.as_deref());
    let why = if is_ready(addon) { "the add-on's Secret is missing or incomplete" } else { why_not_ready(addon) };
    let since = ready.map(|ready| &ready.last_transition_time).or(addon.metadata.creation_timestamp.as_ref());
    let (limit, cure) = (pass.rollout_deadline(), format!("fix it (see `app {verb} info {name}`)"));
    match phase {
        Some("Failed") => failed("AddonFailed", format!("has failed ({why})"), cure),
        // A restore takes as long as its data needs.
        _ if phase != Some("Restoring") && pass.age(since) >= limit => {
            failed("AddonNotReady", format!("is not ready after {limit} s ({why})"), cure)
        }
        _ => waiting_for(binding, why),
    }
}

/// The state of a release that waits for an add-on. `why` says why that is not ready.
pub(super) fn waiting_for(binding: &Binding, why: &str) -> State {
    let subject =
        ReadySubject { addon: Some(binding.to_string()), detail: Some(why.into()), ..ReadySubject::default() };
    State::new(AppPhase::Pending, "WaitingForAddon", format!("the release waits for {binding}: {why}")).about(subject)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_addon_without_a_status_is_explained_in_plain_words() {
        assert_eq!(why_not_ready(&Addon::default()), "the add-on is about to be set up");
    }
}
