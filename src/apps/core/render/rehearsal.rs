//! The pods of a release, as a rehearsal begins with them.

use std::collections::BTreeSet;

use bko_workload::parts::claim_volume;
use k8s_openapi::api::core::v1::{EmptyDirVolumeSource, PodSpec};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::awaited;
pub use super::own_settings::expand_settings;
use super::own_settings::secret_entries;
use super::process::{self, Pace};
use super::volumes;
pub use super::volumes::beside_labelled;
use crate::api::{App, Binding, Process, Release, ReleaseSpec};
use crate::bindings::AddonKind;
use crate::config::Config;
use crate::mounts::inherited;
use crate::project;
use crate::restore_point::original_name;
use crate::validate::{RELEASE, order};

/// The ports at which the pods of a rehearsal reach each other: MariaDB, PostgreSQL, our agent, Valkey and S3.
pub const PORTS: [u16; 5] = [3306, 5432, 5433, 6379, 9000];

/// The NetworkPolicy for the egress of a project's rehearsals.
pub fn policy(app: &str) -> String {
    format!("{app}-rehearsal")
}

/// The process types of a stack that the rehearsal of a migration does not start. They need other processes, of which
/// it has no copies. A built image that gets no variable of the app cannot reach its databases.
pub fn left_out(release: &ReleaseSpec) -> Vec<&str> {
    let is_apart = |one: &Process| one.build.is_some() && !secret_entries(one).iter().any(|entry| entry.is_template);
    let needs_stack = |one: &Process| one.image.is_some() || is_apart(one) || one.once || !one.after.is_empty();
    let all = release.processes.iter().filter(|(name, one)| *name != RELEASE && one.schedule.is_none());
    all.filter(|(_, one)| needs_stack(one)).map(|(name, _)| name.as_str()).collect()
}

/// The process types of a release that the App wants to run, apart from its release command and its cron jobs.
fn wanted<'a>(app: &App, release: &'a Release) -> Vec<(&'a str, &'a Process)> {
    let scales = |name: &str| app.spec.processes.get(name).is_some_and(|settings| settings.autoscale.is_some());
    let services = release.spec.processes.iter().filter(|(name, one)| *name != RELEASE && one.schedule.is_none());
    let wanted = services.filter(|(name, one)| scales(name) || process::instances(app, name, one) > 0);
    wanted.map(|(name, one)| (name.as_str(), one)).collect()
}

/// The process types of a release that the App wants to run all the time, and that a rehearsal starts.
pub fn lasting<'a>(app: &App, release: &'a Release) -> Vec<&'a str> {
    let left_out = left_out(&release.spec);
    wanted(app, release).into_iter().map(|(name, _)| name).filter(|name| !left_out.contains(name)).collect()
}

/// A process type that the rehearsal of an update starts.
pub struct StackProcess<'a> {
    /// The name of the process type.
    pub name: &'a str,
    /// The pod of one instance, or of the single run.
    pub pod: PodSpec,
    /// The seconds for which a rollout watches a ready instance. `None` for a process that runs once.
    pub watch: Option<i64>,
    /// Whether it starts before the release command.
    pub is_early: bool,
    /// The process types that it starts after, directly or through others.
    pub after: BTreeSet<&'a str>,
}

/// All that the rehearsal of an update starts, apart from the release command.
pub fn stack<'a>(app: &App, release: &'a Release) -> Vec<StackProcess<'a>> {
    let (processes, mut all) = (&release.spec.processes, Vec::new());
    let early = order::early(processes);
    for (name, one) in wanted(app, release) {
        let (pod, watch) = if one.once {
            (process::pod(release, name, one).1, None)
        } else {
            let (pod, watch) = instance(release, name);
            (pod, Some(i64::from(watch)))
        };
        let after = order::needed(processes, name);
        all.push(StackProcess { name, pod, watch, is_early: early.contains(name), after });
    }
    all
}

/// The host names by which other processes reach a process type.
pub fn host_names(release: &ReleaseSpec, name: &str) -> Vec<String> {
    let own = release.processes.get(name).map(|one| order::host_names(name, one)).unwrap_or_default();
    let service = (!own.is_empty()).then(|| project::workload(&release.app, name));
    own.into_iter().map(str::to_owned).chain(service).collect()
}

/// The host names by which processes reach an add-on. A name that a process has is left to that process.
pub fn addon_host_names(release: &ReleaseSpec, binding: &Binding) -> Vec<String> {
    let Some(kind) = binding.addon_kind().filter(|kind| kind.has_server()) else { return Vec::new() };
    let name = binding.name.as_str();
    let service = if kind == AddonKind::Postgres { format!("{name}-rw") } else { kind.server(name) };
    let original =
        Some(original_name(name)).filter(|original| release.bindings.iter().all(|one| one.name != *original));
    let taken = Vec::from_iter(release.processes.keys().flat_map(|process| host_names(release, process)));
    let all = [name.to_owned(), service].into_iter().chain(original.map(str::to_owned));
    all.filter(|name| !taken.contains(name)).collect()
}

/// The names of the volumes that a release mounts.
pub fn mounted_volumes(release: &ReleaseSpec) -> BTreeSet<&str> {
    release.processes.values().flat_map(|one| &one.volumes).map(|mount| mount.name.as_str()).collect()
}

/// The process types that share a volume with this one, directly or through others. It is one of them itself.
pub fn volume_sharers<'a>(release: &'a ReleaseSpec, name: &str) -> BTreeSet<&'a str> {
    let Some((name, one)) = release.processes.get_key_value(name) else { return BTreeSet::new() };
    volumes::neighbours(release, &inherited::of_process(release, name, one), |_| true).0
}

/// Gives a pod that went through [`detach`] the Volume that `copy_of` names for each of its own, and the init
/// containers that prepare them as in production.
pub fn attach_copies(pod: &mut PodSpec, release: &ReleaseSpec, config: &Config, copy_of: &dyn Fn(&str) -> String) {
    for name in mounted_volumes(release) {
        let original = project::claim(name);
        for volume in pod.volumes.iter_mut().flatten().filter(|volume| volume.name == original) {
            *volume = claim_volume(&original, &project::claim(&copy_of(name)));
        }
    }
    let name = pod.containers.first().map(|container| container.name.clone()).unwrap_or_default();
    volumes::fill_volumes(pod, release, &name, config);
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
