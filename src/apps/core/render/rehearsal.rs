//! The pods of a release, as a rehearsal begins with them.

use k8s_openapi::api::core::v1::{EmptyDirVolumeSource, PodSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::awaited;
pub use super::own_settings::expand_settings;
use super::own_settings::secret_entries;
use super::process::{self, Pace};
use crate::api::{App, Process, Release, ReleaseSpec};
use crate::config::Config;
use crate::validate::RELEASE;

/// The ports at which the pods of a rehearsal reach each other: PostgreSQL, its watcher, Valkey and S3.
pub const PORTS: [u16; 4] = [5432, 5433, 6379, 9000];

/// The NetworkPolicy for the egress of a project's rehearsals.
pub fn policy(app: &str) -> String {
    format!("{app}-rehearsal")
}

/// The process types of a stack that a rehearsal does not start. They need other processes, of which a
/// rehearsal has no copies. A built image that gets no variable of the app cannot reach its databases.
pub fn left_out(release: &ReleaseSpec) -> Vec<&str> {
    let is_apart = |one: &Process| one.build.is_some() && !secret_entries(one).iter().any(|entry| entry.is_template);
    let needs_stack = |one: &Process| one.image.is_some() || is_apart(one) || one.once || !one.after.is_empty();
    let all = release.processes.iter().filter(|(name, one)| *name != RELEASE && one.schedule.is_none());
    all.filter(|(_, one)| needs_stack(one)).map(|(name, _)| name.as_str()).collect()
}

/// The process types of a release that the App wants to run all the time, and that a rehearsal starts.
pub fn lasting<'a>(app: &App, release: &'a Release) -> Vec<&'a str> {
    let scales = |name: &str| app.spec.processes.get(name).is_some_and(|settings| settings.autoscale.is_some());
    let services = release.spec.processes.iter().filter(|(name, one)| *name != RELEASE && one.schedule.is_none());
    let wanted = services.filter(|(name, one)| scales(name) || process::instances(app, name, one) > 0);
    let left_out = left_out(&release.spec);
    wanted.map(|(name, _)| name.as_str()).filter(|name| !left_out.contains(name)).collect()
}

/// The pod of the release command, if the release has one.
pub fn command(release: &Release) -> Option<PodSpec> {
    Some(process::pod(release, RELEASE, release.spec.processes.get(RELEASE)?).1)
}

/// One instance of a process with its probes, and the seconds for which a rollout watches it once it is ready.
pub fn instance(release: &Release, name: &str) -> (PodSpec, i32) {
    let spec = process::deployment(ObjectMeta::default(), release, name, 1, Pace::Recreate).spec.unwrap_or_default();
    (spec.template.spec.unwrap_or_default(), spec.min_ready_seconds.unwrap_or(0))
}

/// Gives a pod empty folders in place of its volumes, and keeps it to nodes that can run our image too. Returns whether
/// there can be such a node.
pub fn detach(pod: &mut PodSpec, release: &Release, config: &Config) -> bool {
    for volume in pod.volumes.iter_mut().flatten() {
        if volume.persistent_volume_claim.take().is_some() {
            volume.empty_dir = Some(EmptyDirVolumeSource::default());
        }
    }
    awaited::place(pod, release, config)
}
