//! The host name and the limit for temporary files that a new release gives each process type.
//!
//! They are stored in the Release, so an upgrade of the platform restarts nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use bko_base::dns;
use bko_workload::fields::MetadataExt as _;
use bko_workload::pod;
use k8s_openapi::api::core::v1::Pod;

use super::context::{Pass, Step, label};
use super::volumes;
use crate::api::{EPHEMERAL_STORAGE, PodDefaults, Process, Release, ReleaseSpec, TEMPORARY_SIZE, annotation, label};
use crate::mounts::inherited;
use crate::render;

/// Asks for the pods if [`add`] may need the name of one.
pub(super) fn read_pods(pass: &Pass<'_>) -> Step {
    let Some(running) = pass.release(pass.status.target_release).map(|release| &release.spec) else { return Ok(()) };
    let has_pod_name = |(name, process): (&String, &Process)| {
        !running.pod_defaults.contains_key(name) && needs_stable_name(pass, running, name, process)
    };
    if running.processes.iter().any(has_pod_name) { pass.pods().map(drop) } else { Ok(()) }
}

/// Notes on the App the pod's name of each server that is about to be stopped, and whose release gives it no host name.
/// Under another name it would start without its data.
pub(super) fn record_host_names(pass: &Pass<'_>, stopping: &BTreeSet<&str>) -> Step {
    let Some(running) = pass.release(pass.status.target_release).map(|release| &release.spec) else { return Ok(()) };
    for (name, process) in running.processes.iter().filter(|(name, _)| stopping.contains(name.as_str())) {
        let has_name = process.hostname.is_some()
            || running.pod_defaults.contains_key(name)
            || pass.recorded_host_name(name).is_some();
        if has_name || !needs_stable_name(pass, running, name, process) {
            continue;
        }
        let Some(pod) = pod_name(pass.pods()?, name) else { continue };
        let all = format!("{},{name}={pod}", pass.annotation(annotation::HOST_NAMES));
        return Err(pass.change_app(|app| app.metadata.set_annotation(annotation::HOST_NAMES, all.trim_matches(','))));
    }
    Ok(())
}

fn pod_name(pods: &[Pod], name: &str) -> Option<String> {
    let is_instance = |one: &&Pod| label(&one.metadata, label::PROCESS) == Some(name) && pod::phase(one) == "Running";
    pods.iter().find(is_instance)?.metadata.name.clone().filter(|name| dns::is_label(name))
}

/// Completes a release that has all else.
pub(super) fn add(pass: &Pass<'_>, release: &mut Release) {
    release.spec.pod_defaults.clear();
    let temporary_size = (!has_own_limit(pass)).then(|| TEMPORARY_SIZE.to_owned());
    let mut all = BTreeMap::new();
    for (name, process) in release.spec.processes.iter().filter(|(name, _)| !must_keep_running(pass, release, name)) {
        let is_named = process.hostname.is_none() && needs_stable_name(pass, &release.spec, name, process);
        let hostname = is_named.then(|| present_name(pass, name).unwrap_or_else(|| name.clone()));
        all.insert(name.clone(), PodDefaults { hostname, temporary_size: temporary_size.clone() });
    }
    release.spec.pod_defaults = all;
}

/// Whether a limit range of the project sets the limit already. The API server fills its default in from `max`.
fn has_own_limit(pass: &Pass<'_>) -> bool {
    let mut items = pass.observed.limit_ranges.iter().flat_map(|range| &range.spec).flat_map(|spec| &spec.limits);
    items.any(|item| [&item.default, &item.max].into_iter().flatten().any(|all| all.contains_key(EPHEMERAL_STORAGE)))
}

fn declared_folders<'a>(release: &'a ReleaseSpec, name: &str) -> &'a [String] {
    release.image_of(name).config.as_ref().map_or(&[], |config| &config.volumes)
}

/// Whether the defaults alone would restart a process of an earlier version, or run it again. A restart would delete
/// the files that it has in a `VOLUME` of its image.
fn must_keep_running(pass: &Pass<'_>, new: &Release, name: &str) -> bool {
    let Some(running) = pass.release(pass.status.target_release) else { return false };
    let Some(process) = running.spec.processes.get(name) else { return false };
    let has_state = process.once || !process.volumes.is_empty() || !declared_folders(&running.spec, name).is_empty();
    has_state
        && !inherited::is_run(name, process)
        && !running.spec.pod_defaults.contains_key(name)
        && render::has_same_pods(running, new, name)
}

/// Servers such as RabbitMQ file their data under the host's name. An image that was built on such a server is known
/// by its `VOLUME`. With a shared volume there may be several instances, which need different names.
fn needs_stable_name(pass: &Pass<'_>, release: &ReleaseSpec, name: &str, process: &Process) -> bool {
    let declared = declared_folders(release, name);
    let is_declared = |path: &str| declared.iter().any(|folder| Path::new(folder).starts_with(path));
    let mut written = process.volumes.iter().filter(|mount| !mount.read_only);
    !inherited::is_run(name, process)
        && !process.once
        && volumes::is_single(pass, process)
        && written.any(|mount| process.has_own_image() || is_declared(&mount.path))
}

/// The host name under which a process has its data so far. An earlier version gave it the name of its pod.
fn present_name(pass: &Pass<'_>, name: &str) -> Option<String> {
    let recorded = pass.releases.iter().rev().find_map(|release| {
        let given = release.spec.processes.get(name)?.hostname.as_ref();
        given.or(release.spec.pod_defaults.get(name)?.hostname.as_ref()).cloned()
    });
    recorded.or_else(|| pass.recorded_host_name(name)).or_else(|| {
        let running = &pass.release(pass.status.target_release)?.spec;
        let had_data = needs_stable_name(pass, running, name, running.processes.get(name)?);
        pod_name(pass.observed.answers.pods.as_deref()?, name).filter(|_| had_data)
    })
}
