//! Builds the Jobs that touch data: their containers, their pod, and the objects that are deleted with them.
//!
//! In: names, images and orders. Out: typed Kubernetes objects. IO: none.
//!
//! Each step is a container that runs `bko-install app-agent`, the *agent*, and finds what to do in a variable, its
//! *order*. Most steps run in the image of another program, so the first one copies the agent into a shared volume.

use std::collections::BTreeMap;

use bko_apps_core::config::Config;
use bko_base::json;
use bko_base::write::Write;
use bko_workload::fields::MetadataExt as _;
use bko_workload::parts::{self, mount, restricted_container, strings};
use k8s_openapi::api::batch::v1::{Job, JobSpec};
use k8s_openapi::api::core::v1::{
    Container, EnvVar, KeyToPath, PodSpec, PodTemplateSpec, Probe, ResourceRequirements, Secret, TCPSocketAction,
    Volume,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::apimachinery::pkg::util::intstr::IntOrString;
use serde::Serialize;

use crate::dump::job::WORK;

/// The user and group of the servers in the official images of PostgreSQL and Redis. `initdb` needs a known user.
pub(crate) const USER: i64 = 999;
/// How long a backup or a restore may take.
pub(crate) const DEADLINE_SECONDS: i64 = 12 * 3600;
/// How long Kubernetes keeps a finished Job that the controller does not delete.
pub(crate) const TTL_SECONDS: i32 = 3600;
/// The resources that each step of a backup or a restore requests.
pub(crate) const REQUESTS: &[(&str, &str)] = &[("cpu", "100m"), ("memory", "128Mi")];

/// The requests and limits of a step that no project's quota applies to.
pub(crate) fn default_resources() -> ResourceRequirements {
    parts::resources(REQUESTS, &[("memory", "2Gi")])
}

/// The init container that copies the agent from the platform's image into the volume `work`.
pub(crate) fn install_agent(config: &Config, resources: &ResourceRequirements) -> Container {
    Container {
        args: Some(strings(&["app-agent", "install", &format!("{WORK}/bin")])),
        volume_mounts: Some(vec![mount("work", WORK)]),
        ..restricted_container("install", &config.image, resources)
    }
}

/// A container that runs `app-agent VERB STEP` from the volume `work`. The caller adds the mounts and the order.
pub(crate) fn agent_step(verb: &str, step: &str, image: &str, resources: &ResourceRequirements) -> Container {
    Container {
        command: Some(vec![format!("{WORK}/bin/bko-install")]),
        args: Some(strings(&["app-agent", verb, step])),
        ..restricted_container(step, image, resources)
    }
}

/// The variable that gives a step its order as JSON.
pub(crate) fn order_variable(name: &str, order: &impl Serialize) -> EnvVar {
    // The kubelet would replace `$(NAME)` and halve `$$`.
    parts::variable(name, json::to_value(order).to_string().replace('$', "$$"))
}

/// A probe that succeeds while a port accepts connections.
pub(crate) fn tcp_probe(port: u16, period_seconds: i32) -> Probe {
    let action = TCPSocketAction { host: None, port: IntOrString::Int(port.into()) };
    Probe { tcp_socket: Some(action), period_seconds: Some(period_seconds), ..Probe::default() }
}

/// A volume with only some keys of a Secret. Each of the `files` is a key and its path.
pub(crate) fn secret_files(name: &str, secret: &str, files: &[(&str, &str)]) -> Volume {
    let items = files.iter().map(|&(key, path)| KeyToPath { key: key.into(), path: path.into(), mode: None });
    let mut volume = parts::secret_volume(name, secret);
    volume.secret.get_or_insert_default().items = Some(items.collect());
    volume
}

/// The unprivileged pod of a backup or a restore, on a node that can run the agent.
pub(crate) fn spec(config: &Config, init: Vec<Container>, main: Vec<Container>, volumes: Vec<Volume>) -> PodSpec {
    PodSpec {
        init_containers: Some(init),
        volumes: Some(volumes),
        image_pull_secrets: Some(parts::pull_secrets(&config.backup.pull_secrets)),
        node_selector: config.addons.own_nodes(),
        termination_grace_period_seconds: Some(1),
        ..parts::restricted_pod(USER, Some(USER), main)
    }
}

/// The template of pods that have the labels of their owner.
pub(crate) fn template(owner: &ObjectMeta, pod: PodSpec) -> PodTemplateSpec {
    let metadata = ObjectMeta { labels: owner.labels.clone(), ..ObjectMeta::default() };
    PodTemplateSpec { metadata: Some(metadata), spec: Some(pod) }
}

/// A Job that runs a pod once. Kubernetes retries nothing, so that the controller can report each failure.
pub(crate) fn job(metadata: ObjectMeta, pod: PodSpec, deadline_seconds: i64, ttl_seconds: Option<i32>) -> Job {
    let spec = JobSpec {
        backoff_limit: Some(0),
        active_deadline_seconds: Some(deadline_seconds),
        ttl_seconds_after_finished: ttl_seconds,
        template: template(&metadata, PodSpec { restart_policy: Some("Never".into()), ..pod }),
        ..JobSpec::default()
    };
    Job { metadata, spec: Some(spec), status: None }
}

/// The metadata of an object that has the name and the labels of its owner, and is deleted with the owner.
pub(crate) fn owned_by<K: k8s_openapi::Metadata<Ty = ObjectMeta>>(owner: &K) -> ObjectMeta {
    let owner = owner.metadata();
    let uid = owner.uid.as_deref().unwrap_or_default();
    let reference = bko_workload::owner::reference(K::API_VERSION, K::KIND, owner.name(), uid);
    let ObjectMeta { name, namespace, labels, .. } = owner.clone();
    ObjectMeta { name, namespace, labels, owner_references: Some(vec![reference]), ..ObjectMeta::default() }
}

/// A Secret with these keys and values.
pub(crate) fn secret(metadata: ObjectMeta, files: BTreeMap<String, String>) -> Secret {
    Secret { metadata, string_data: Some(files), ..Secret::default() }
}

/// The write that deletes a Job, and so its pod and its Secret.
pub(crate) fn delete(job: &Job) -> Write {
    Write::delete(&Job { metadata: job.metadata.clone(), ..Job::default() })
}
