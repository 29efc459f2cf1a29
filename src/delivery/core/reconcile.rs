//! What the controller does about one PackageDeployment.
//!
//! In: an [`Observed`]. Out: a [`Plan`], which is a status and the writes that may follow once that
//! status is stored. IO: none. The phase is only a result, so a new spec acts in every phase.
//!
//! | | |
//! |---|---|
//! | [`observed`], [`plan`], [`verdict`] | what goes in and what comes out |
//! | [`validate`], [`pull`], [`settings`] | whether and how the package may run |
//! | [`migrations`] | the objects of its migrations, which the workload waits for |
//! | [`build`], [`shape`] | the desired objects, and what the spec adds to their pods |
//! | [`once`], [`scheduled`], [`streaming`], [`semantic`] | the next step of each kind of workload |
//! | [`mount`] | how a semantic model gets into the pods of its followers |
//! | [`obstacle`] | why a pod does not start |
//! | [`prune`], [`withdrawn`] | what goes, and what a rollback stops |
//! | [`history`], [`status`], [`events`] | what is reported |

pub mod build;
pub mod events;
pub mod history;
pub mod migrations;
pub mod mount;
pub mod observed;
pub mod obstacle;
pub mod once;
pub mod plan;
pub mod prune;
pub mod pull;
pub mod scheduled;
pub mod semantic;
pub mod settings;
pub mod shape;
pub mod status;
pub mod streaming;
pub mod validate;
pub mod verdict;
pub mod withdrawn;

use bko_base::json::to_value;
use bko_base::write::Write;
use bko_workload::job;
use k8s_openapi::api::batch::v1::{CronJob, Job};

use self::build::Desired;
use self::observed::Observed;
use self::plan::{Plan, written_migration};
use self::pull::Pull;
use self::settings::Settings;
use self::verdict::Verdict;
use crate::api::{Mode, condition};

/// Decides one pass.
pub fn decide(observed: &Observed) -> Plan {
    let mut plan = Plan { status: observed.object.status.clone().unwrap_or_default(), ..Plan::default() };
    history::follow(observed, &mut plan);
    if matches!(observed.pull, Pull::Repeating) {
        // The conditions know more than this pass. Runs cannot wait: their Jobs may be gone by the end of the pull.
        withdrawn::stop_jobs(observed, &mut plan);
        history::trim(&mut plan.status);
        return plan;
    }
    let verdict = match admit(observed, &mut plan) {
        Ok(desired) => converge(&desired, &mut plan),
        Err(verdict) => {
            hold_back(observed, &mut plan);
            if observed.refusal.is_some() {
                scheduled::suspend_first(observed, &mut plan);
            }
            verdict
        }
    };
    withdrawn::stop_jobs(observed, &mut plan);
    obstacle::plan_next_look(observed, &mut plan);
    history::trim(&mut plan.status);
    status::conclude(observed, &verdict, &mut plan);
    plan
}

/// Goes through everything that must hold before a workload is touched.
fn admit<'a>(observed: &'a Observed, plan: &mut Plan) -> Result<Desired<'a>, Verdict> {
    let namespace = observed.target.as_deref().map_err(Verdict::clone)?;
    status::move_to(namespace, &mut plan.status);
    let pulled = pull::admit(observed, plan)?;
    let settings = Settings::merge(&observed.object, &pulled.package)?;
    plan.require(condition::STORES_RESOLVED, validate::stores(observed))?;
    let desired = Desired { observed, namespace, pulled, settings };
    let (Ok(verdict) | Err(verdict)) = migrations::converge(&desired, plan);
    rehearse(&desired, plan)?;
    plan.require(condition::MIGRATIONS_APPLIED, verdict)?;
    Ok(desired)
}

/// No migration is undone. So before one is written, the API server judges schedule, time zone and pod.
fn rehearse(desired: &Desired<'_>, plan: &mut Plan) -> Result<(), Verdict> {
    let migrates = |write: &Write| written_migration(write).is_some();
    if desired.settings.mode == Mode::Semantic || !plan.writes.iter().any(migrates) {
        return Ok(());
    }
    let (metadata, run) = (desired.metadata(desired.name()), desired.job()?);
    let workload = match &desired.settings.schedule {
        Some(schedule) => {
            let spec = job::scheduled(desired.marks(), run, schedule);
            to_value(&CronJob { metadata, spec, status: None })
        }
        None => to_value(&Job { metadata, spec: Some(run), status: None }),
    };
    plan.writes.insert(0, Write::Validate(workload));
    Ok(())
}

/// All that is done for a spec that cannot be applied. What runs is left alone, unless it is withdrawn.
fn hold_back(observed: &Observed, plan: &mut Plan) {
    scheduled::suspend_if_asked(observed, plan);
    withdrawn::stop_schedule(observed, plan);
    once::drop_superseded(observed, plan);
}

fn converge(desired: &Desired<'_>, plan: &mut Plan) -> Verdict {
    let step = match (desired.settings.mode, &desired.settings.schedule) {
        (Mode::Batch, None) => once::converge(desired, plan),
        (Mode::Batch, Some(schedule)) => scheduled::converge(desired, schedule, plan),
        (Mode::Streaming, _) => streaming::converge(desired, plan),
        (Mode::Semantic, _) => semantic::converge(desired, plan),
    };
    if step.is_ok() {
        let exists = |name: &Option<String>| {
            desired.observed.live.secrets.iter().any(|live| desired.is_here(live) && live.name == *name)
        };
        if let Some(secret) = desired.secret().filter(|secret| !exists(&secret.metadata.name)) {
            plan.writes.insert(0, Write::create(&secret));
        }
        prune::decide(desired, plan);
    } else {
        hold_back(desired.observed, plan);
    }
    let (Ok(mut verdict) | Err(mut verdict)) = step;
    if let Some(refusal) = desired.observed.refusal.as_ref().filter(|_| !plan.writes.is_empty()) {
        verdict = refusal.clone();
        scheduled::suspend_first(desired.observed, plan);
    }
    if desired.observed.restricted && desired.pulled.image_user.is_none() && desired.pulled.package.image.is_some() {
        verdict.message +=
            "; the controller could not read the image, and pods will not start if the image's user is root";
    }
    let idle = desired.settings.without_effect(&desired.observed.object.spec);
    if !idle.is_empty() {
        verdict.message = format!("{}; no effect on this workload: {}", verdict.message, idle.join(", "));
    }
    plan.conditions.push((condition::WORKLOAD_READY, verdict.clone()));
    verdict
}

#[cfg(test)]
mod tests;
