//! Whether all processes of the target release run, and if not, whether waiting is of use.

use bko_base::json;
use bko_base::object::Live;
use bko_workload::deployment::{self, Rollout};
use bko_workload::fields::is_pod_ready;
use bko_workload::live::LiveExt as _;
use bko_workload::pod;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::Pod;
use serde_json::Value;

use super::finding::{Finding, Health, LATE, starts};
use super::{instance, stack, watch};
use crate::api::{ProcessStatus, label};
use crate::reconcile::context::{OBSTACLE_TIMEOUT, Pass, Step, label};
use crate::reconcile::{kept_images, order, prestart, revision, workloads};
use crate::validate::{Problem, WEB};

/// Judges the wanted workloads, and notes each process in the App's status.
///
/// While a release command waits for its services, the result is the health of those alone.
pub(super) fn judge<'a>(pass: &mut Pass<'a>, workloads: &[Value]) -> Step<Health<'a>> {
    let mut health = Health::Complete;
    let mut before = std::mem::take(&mut pass.status.processes);
    for wanted in
        workloads.iter().filter(|wanted| matches!(Live(wanted).kind(), Some("Deployment" | "CronJob" | "Job")))
    {
        let name = Live(wanted).label(label::PROCESS).unwrap_or_default();
        let desired: i32 = json::from_value(&wanted["spec"]["replicas"]).unwrap_or(0);
        let (live, deployment) = (workloads::live(pass, wanted), pass.deployment(name).unwrap_or_default());
        // Instances of every release count, since all of them serve.
        let ready = deployment.status.as_ref().and_then(|status| status.ready_replicas).unwrap_or(0).min(desired);
        let is_scheduled = Live(wanted).is("CronJob");
        let schedule = before.remove(name).and_then(|old| old.schedule).filter(|_| is_scheduled);
        let waiting_for = order::awaited(pass, workloads, wanted);
        let kept_release = kept_images::later_release(pass, name);
        let mut status =
            ProcessStatus { desired, ready, schedule, waiting_for, kept_release, ..ProcessStatus::default() };
        let found = match live.filter(|live| workloads::is_current(live, wanted)) {
            _ if pass.is_asleep && (name == WEB || pass.preview.is_some()) => Health::Complete,
            // The processes that it waits for tell more.
            _ if !status.waiting_for.is_empty() => Health::Complete,
            _ if Live(wanted).is("Job") => stack::single_run(pass, wanted, &mut status)?,
            // A run that is started by name suspends its CronJob, which is no rollout.
            None if is_scheduled && live.is_some() && pass.status.rolling_since.is_none() => Health::Complete,
            None if live.is_none() || desired == 0 => starts(name),
            None if live.is_some_and(|live| is_before_rollout(pass, live, wanted)) => starts(name),
            None => instances(pass, name, wanted, &mut status).map(|_| starts(name))?,
            Some(_) if is_scheduled => Health::Complete,
            Some(_) => process(pass, name, wanted, &deployment, &mut status)?,
        };
        pass.status.processes.insert(name.to_owned(), status);
        if prestart::release(pass).is_some() && !prestart::is_early(pass, name) {
            continue;
        }
        if found.rank() > health.rank() {
            health = found;
        }
    }
    Ok(stack::with_waits(pass, health))
}

/// Whether a workload has yet to get the release that rolls, which so has no pod.
fn is_before_rollout(pass: &Pass<'_>, live: &Value, wanted: &Value) -> bool {
    pass.status.rolling_since.is_some() && workloads::differ_in_release(live, wanted)
}

/// The pods of a process that are of its wanted Deployment and stay. Notes how many are ready.
fn instances<'a>(pass: &Pass<'a>, name: &str, wanted: &Value, status: &mut ProcessStatus) -> Step<Vec<&'a Pod>> {
    let pods = revision::instances(pass, name, revision::of(wanted))?;
    let ready = pods.iter().filter(|pod| is_pod_ready(pod)).count();
    status.updated = i32::try_from(ready).unwrap_or(i32::MAX).min(status.desired);
    status.ready = status.ready.max(status.updated);
    Ok(pods)
}

fn process<'a>(
    pass: &Pass<'a>,
    name: &str,
    wanted: &Value,
    live: &Deployment,
    status: &mut ProcessStatus,
) -> Step<Health<'a>> {
    let (is_rolled, is_rolling) = (deployment::rollout(live) == Rollout::Complete, pass.status.rolling_since.is_some());
    if is_rolled && !is_rolling {
        status.updated = status.ready;
        if !watch::has_recent_exit(pass, name) {
            return Ok(Health::Complete);
        }
    }

    // Also when the Deployment is complete: it counts an instance that its kubelet saw running between two crashes.
    let mut pods = if is_rolled && !is_rolling {
        revision::instances(pass, name, revision::of(wanted))?.into_iter().filter(|pod| is_pod_ready(pod)).collect()
    } else {
        instances(pass, name, wanted, status)?
    };
    // An evicted pod stays beside its successor. It explains only a rollout that does not get on.
    pods.retain(|pod| (is_rolling && !is_rolled) || !matches!(pod::phase(pod), "Failed" | "Succeeded"));
    let judge = |pod: &&'a Pod| match is_pod_ready(pod) {
        // Outside a rollout, an instance that serves is judged by its past only if it keeps crashing.
        true if !is_rolling => Ok(watch::crash_loop(pass, pod, name).unwrap_or(Health::Complete)),
        _ => stack::judge_instance(pass, pod, name),
    };
    let mut all: Vec<_> = pods.iter().map(judge).collect::<Step<_>>()?;
    all.extend(pods.iter().filter(|_| is_rolling && is_rolled).filter_map(|pod| watch::unproven(pass, pod, name)));
    status.failing = all.iter().filter(|one| matches!(one, Health::Failing(_))).count().try_into().unwrap_or(i32::MAX);
    if !is_rolled {
        all.extend(refusal(pass, name, live));
        if is_rolling && pods.is_empty() {
            all.extend(stopping_predecessor(pass, name, live)?);
        }
        if is_rolling && status.updated >= status.desired {
            all.extend(instance::redirected(pass, &pods, name)?);
        }
        let up = if is_rolling { "is being monitored for crashes" } else { "is up" };
        all.push(match status.updated {
            updated if updated < status.desired => starts(name),
            0 => Health::Waiting(Finding::progress(format!("{name} is stopping"))),
            _ => Health::Waiting(Finding::progress(format!("{name} {up}"))),
        });
    }
    let health = all.into_iter().rev().max_by_key(Health::rank).unwrap_or(Health::Complete);
    if let Health::Failing(failing) = &health {
        status.reason = Some(failing.problem.reason.to_owned());
    }
    Ok(health)
}

/// The wait of a process whose new instance is created only after the old one has stopped.
fn stopping_predecessor<'a>(pass: &Pass<'_>, name: &str, live: &Deployment) -> Step<Option<Health<'a>>> {
    let strategy = live.spec.as_ref().and_then(|spec| spec.strategy.as_ref()?.type_.as_deref());
    let is_stopping = |pod: &Pod| {
        label(&pod.metadata, label::PROCESS) == Some(name)
            && pod.metadata.deletion_timestamp.is_some()
            && !matches!(pod::phase(pod), "Failed" | "Succeeded")
    };
    if strategy != Some("Recreate") || !pass.pods()?.iter().any(is_stopping) {
        return Ok(None);
    }
    let problem =
        Problem::of_process(LATE, name, "waiting for the old instance to stop, which may take its whole stopTimeout");
    let hint = "make the process exit on SIGTERM or lower its stopTimeout, and check the old instance's node";
    Ok(Some(Health::Waiting(Finding { problem, hint: Some(hint.into()), pod: None })))
}

/// Why the API server takes no pod of a Deployment.
fn refusal<'a>(pass: &Pass<'_>, name: &str, live: &Deployment) -> Option<Health<'a>> {
    let mut conditions = live.status.as_ref()?.conditions.iter().flatten();
    let refusal = conditions.find(|one| one.type_ == "ReplicaFailure" && one.status == "True")?;
    let said = refusal.message.as_deref().unwrap_or_default();
    let reason = if said.contains("quota") { "QuotaExceeded" } else { "Misconfigured" };
    // Each refusal names another pod.
    let why = said.split_once("is forbidden: ").map_or(said, |(_, why)| why);
    let finding = Finding::obstacle(Problem::of_process(reason, name, why));
    // A Deployment still shows the refusals of its last change when a rollout or a return begins.
    let returning_since = pass.status.failure.as_ref().filter(|one| one.returned).and_then(|one| one.at.as_ref());
    let began = pass.status.rolling_since.as_ref().or(returning_since);
    let is_patient = pass.age(refusal.last_transition_time.as_ref()) < OBSTACLE_TIMEOUT
        || (began.is_some() && pass.age(began) < OBSTACLE_TIMEOUT);
    Some(if is_patient { Health::Waiting(finding) } else { Health::Failing(finding) })
}
