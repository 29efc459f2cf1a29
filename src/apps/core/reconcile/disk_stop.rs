//! Keeps an app down while its data fills a shared disk, which the App's annotation [`disk::STOPPED`] says. Pure.
//!
//! The live workloads are edited in place, so a stop needs no Release, no registry and no other write to succeed.
//! Meanwhile no release is made, advanced or judged. A running release command may finish its migration.

use bko_base::object::Live;
use bko_base::{condition, json};
use bko_workload::live::{self, LiveExt as _};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde_json::Value;

use super::context::{Pass, State, Step, Stop};
use super::{Write, addon_sleep, builds, route, scaling, schedules, standby, status, volumes};
use crate::api::{AppPhase, READY, annotation};
use crate::claims::{self, STOPPED_FOR_DISK};
use crate::disk;

/// The first step of a pass. It stops the workloads of a stopped app, or records that a stop has ended.
pub(super) fn enforce(pass: &mut Pass<'_>) -> Step {
    if disk::Stop::of(&pass.app.metadata).is_none() {
        return resume(pass);
    }
    let own = pass.observed.objects.iter().filter(|one| Live(one).owner_uid() == pass.app.metadata.uid.as_deref());
    let writes = Vec::from_iter(own.filter_map(|one| stopped(one)).map(Write::Update));
    if writes.is_empty() { Ok(()) } else { Err(Stop::Change(writes)) }
}

/// The stopped form of a workload that still runs. An autoscaler leaves a Deployment without replicas alone.
fn stopped(workload: &Value) -> Option<Value> {
    let change = match Live(workload).kind()? {
        "Deployment" => serde_json::json!({"spec": {"replicas": 0}}),
        "CronJob" => serde_json::json!({"spec": {"suspend": true}}),
        _ => return None,
    };
    let mut new = workload.clone();
    json::merge(&mut new, change);
    if new == *workload || Live(workload).is_terminating() {
        return None;
    }
    // Without its hash, the first pass after the stop writes the workload again.
    live::annotate(&mut new, annotation::HASH, None);
    Some(new)
}

/// Gives an interrupted rollout its whole deadline again, so that the time of the stop does not fail it.
fn resume(pass: &mut Pass<'_>) -> Step {
    let was_stopped = condition::find(&pass.status.conditions, READY).is_some_and(|it| it.reason == STOPPED_FOR_DISK);
    if !was_stopped || pass.status.rolling_since.is_none() {
        return Ok(());
    }
    pass.status.rolling_since = Some(Time(pass.now));
    status::note(pass, State::new(AppPhase::Deploying, "Deploying", "the app is starting again"));
    Err(Stop::Commit)
}

/// The rest of a stopped app's pass. Its certificates and volumes are kept up, and a running build frees its slot.
pub(super) fn hold(pass: &mut Pass<'_>, stop: &disk::Stop) -> Step {
    schedules::stop_runs(pass)?;
    builds::follow(pass)?;
    let route = route::decide(pass)?;
    addon_sleep::decide(pass)?;
    route.keep(pass);
    volumes::keep(pass);
    for process in pass.status.processes.values_mut() {
        (process.ready, process.updated, process.failing, process.reason) = (0, 0, 0, None);
    }
    scaling::tell(pass);
    let hint = Some(claims::stop_hint(pass.name, stop));
    status::finish(pass, State { hint, ..State::new(AppPhase::Failed, STOPPED_FOR_DISK, claims::stop_message(stop)) });
    // In this phase, an expired standby is deleted and no new one starts.
    standby::keep(pass, AppPhase::Pending)
}
