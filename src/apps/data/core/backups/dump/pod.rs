//! Builds the pod that dumps or restores a database, or stores its write-ahead log.
//!
//! In: a [`Task`], which lists the steps. Out: a pod's spec, with one container for each step. IO: none.
//!
//! Each container mounts only the credentials that its step needs. Steps pass files on through two volumes: `work` has
//! the encrypted dump, and `scratch` has the temporary server and its result.

use bko_apps_core::config::Config;
use bko_workload::parts::{empty_dir, mount, read_only_mount};
use k8s_openapi::api::core::v1::{Container, PodSpec, ResourceRequirements, Volume, VolumeMount};

use super::task::{Reach, STREAM, Task};
use crate::dump::job::{CA, KEY, LOG_URL, ORDER, SCRATCH, SCRUB, SECRETS, SOURCE, SOURCE_KEY, URL, WORK};
use crate::jobs::pod::{agent_step, install_agent, order_variable, secret_files};
use crate::{jobs, location};

/// The pod of a task, in which every container has these `resources`.
pub(super) fn spec(task: &Task<'_>, config: &Config, resources: &ResourceRequirements) -> PodSpec {
    let mut containers = vec![install_agent(config, resources)];
    containers.extend(task.steps.iter().map(|(step, reach)| container(task, step, *reach, config, resources)));
    let mounts = Vec::from_iter(containers.iter().flat_map(|container| container.volume_mounts.iter().flatten()));
    let mut volumes = volumes(task);
    volumes.retain(|volume| mounts.iter().any(|mount| mount.name == volume.name));

    // Init containers run one after the other. Only the steps that stream the log run side by side.
    let main_count = if task.steps == STREAM { STREAM.len() } else { 1 };
    let main = containers.split_off(containers.len() - main_count);
    let mut pod = jobs::pod::spec(config, containers, main, volumes);
    let storing = task.steps.iter().filter(|(_, reach)| matches!(reach, Reach::Location | Reach::Shipping));
    location::grant_access(&mut pod, &Vec::from_iter(storing.map(|(step, _)| *step)), &config.backup);
    pod
}

/// All volumes that a step may mount. Three of them are different parts of the task's Secret.
fn volumes(task: &Task<'_>) -> Vec<Volume> {
    let mut database_files = vec![(URL, URL), (KEY, KEY), (CA, CA)];
    if task.files.contains_key(LOG_URL) {
        database_files.push((LOG_URL, LOG_URL));
    }
    let source_key_path = format!("{SOURCE}/{KEY}");
    let mut key_files = vec![(KEY, KEY)];
    if task.order.scrub.is_some() {
        key_files.extend([(SCRUB, SCRUB), (SOURCE_KEY, source_key_path.as_str())]);
    }
    let size_limit = format!("{}Gi", task.disk_gibibytes);
    vec![
        empty_dir("work", Some(&size_limit)),
        empty_dir("scratch", Some(&size_limit)),
        secret_files("database", &task.name, &database_files),
        secret_files("key", &task.name, &key_files),
        secret_files("log", &task.name, &[(LOG_URL, LOG_URL)]),
    ]
}

fn container(
    task: &Task<'_>,
    step: &str,
    reach: Reach,
    config: &Config,
    resources: &ResourceRequirements,
) -> Container {
    let (postgres_image, credentials) = match reach {
        Reach::Database => (Some(task.image), Some("database")),
        Reach::Scratch => (Some(task.scratch_image), Some("key")),
        Reach::Log => (Some(task.image), Some("log")),
        Reach::Shipping => (None, Some("key")),
        Reach::Location => (None, None),
    };
    let mut mounts = vec![
        VolumeMount { read_only: Some(reach == Reach::Scratch), ..mount("work", WORK) },
        VolumeMount { read_only: Some(postgres_image.is_none()), ..mount("scratch", SCRATCH) },
    ];
    mounts.extend(credentials.map(|volume| read_only_mount(volume, SECRETS)));
    let container = match postgres_image {
        Some(image) => agent_step("dump", step, image, resources),
        // A step with access to the backup location must not run the copy of the agent that other steps can change.
        None => Container { command: None, ..agent_step("dump", step, &config.image, resources) },
    };
    let mut env = vec![order_variable(ORDER, &task.order)];
    env.extend(location::recipient_variable(&task.order.place));
    Container { env: Some(env), volume_mounts: Some(mounts), ..container }
}
