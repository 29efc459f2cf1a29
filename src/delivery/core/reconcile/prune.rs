//! What goes. Nothing that serves goes before the desired workload is proven, and no run that works is cut here.

use std::cmp::Reverse;
use std::time::Duration;

use bko_workload::deployment::{self, Rollout};
use bko_workload::{job, pod};
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::batch::v1::Job;

use super::build::Desired;
use super::observed::{is_scheduled, name, namespace, uid};
use super::plan::{Kind, Plan};
use super::{once, scheduled, semantic, settings};
use crate::api::{Mode, RunStatus};

/// For so long after a change, Kubernetes may still start a Job from a CronJob's former template.
const LATE_JOB: Duration = Duration::from_secs(30);

/// Adds the deletions that are due.
pub fn decide(desired: &Desired<'_>, plan: &mut Plan) {
    if desired.settings.mode != Mode::Batch {
        plan.status.revision = None;
    }
    jobs(desired, plan);
    if plan.proven {
        let is_alone = workloads(desired, plan);
        config_maps(desired, plan);
        if is_alone {
            secrets(desired, plan);
        }
        namespaces(desired, plan);
    } else if is_over(desired, plan) {
        secrets(desired, plan);
    }
}

/// Whether the revision's run has ended and no other workload is left.
fn is_over(desired: &Desired<'_>, plan: &Plan) -> bool {
    let (live, status) = (&desired.observed.live, &plan.status);
    let mut ended = status.history.iter().filter(|run| run.status != RunStatus::Running);
    let is_idle = desired.settings.schedule.is_none() && live.deployments.is_empty() && live.cron_jobs.is_empty();
    is_idle && ended.any(|run| status.revision.as_ref() == Some(&run.id))
}

/// Held Jobs of other revisions, and ended Jobs beyond `historyLimit`.
fn jobs(desired: &Desired<'_>, plan: &mut Plan) {
    let (mut succeeded, mut failed) = settings::kept(&desired.observed.object.spec);
    let mut own: Vec<&Job> = desired.observed.live.jobs.iter().map(|job| &**job).collect();
    // Times have whole seconds only. The history knows the order.
    let place = |job: &Job| plan.status.history.iter().position(|run| run.uid == uid(&job.metadata));
    own.sort_by_key(|job| (place(job).unwrap_or(usize::MAX), Reverse(job.metadata.creation_timestamp.clone())));
    for job in own {
        let is_here = desired.is_here(&job.metadata);
        let goes = match job::end(job) {
            None => once::is_held(job) && !(is_here && job.metadata.name == plan.status.revision),
            Some(_) if !is_here => plan.proven,
            Some(end) => {
                let room = if end.failure.is_some() { &mut failed } else { &mut succeeded };
                *room = room.saturating_sub(1);
                *room < 0
            }
        };
        // The next run waits for a pod in its grace period, and knows of it only through its Job.
        if goes && !(job::end(job).is_some() && desired.observed.live.works(job)) {
            plan.delete(Kind::Job, &job.metadata);
        }
    }
}

/// Workloads of another mode or namespace. Returns whether there are none.
fn workloads(desired: &Desired<'_>, plan: &mut Plan) -> bool {
    let (live, settings) = (&desired.observed.live, &desired.settings);
    let mut is_alone = true;
    for old in
        live.deployments.iter().filter(|live| settings.mode != Mode::Streaming || !desired.is_here(&live.metadata))
    {
        is_alone = false;
        plan.delete(Kind::Deployment, &old.metadata);
    }
    for old in live.cron_jobs.iter().filter(|live| settings.schedule.is_none() || !desired.is_here(&live.metadata)) {
        is_alone = false;
        let is_own = |job: &&Job| is_scheduled(job) && job.metadata.namespace == old.metadata.namespace;
        for job in live.unfinished().filter(is_own) {
            if once::is_stuck(desired, job, plan) {
                plan.delete(Kind::Job, &job.metadata);
            }
        }
        // Its Jobs would go with it.
        let is_busy = live.unfinished().any(|job| is_own(&job));
        if old.spec.suspend == Some(true) && !is_busy {
            plan.delete(Kind::CronJob, &old.metadata);
        }
        scheduled::suspend(old, plan);
    }
    is_alone
}

/// Former semantic revisions that no follower can need.
fn config_maps(desired: &Desired<'_>, plan: &mut Plan) {
    let live = &desired.observed.live;
    let current = (desired.settings.mode == Mode::Semantic).then(|| semantic::revision(desired));
    for old in live.config_maps.iter().filter(|map| map.name != current || !desired.is_here(map)) {
        let mut followers = live.cubes.iter().filter(|cube| cube.metadata.namespace == old.namespace);
        if !followers.any(|cube| may_need(cube, name(old))) {
            plan.delete(Kind::ConfigMap, old);
        }
    }
}

fn may_need(cube: &Deployment, map: &str) -> bool {
    let volumes = cube.spec.iter().flat_map(|spec| &spec.template.spec).flat_map(|pod| pod.volumes.iter().flatten());
    let mounts = volumes.filter_map(|volume| volume.config_map.as_ref()).any(|source| source.name == map);
    mounts || semantic::announced(cube) == Some(map) || deployment::rollout(cube) != Rollout::Complete
}

/// Former values of stores. A Job that has not ended keeps its own for its next attempt.
fn secrets(desired: &Desired<'_>, plan: &mut Plan) {
    let (live, now) = (&desired.observed.live, desired.observed.now);
    let wanted = desired.stores().map(|stores| stores.name.as_str());
    let (current, old): (Vec<_>, Vec<_>) =
        live.secrets.iter().partition(|live| desired.is_here(live) && Some(name(live)) == wanted);
    for old in old {
        let jobs = live.unfinished().filter(|job| job.metadata.namespace == old.namespace);
        let mut used = jobs.filter_map(|job| job.spec.as_ref()?.template.spec.as_ref()).flat_map(pod::secrets);
        let is_settled = live.cron_jobs.is_empty() || current.iter().all(|new| plan.has_aged(new, LATE_JOB, now));
        if is_settled && !used.any(|secret| secret == name(old)) {
            plan.delete(Kind::Secret, old);
        }
    }
}

/// Forgets the former namespaces that are seen to be empty.
fn namespaces(desired: &Desired<'_>, plan: &mut Plan) {
    let live = &desired.observed.live;
    let is_empty = |former: &String| {
        live.namespaces.contains(former) && live.objects().iter().all(|(_, object)| namespace(object) != former)
    };
    plan.irreversible |= plan.status.former_namespaces.iter().any(is_empty);
    plan.status.former_namespaces.retain(|former| !is_empty(former));
}
