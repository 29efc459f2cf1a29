//! The Jobs of processes that run `once`.
//!
//! A Job's name has the hash of its pod template, and the finished Job is the only record of the run. So a process runs
//! again when its template changes, and after a restore, as `docker compose up` runs it on a new server.

use bko_base::json;
use bko_base::object::Live;
use bko_workload::live::LiveExt as _;
use bko_workload::{job, pod};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::Pod;
use serde_json::Value;

use super::context::{Pass, Step, label, owns};
use super::{Write, priorities, revision, volumes};
use crate::api::{Release, label};
use crate::{project, render};

/// With this much of the hash, the longest name still fits into the label that a Job gives its pods.
const HASH_LENGTH: usize = 10;

/// The Job of a process of this release.
pub(super) fn wanted(pass: &Pass<'_>, release: &Release, name: &str) -> Job {
    let mut spec = render::single_run(release, name);
    volumes::colocate(pass, spec.template.spec.as_mut(), release, name);
    let hash = revision::stamp(&mut spec.template);
    if let Some(pod) = &mut spec.template.spec {
        render::fill_volumes(pod, &release.spec, name, pass.config);
        render::await_addons(pod, release, pass.config);
    }
    let mut metadata = pass.metadata(format!("{}-{}", project::workload(pass.name, name), &hash[..HASH_LENGTH]));
    let number = release.spec.number.to_string();
    for (key, value) in [(label::PROCESS, name), (label::TEMPLATE, hash.as_str()), (label::RELEASE, number.as_str())] {
        metadata = render::labelled(metadata, key, value);
    }
    priorities::job(pass, Job { metadata, spec: Some(spec), status: None })
}

fn all<'a>(pass: &Pass<'a>) -> Vec<&'a Job> {
    let is_ours =
        |job: &&Job| owns(&pass.app.metadata, &job.metadata) && label(&job.metadata, label::TEMPLATE).is_some();
    pass.observed.jobs.iter().filter(is_ours).collect()
}

fn is_named(job: &Job, wanted: &Value) -> bool {
    Live(wanted).is("Job") && job.metadata.name.as_deref() == Live(wanted).name()
}

/// The live Job of a wanted one. One that has failed under another release does not count, so each release tries once.
pub(super) fn live<'a>(pass: &Pass<'a>, wanted: &Value) -> Option<&'a Job> {
    let job = all(pass).into_iter().find(|job| is_named(job, wanted))?;
    let has_failed = job::end(job).is_some_and(|end| end.failure.is_some());
    (!has_failed || label(&job.metadata, label::RELEASE) == Live(wanted).label(label::RELEASE)).then_some(job)
}

/// Creates the Jobs among these workloads that are missing. A process never runs twice at the same time.
pub(super) fn keep(pass: &mut Pass<'_>, workloads: &[Value]) -> Step {
    for wanted in workloads {
        if !Live(wanted).is("Job") || live(pass, wanted).is_some() {
            continue;
        }
        if json::from_value::<Job>(wanted).is_ok_and(|job| volumes::lacks_data(pass, &job)) {
            continue;
        }
        let process = Live(wanted).label(label::PROCESS);
        let is_in_the_way = |job: &&Job| {
            is_named(job, wanted) || (label(&job.metadata, label::PROCESS) == process && job::end(job).is_none())
        };
        let earlier = Vec::from_iter(all(pass).into_iter().filter(is_in_the_way));
        let is_running = |pod: &Pod| {
            label(&pod.metadata, label::PROCESS) == process
                && pod.spec.as_ref().is_some_and(|spec| spec.restart_policy.as_deref() == Some("Never"))
                && !matches!(pod::phase(pod), "Succeeded" | "Failed")
        };
        if earlier.is_empty() && !pass.pods()?.iter().any(is_running) {
            pass.write(Write::Create(wanted.clone()));
        }
        for job in earlier {
            pass.delete(job);
        }
    }
    Ok(())
}

/// Deletes the Jobs that are not wanted. Those that have ended stay until the latest release is live: a failed rollout
/// returns to the record of the live release's run, and a failed run keeps its log.
pub(super) fn prune(pass: &mut Pass<'_>, wanted: &[Value]) {
    let live = pass.status.live_release;
    if pass.status.target_release != live || (live.is_some() && pass.release(live).is_none()) {
        return;
    }
    for job in all(pass) {
        let is_obsolete = live == pass.status.latest_release || job::end(job).is_none();
        if is_obsolete && !wanted.iter().any(|wanted| is_named(job, wanted)) {
            pass.delete(job);
        }
    }
}
