//! Whether `web` sleeps. The [`SleepState`] of the Ingress is the one truth, and the Deployment follows it.
//!
//! Two objects cannot be written at once, so each sleep has a number. The Deployment goes to zero only for a sleep
//! from which it was not woken yet, and the check comes off only after the Deployment has recorded the waking. A late
//! write to zero then fails by its resource version.

use std::collections::BTreeMap;
use std::time::Duration;

use bko_base::json;
use bko_base::object::Live;
use bko_workload::live::{self, LiveExt as _};
use k8s_openapi::api::apps::v1::DeploymentStatus;
use serde_json::Value;

use super::{paths, web};
use crate::api::{self, Protocol};
use crate::edge::SleepState::{self, Asleep, Awake, Drowsy, Waking};
use crate::edge::{Traffic, annotation};
use crate::reconcile::context::{Pass, Step, ask, hash};
use crate::reconcile::workloads::{Dormancy, number};
use crate::reconcile::{Question, Write, addon_sleep, replicas};
use crate::validate::{self, WEB};

/// Seconds for the nodes to learn of a new endpoint. Only `h2c` waits for them, since it has no retry.
const PROPAGATION: i64 = 3;

#[derive(Default)]
pub(super) struct Sleep {
    state: Option<SleepState>,
    number: i64,
    pub(super) dormancy: Dormancy,
}

impl Sleep {
    /// Of an app whose requests nobody could hold.
    pub(super) fn never(pass: &Pass<'_>) -> Self {
        Self { dormancy: Dormancy { woken: woken(pass), ..Dormancy::default() }, ..Self::default() }
    }

    /// Whether the routes of the app and of its sites have the waking check.
    pub(super) fn has_check(&self) -> bool {
        self.state.is_some()
    }

    /// Those of the Ingress.
    pub(super) fn annotations(&self, pass: &Pass<'_>) -> BTreeMap<&'static str, String> {
        let all = [
            (annotation::RESUMING, settings(pass).and_then(|it| it.resuming).filter(|how| how == "page")),
            (annotation::SLEEP, self.state.map(|state| state.as_str().to_owned())),
            (annotation::SLEEP_NUMBER, self.state.map(|_| self.number.to_string())),
            (annotation::SLEEP_BASIS, matches!(self.state, Some(Drowsy | Asleep)).then(|| basis(pass))),
        ];
        all.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
    }

    /// Wakes the Deployment as it is, if somebody has deleted the Release that it is made of.
    pub(super) fn revival(&self, pass: &Pass<'_>) -> Option<Write> {
        let live = web::object(pass, "Deployment").filter(|_| self.dormancy.is_waking && is_release_lost(pass))?;
        let mut new = live.0.clone();
        new["spec"]["replicas"] = web::replicas(pass)?.max(1).into();
        live::annotate(&mut new, annotation::WOKEN, Some(self.dormancy.woken?.to_string()));
        (new != *live.0).then_some(Write::Update(new))
    }
}

pub(super) fn decide(pass: &mut Pass<'_>, ingress: Option<&Value>) -> Step<Sleep> {
    let wanted = web::process(pass, pass.status.target_release).map_or(0, |web| replicas::wanted(pass, WEB, web));
    let (ingress, woken) = (ingress.unwrap_or(&Value::Null), woken(pass));
    let has_check = Live(ingress).annotation(annotation::SLEEP).is_some();
    if wanted == 0 && !(has_check && is_release_lost(pass)) {
        return Ok(Sleep::never(pass));
    }
    let number = number(ingress, annotation::SLEEP_NUMBER).unwrap_or(woken.unwrap_or(0) + 1);
    let state = next(pass, Live(ingress), woken >= Some(number))?;
    // An instance that is about to be stopped still counts as ready, so the way down is finished first.
    let is_down = state == Some(Asleep) || (state == Some(Waking) && is_at_rest(pass) && is_stopping(pass));
    let is_down = is_down || (state == Some(Waking) && waits_for_addons(pass)?);
    let is_waking = state == Some(Waking) && !is_down;
    (pass.is_asleep, pass.is_waking) = (state == Some(Asleep), state == Some(Waking));
    let woken = woken.max(is_waking.then_some(number));
    Ok(Sleep { state, number, dormancy: Dormancy { is_down, is_waking, woken } })
}

/// Whether the processes of a waking preview stay at zero for its add-ons. A rollout has already waited for them.
fn waits_for_addons(pass: &mut Pass<'_>) -> Step<bool> {
    let is_stopped = web::replicas(pass) == Some(0) && pass.status.rolling_since.is_none();
    let release = pass.release(pass.status.target_release).filter(|_| is_stopped);
    Ok(addon_sleep::awaited(pass, release)?.is_some())
}

/// `is_woken` says whether the Deployment has recorded the end of the Ingress's sleep.
fn next(pass: &mut Pass<'_>, ingress: Live<'_>, is_woken: bool) -> Step<Option<SleepState>> {
    let is_undisturbed = ingress.annotation(annotation::SLEEP_BASIS) == Some(basis(pass).as_str());
    let is_at_zero = web::replicas(pass) == Some(0);
    Ok(match ingress.annotation(annotation::SLEEP).and_then(SleepState::parse) {
        // The Ingress was lost, or the app was scaled up from zero.
        None if is_at_zero && settings(pass).is_some() => Some(Waking),
        None => (traffic(pass, None)? != Traffic::Busy).then_some(Drowsy),
        Some(Drowsy) if !is_undisturbed => None,
        Some(Drowsy) => match traffic(pass, ingress.version())? {
            Traffic::Busy => None,
            Traffic::Idle => Some(Drowsy),
            Traffic::Checked => Some(Asleep),
        },
        Some(Asleep) if is_undisturbed && !is_woken && idle_time(pass).is_some() => Some(Asleep),
        Some(Asleep) => Some(Waking),
        Some(Waking) => (!is_woken || !serves(pass)).then_some(Waking),
        Some(Awake) => (!serves(pass)).then_some(Awake),
    })
}

/// A preview sleeps whatever its spec says.
fn settings(pass: &Pass<'_>) -> Option<api::Sleep> {
    let own = pass.app.spec.processes.get(WEB).and_then(|web| web.sleep.clone());
    let Some(terms) = &pass.preview else { return own };
    Some(api::Sleep { after: Some(terms.sleep_after.clone()), ..own.unwrap_or_default() })
}

fn is_release_lost(pass: &Pass<'_>) -> bool {
    pass.status.target_release.is_some() && pass.release(pass.status.target_release).is_none()
}

fn woken(pass: &Pass<'_>) -> Option<i64> {
    number(web::object(pass, "Deployment")?.0, annotation::WOKEN)
}

/// Changes with each deploy, restart and scaling, whose outcome only running instances can show.
fn basis(pass: &Pass<'_>) -> String {
    let scaled = pass.app.spec.processes.iter().map(|(name, process)| (name, process.replicas, &process.autoscale));
    let request = pass.annotation(api::annotation::REQUEST);
    hash(&json::to_value(&(&pass.app.metadata.uid, pass.status.latest_release, Vec::from_iter(scaled), request)))
}

fn is_at_rest(pass: &Pass<'_>) -> bool {
    let status = &pass.status;
    let is_coming = pass.coming_release().is_some() && !pass.is_release_held();
    status.target_release == status.live_release && status.rolling_since.is_none() && !is_coming
}

/// After how long without requests the app sleeps, if it may now.
fn idle_time(pass: &Pass<'_>) -> Option<Duration> {
    validate::sleep(&settings(pass)?).ok().filter(|_| is_at_rest(pass) && !pass.app.spec.maintenance)
}

/// An app whose instances are not well counts as busy. Sleep would hide what is wrong.
fn traffic(pass: &Pass<'_>, drowsy: Option<&str>) -> Step<Traffic> {
    let is_well = pass.status.processes.get(WEB).is_some_and(|web| web.desired > 0 && web.updated >= web.desired);
    match (idle_time(pass).filter(|_| is_well), pass.observed.answers.traffic) {
        (None, _) => Ok(Traffic::Busy),
        (Some(_), Some(traffic)) => Ok(traffic),
        (Some(after), None) => ask(Question::Traffic { after, drowsy: drowsy.map(Into::into) }),
    }
}

/// The status of the Deployment of `web`, if that status describes the present spec.
fn current_status(pass: &Pass<'_>) -> Option<DeploymentStatus> {
    let deployment = pass.deployment(WEB)?;
    let status = deployment.status.clone().unwrap_or_default();
    (status.observed_generation >= deployment.metadata.generation).then_some(status)
}

fn is_stopping(pass: &Pass<'_>) -> bool {
    web::replicas(pass) == Some(0) && current_status(pass).is_none_or(|status| status.replicas > Some(0))
}

/// Whether a request that passes now is answered.
fn serves(pass: &mut Pass<'_>) -> bool {
    web::replicas(pass) != Some(0)
        && current_status(pass).is_some_and(|status| status.ready_replicas > Some(0))
        && web::is_ready(pass)
        // Only in a preview do other processes sleep too.
        && (pass.preview.is_none() || paths::are_ready(pass))
        && (web::protocol(pass) != Protocol::H2c || web::is_unchanged_for(pass, PROPAGATION))
}
