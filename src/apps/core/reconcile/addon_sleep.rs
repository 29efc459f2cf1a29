//! When the add-ons of a preview may sleep, and the wait for them before its code runs. See [`crate::preview::sleep`].

use bko_base::condition;
use bko_workload::pod;
use k8s_openapi::api::core::v1::Pod;

use super::context::{POLL_INTERVAL, Pass, State, Step, ask, label};
use super::{Question, bindings, status};
use crate::api::{self, AppPhase, READY, Release};
use crate::bindings::{Addon, AddonKind};
use crate::preview::sleep::{self, IDLE};

/// How long the add-ons of a new preview wait for its first release, in seconds. After that they free their memory,
/// which its build may be waiting for.
const FIRST_RELEASE_TIMEOUT: i64 = 600;

/// Keeps the App's condition [`IDLE`]. The route must have been decided.
pub(super) fn decide(pass: &mut Pass<'_>) -> Step {
    let mut addons = pass.observed.answers.addons.iter().flatten();
    let has_servers = addons.any(|(kind, all)| kind.has_server() && !all.is_empty());
    if pass.preview.is_some() && has_servers && is_unused(pass)? {
        let message = "the preview's databases are asleep until a request, a release or a command needs them";
        condition::set(&mut pass.status.conditions, condition::new(IDLE, true, IDLE, message, None, pass.now));
    } else {
        pass.status.conditions.retain(|condition| condition.type_ != IDLE);
    }
    Ok(())
}

fn is_unused(pass: &mut Pass<'_>) -> Step<bool> {
    let has_release = pass.status.target_release.is_some();
    if (has_release && !pass.is_asleep) || (pass.coming_release().is_some() && !pass.is_release_held()) {
        return Ok(false);
    }
    let left = FIRST_RELEASE_TIMEOUT - pass.age(pass.app.metadata.creation_timestamp.as_ref());
    let as_new = (!has_release && left > 0).then_some(left.unsigned_abs());
    if let Some(seconds) = sleep::in_use_for(pass.app, pass.now).max(as_new) {
        pass.again(seconds);
        return Ok(false);
    }
    // A scheduled run needs its database to the end, and so does an instance that is shutting down.
    let is_client = |pod: &Pod| {
        label(&pod.metadata, api::label::PROCESS).is_some() && !matches!(pod::phase(pod), "Succeeded" | "Failed")
    };
    if !sleep::is_idle(pass.app) && pass.pods()?.iter().any(is_client) {
        pass.again(10 * POLL_INTERVAL);
        return Ok(false);
    }
    Ok(true)
}

/// Wakes the add-ons by a write of its own, for a pass that writes no other status.
pub(super) fn wake(pass: &mut Pass<'_>) {
    if let Some(mut stored) = pass.app.status.clone().filter(|_| sleep::is_idle(pass.app)) {
        stored.conditions.retain(|condition| condition.type_ != IDLE);
        pass.write(status::write(pass.app, stored));
    }
}

/// Describes the server that a preview's release must wait for. Many apps exit if their database is down at the start.
pub(super) fn awaited(pass: &mut Pass<'_>, release: Option<&Release>) -> Step<Option<State>> {
    let release = release.filter(|_| pass.preview.is_some());
    let all = release.into_iter().flat_map(|release| &release.spec.bindings);
    for binding in all.filter(|binding| binding.addon_kind().is_some_and(AddonKind::has_server)) {
        if pass.observed.answers.addons.is_none() {
            return ask(Question::Addons);
        }
        let why = match bindings::addon(pass, binding) {
            Some(addon) if sleep::is_idle(pass.app) || sleep::is_sleeping(&addon.status) => "the add-on is waking up",
            Some(addon) if is_starting(pass, addon) => bindings::why_not_ready(addon),
            _ => continue,
        };
        pass.again(POLL_INTERVAL);
        return Ok(Some(bindings::waiting_for(binding, why)));
    }
    Ok(None)
}

/// Whether a server starts or waits for memory, and has done so for less than a rollout may take.
fn is_starting(pass: &Pass<'_>, addon: &Addon) -> bool {
    condition::find(&addon.status.conditions, READY).is_some_and(|ready| {
        (addon.status.phase.as_deref() == Some("Pending") || ready.reason == "Unschedulable")
            && pass.age(Some(&ready.last_transition_time)) < pass.rollout_deadline()
    })
}

/// Corrects the state of a waking preview, whose Deployments look complete while they wait at zero instances.
pub(super) fn explain(pass: &mut Pass<'_>, state: State) -> Step<State> {
    if !pass.is_waking || state.phase != AppPhase::Running {
        return Ok(state);
    }
    let release = pass.release(pass.status.target_release);
    Ok(awaited(pass, release)?.map_or(state, |wait| State {
        phase: AppPhase::Deploying,
        reason: "Waking".into(),
        ..wait
    }))
}
