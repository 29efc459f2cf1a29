//! The roles of an app's processes in an update, and what their pods say about writes.

use std::collections::BTreeSet;

use bko_base::object::Live;
use bko_workload::fields::{MetadataExt as _, is_pod_ready, pod_condition};
use bko_workload::{job, pod};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::Value;

use crate::api::{Process, Release, ReleaseSpec, UpdateStage, label};
use crate::reconcile::context::{Pass, Step};
use crate::reconcile::new_images;
use crate::validate::{RELEASE, WEB, order};

/// The process types that get another image.
pub(super) fn changed<'a>(live: &ReleaseSpec, new: &'a ReleaseSpec) -> BTreeSet<&'a str> {
    new.processes.keys().map(String::as_str).filter(|name| new_images::is_new(live, new, name)).collect()
}

fn is_public(name: &str, process: &Process) -> bool {
    name == WEB || !process.sites.is_empty() || !process.paths.is_empty() || !process.public_ports.is_empty()
}

/// The process types that stay stopped until the new images are healthy: the scheduled ones, and unchanged ones that
/// are public or start after a changed one. A host name also leads to an instance that is not ready, so they could
/// write through it. A process that a new image or a single run starts `after` is no client.
pub(super) fn clients<'a>(live: &ReleaseSpec, new: &'a ReleaseSpec) -> BTreeSet<&'a str> {
    let (all, changed) = (&new.processes, changed(live, new));
    let must_start = |name: &str, process: &Process| changed.contains(name) || process.once || name == RELEASE;
    let starters = all.iter().filter(|(name, process)| must_start(name, process));
    let needed = BTreeSet::from_iter(starters.flat_map(|(name, _)| order::needed(all, name)));
    let is_client = |name: &str, process: &Process| {
        let could_write = is_public(name, process) || !order::needed(all, name).is_disjoint(&changed);
        process.schedule.is_some() || (could_write && !must_start(name, process) && !needed.contains(name))
    };
    all.iter().filter(|(name, process)| is_client(name, process)).map(|(name, _)| name.as_str()).collect()
}

/// The process type of a pod or a Job of production.
fn process(metadata: &ObjectMeta) -> Option<&str> {
    metadata.label(label::PROCESS).filter(|_| metadata.label(label::REHEARSAL).is_none())
}

fn has_ended(pod: &Pod) -> bool {
    matches!(pod::phase(pod), "Succeeded" | "Failed")
}

/// A pod of `app run` or of a cron job that has not ended. No stop reaches it.
pub(super) fn run<'a>(pass: &Pass<'a>, release: &ReleaseSpec) -> Step<Option<&'a Pod>> {
    let is_run = |name: &str| release.processes.get(name).is_none_or(|process| process.schedule.is_some());
    Ok(pass.pods()?.iter().find(|pod| !has_ended(pod) && process(&pod.metadata).is_some_and(is_run)))
}

/// Whether a pod is or was ready. Its condition is false from its start, so a later transition means that it was true
/// in between, also if no pass has seen that.
fn has_been_ready(pod: &Pod) -> bool {
    let start = pod.status.as_ref().and_then(|status| status.start_time.as_ref());
    let transition = pod_condition(pod, "Ready").and_then(|ready| ready.last_transition_time.as_ref());
    // Both are whole seconds, and the kubelet reads its clock for each.
    is_pod_ready(pod) || start.zip(transition).is_some_and(|(start, last)| last.0.as_second() > start.0.as_second() + 1)
}

/// Says who may have acknowledged a write that the last backup lacks, if anybody has.
pub(super) fn new_writer(pass: &Pass<'_>, release: &Release, stage: UpdateStage) -> Step<Option<String>> {
    if let Some(run) = run(pass, &release.spec)? {
        return Ok(Some(format!("the pod {} ran during the update and may have written to it", run.metadata.name())));
    }
    // Until the backup, the pods are those of the live release.
    if stage == UpdateStage::Stopped {
        return Ok(None);
    }
    let ready = pass.pods()?.iter().filter(|pod| has_been_ready(pod) && !is_from_before_stop(pod, release));
    let mut names = ready.filter_map(|pod| process(&pod.metadata));
    let public = names.find(|name| release.spec.processes.get(*name).is_some_and(|process| is_public(name, process)));
    Ok(public.map(|name| format!("{name} had begun to serve and may have accepted writes")))
}

/// An evicted pod of an earlier release stays listed.
fn is_from_before_stop(pod: &Pod, release: &Release) -> bool {
    has_ended(pod) && pod.metadata.creation_timestamp < release.metadata.creation_timestamp
}

/// Whether no process of the app runs, and none is about to. A pod that is terminating can still write.
pub(super) fn have_stopped(pass: &Pass<'_>) -> Step<bool> {
    let may_start = |object: &Value| match Live(object).kind() {
        _ if Live(object).label(label::PROCESS).is_none() || Live(object).label(label::REHEARSAL).is_some() => false,
        Some("Deployment") => {
            object["spec"]["replicas"] != 0
                || object["status"]["replicas"].as_u64() > Some(0)
                || object["status"]["observedGeneration"] != object["metadata"]["generation"]
        }
        Some("CronJob") => object["spec"]["suspend"] != true,
        _ => false,
    };
    Ok(!pass.observed.objects.iter().any(|object| may_start(object))
        && pass.observed.jobs.iter().all(|one| process(&one.metadata).is_none() || job::end(one).is_some())
        && pass.pods()?.iter().all(|pod| process(&pod.metadata).is_none() || has_ended(pod)))
}

#[cfg(test)]
mod tests {
    use bko_base::json::from_value;
    use serde_json::json;

    use super::*;

    #[test]
    fn whatever_could_write_through_a_new_image_waits_unless_that_image_needs_it() {
        let processes = json!({
            "web": {"after": ["app"]}, "app": {"after": ["db", "files"]}, "db": {}, "cache": {},
            "files": {"sites": {"files": {"port": 9000}}}, "worker": {"after": ["db"]},
            "report": {"schedule": "@daily"},
        });
        let live = ReleaseSpec { processes: from_value(&processes).unwrap(), ..ReleaseSpec::default() };
        let waiting = |name: &str| {
            let resolved = json!({name: {"pinned": {"image": {"reference": "hub.example/new@sha256:2"}}}});
            let new = ReleaseSpec { resolved: from_value(&resolved).unwrap(), ..live.clone() };
            Vec::from_iter(clients(&live, &new)).join(" ")
        };
        assert_eq!(waiting("app"), "report web");
        assert_eq!(waiting("db"), "app files report web worker");
        assert_eq!(waiting("report"), "files report web");
    }

    #[test]
    fn a_pod_that_was_ready_between_two_passes_counts_as_having_served() {
        let served = |status: &str, second: u32| {
            let at = format!("2026-01-01T00:00:{second}Z");
            let ready = json!({"type": "Ready", "status": status, "lastTransitionTime": at});
            let status = json!({"startTime": "2026-01-01T00:00:10Z", "conditions": [ready]});
            has_been_ready(&from_value(&json!({"metadata": {}, "status": status})).unwrap())
        };
        assert_eq!([10, 11, 12].map(|second| served("False", second)), [false, false, true]);
        assert!(served("True", 10));
    }
}
