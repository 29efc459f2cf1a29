//! Carries out the plan of `cluster init` under the lock, and returns to the last good revision if it fails.

use std::collections::BTreeSet;

use bko_base::object::ObjectId;
use bko_base::readiness::{self, Around, Pin, State};
use bko_core::plan::{self, Action, NoFallback, Plan, Progress};

use super::error::{Aftermath, InstallError};
use super::failpoint::Failpoint;
use super::installation::{Installation, Options};
use super::run::{self, Course, FinalCheck, Job};
use super::{PreparedRun, clock, revert};
use crate::cluster::wait::WaitError;
use crate::cluster::{Cluster, Event};

/// `check` is awaited only if there is a revision to return to.
pub(super) async fn carry_out(
    cluster: &Cluster,
    wanted: &Installation,
    prepared: PreparedRun,
    check: FinalCheck<'_>,
) -> Result<Plan, InstallError> {
    let installed = prepared.installed.as_ref();
    let fallback = plan::fallback(installed, prepared.plan.counts(), prepared.is_irreversible, clock::now());
    // After an unfinished run, what is not ready may be that run's fault, and the return must repair it.
    let unready = if fallback.is_ok() && installed.is_some_and(|record| record.run.state == Progress::Installed) {
        unready_workloads(cluster, &prepared.plan).await?
    } else {
        BTreeSet::new()
    };
    let secrets = overwritten_secrets(wanted, &prepared.plan);

    let job = Job::of(wanted, Course::Init);
    let mut failure = match run::carry_out(cluster, &job, prepared, fallback.is_ok().then_some(check)).await {
        Err(InstallError::HalfApplied(failure)) if !cluster.is_interrupted() => failure,
        result => return result,
    };
    if let InstallError::Wait(WaitError::NotReady(why)) = &failure.cause {
        failure.unready_before = unready.get(&why.object).cloned();
    }
    match fallback {
        Ok(revision) if wanted.options.keep_failed => {
            cluster.report(Event::NotReturned { why: "--keep-failed keeps the failed state".into() });
            failure.aftermath = Aftermath::Kept { revision };
        }
        Ok(revision) => {
            let cause = failure.cause.to_string();
            failure.aftermath = Box::pin(go_back(cluster, wanted, revision, cause, unready)).await;
            for secret in secrets {
                let message = format!("{secret} keeps any data that this run wrote, since no revision records it");
                cluster.report(Event::Warning { message });
            }
        }
        Err(NoFallback::FirstInstallation) => {}
        Err(why) => cluster.report(Event::NotReturned { why: why.to_string() }),
    }
    Err(InstallError::HalfApplied(failure))
}

/// Returns to the revision, without waiting for the `unready` workloads.
async fn go_back(
    cluster: &Cluster,
    wanted: &Installation,
    revision: u32,
    cause: String,
    unready: BTreeSet<ObjectId>,
) -> Aftermath {
    cluster.report(Event::Returning { revision, cause });
    let stop_after = (wanted.options.stop_after == Some(Failpoint::Return)).then_some(Failpoint::Intent);
    let mut awaited_later = unready;
    awaited_later.extend(wanted.options.awaited_later.iter().cloned());
    let options = Options { awaited_later, stop_after, ..Options::default() };
    let (namespace, policies) = (&wanted.rendered.operator_namespace, &wanted.rendered.policies);
    match revert::under_lock(cluster, namespace, policies, revision, &options).await {
        Ok(()) => {
            cluster.report(Event::Returned { revision });
            Aftermath::Returned { revision }
        }
        Err(error) => {
            let why = format!("{:#}", anyhow::Error::new(error));
            cluster.report(Event::ReturnFailed { revision, why });
            Aftermath::ReturnFailed { revision, is_interrupted: cluster.is_interrupted() }
        }
    }
}

/// The workloads of a plan that exist and are not ready.
async fn unready_workloads(cluster: &Cluster, plan: &Plan) -> Result<BTreeSet<ObjectId>, InstallError> {
    let mut unready = BTreeSet::new();
    for change in plan.changes().filter(|change| change.id.group == "apps" && change.live.is_some()) {
        let live = cluster.get(&change.id).await.map_err(|error| InstallError::Observe(vec![error]))?;
        if readiness::assess(live.as_ref(), &Pin::default(), None, Around::default()) != State::Ready {
            unready.insert(change.id.clone());
        }
    }
    Ok(unready)
}

/// The Secrets whose data the plan replaces with data from the values.
fn overwritten_secrets(wanted: &Installation, plan: &Plan) -> Vec<ObjectId> {
    let changes_data = |action: &Action| match action {
        Action::Configure { changes } => changes.iter().any(|field| field.path.starts_with(".data")),
        _ => false,
    };
    let changed = plan.changes().filter(|change| change.id.kind == "Secret" && changes_data(&change.action));
    let is_rendered = |id: &ObjectId| wanted.rendered.objects.iter().any(|object| object.id == *id);
    changed.map(|change| change.id.clone()).filter(is_rendered).collect()
}
