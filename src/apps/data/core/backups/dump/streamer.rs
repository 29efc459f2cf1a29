//! Keeps the *streamer*: the Deployment that continuously stores a database's write-ahead log in the backup location.
//!
//! In: a database and its observed [`Streamers`]. Out: writes, and whether the log is being stored. IO: none.
//!
//! The Deployment's name has a hash of its pod and its credentials, so it is replaced and never updated.

use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::priority::Rank;
use bko_base::json;
use bko_base::write::Write;
use bko_workload::{job, owner, parts};
use k8s_openapi::api::apps::v1::{Deployment, DeploymentSpec, DeploymentStrategy};
use k8s_openapi::api::core::v1::{ContainerStatus, Pod, PodSpec, Probe};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{LabelSelector, ObjectMeta};
use serde_json::Value;

use super::jobs::{DATABASE, Jobs};
use super::task::{self, Task};
use crate::dump;
use crate::dump::job::{KEY, LOG_URL, LogOrder, Order};
use crate::job_failure::Failure;
use crate::jobs::{Progress, pod, seed, state};
use crate::names::{BACKUP_NAMESPACE, DUMP_OF};
use crate::pass::{Pass, hash};
use crate::postgres::replication;

/// The label of a streamer and its pod that holds the database's name.
pub const LOG_OF: &str = "shpyrd.io/log-of";
/// The name of the controller's Role in the namespace of backups. It owns the streamers' Deployments, so Kubernetes
/// deletes them when the Role is removed and the controller can no longer do so.
pub const ROLE: &str = "bko-apps-dumps";

const READY_PORT: u16 = 8080;
/// A streamer's disk space, for its copy of `bko-install` and the write-ahead log that awaits upload.
const DISK_GIBIBYTES: u128 = 2;
const NOT_UP: &str = "the database is not ready";
/// The keys that come first in the hashed JSON. Another order would rename every streamer, and so restart its pod.
const HASHED_KEY_ORDER: &str = "name log-url image imagePullPolicy resources requests automountServiceAccountToken \
    enableServiceLinks imagePullSecrets terminationGracePeriodSeconds securityContext initContainers volumeMounts args \
    env runAsNonRoot runAsUser runAsGroup allowPrivilegeEscalation readOnlyRootFilesystem secretName tcpSocket \
    periodSeconds timeoutSeconds";

/// The observed Deployments that store one database's write-ahead log. Empty until the database has `status.log`.
#[derive(Clone, Default)]
pub struct Streamers {
    /// The database's Deployments.
    pub all: Vec<Deployment>,
    /// The pods of the Deployments. They are read only while no Deployment is ready.
    pub pods: Vec<Pod>,
    /// Names of the Deployments whose Secret does not exist yet.
    pub without_secret: Vec<String>,
    /// The uid of the [`ROLE`]. Read only while there is no Deployment.
    pub role: Option<String>,
    /// The error of the API server, if it refuses to list or create Deployments.
    pub refusal: Option<String>,
}

impl Streamers {
    /// Whether a streamer's Deployment is ready, which means that it is storing the database's write-ahead log.
    pub fn is_ready(deployment: &Deployment) -> bool {
        deployment.status.as_ref().is_some_and(|status| status.ready_replicas > Some(0))
    }

    /// The writes that delete all Deployments but the named one, and so their pods and Secrets.
    pub(super) fn clear(&self, but: Option<&str>) -> Vec<Write> {
        let gone = self.all.iter().filter(|one| one.metadata.name.as_deref() != but);
        gone.map(|one| Write::delete(&Deployment { metadata: one.metadata.clone(), ..Deployment::default() })).collect()
    }
}

/// Creates or replaces a database's streamer. The error says why the log is not being stored.
pub(super) fn keep(pass: &mut Pass<'_>, source: &BackupSource, jobs: &Jobs, is_up: bool) -> Result<(), Failure> {
    let streamers = &jobs.streamers;
    if let Some(refusal) = &streamers.refusal {
        return Err(Failure::refused(refusal));
    }
    let seed = seed::find(&pass.project.secrets).ok();
    let (url, seed) = replication::url(pass).zip(seed).ok_or_else(|| Failure::other(NOT_UP))?;
    let files = parts::string_map(&[(LOG_URL, &url), (KEY, &dump::secret(&jobs.key, pass.namespace, seed))]);
    let log = Some(LogOrder { ready_port: Some(READY_PORT), ..LogOrder::default() });
    let order = Order { log, ..Order::default() };
    let mut task = Task::new(pass, source, (String::new(), task::STREAM), pass.name, order)?;
    (task.disk_gibibytes, task.order.disk_bytes) = (DISK_GIBIBYTES, None);

    let template = pod::template(&metadata(pass, ""), pod_spec(pass, &task));
    let contents = format!("{} {}", ordered(json::to_value(&template)), ordered(json::to_value(&files)));
    task.name = format!("log-{}-{}", hash(pass.metadata.uid.as_deref().unwrap_or_default()), hash(&contents));
    pass.plan.writes.extend(streamers.clear(Some(&task.name)));

    let live = streamers.all.iter().find(|one| one.metadata.name.as_ref() == Some(&task.name));
    match (live, &streamers.role) {
        (None, Some(role)) if is_up => pass.write(Write::create(&deployment(pass, &task, role))),
        (Some(live), _) if streamers.without_secret.contains(&task.name) => {
            pass.write(Write::create(&pod::secret(pod::owned_by(live), files)));
        }
        _ => {}
    }
    match live {
        Some(live) if Streamers::is_ready(live) => Ok(()),
        _ if !is_up => Err(Failure::other(NOT_UP)),
        Some(_) => Err(why_unready(&streamers.pods, &task.name)),
        None => Err(Failure::other(Progress::Starting.to_string())),
    }
}

/// Sorts the keys of all objects in a value for hashing: those of [`HASHED_KEY_ORDER`] first, and the rest by name.
fn ordered(value: Value) -> Value {
    let rank = |key: &str| HASHED_KEY_ORDER.split(' ').chain([DUMP_OF]).take_while(|first| *first != key).count();
    match value {
        Value::Array(items) => items.into_iter().map(ordered).collect(),
        Value::Object(fields) => {
            let mut fields = Vec::from_iter(fields);
            fields.sort_by_cached_key(|(key, _)| (rank(key), key.clone()));
            fields.into_iter().map(|(key, field)| (key, ordered(field))).collect()
        }
        scalar => scalar,
    }
}

fn metadata(pass: &Pass<'_>, name: &str) -> ObjectMeta {
    let uid = pass.metadata.uid.as_deref().unwrap_or_default();
    parts::metadata(BACKUP_NAMESPACE, name, &[(DUMP_OF, pass.namespace), (DATABASE, uid), (LOG_OF, pass.name)])
}

fn pod_spec(pass: &Pass<'_>, task: &Task<'_>) -> PodSpec {
    let resources = parts::resources(&[("cpu", "5m"), ("memory", "24Mi")], &[("memory", "512Mi")]);
    let mut spec = PodSpec { node_selector: None, ..super::pod::spec(task, pass.config, &resources) };
    // The step `ship` closes this port for 30 seconds or more at each gap in the log.
    let probe = Probe { timeout_seconds: Some(5), failure_threshold: Some(2), ..pod::tcp_probe(READY_PORT, 5) };
    spec.containers[1].readiness_probe = Some(probe);
    spec.priority_class_name = Rank::Data.class(pass.config);
    spec
}

fn deployment(pass: &Pass<'_>, task: &Task<'_>, role_uid: &str) -> Deployment {
    let mut metadata = metadata(pass, &task.name);
    metadata.owner_references = Some(vec![owner::reference("rbac.authorization.k8s.io/v1", "Role", ROLE, role_uid)]);
    let spec = DeploymentSpec {
        replicas: Some(1),
        strategy: Some(DeploymentStrategy { type_: Some("Recreate".into()), rolling_update: None }),
        selector: LabelSelector { match_labels: metadata.labels.clone(), match_expressions: None },
        template: pod::template(&metadata, pod_spec(pass, task)),
        ..DeploymentSpec::default()
    };
    Deployment { metadata, spec: Some(spec), status: None }
}

/// Why a streamer's pod is not ready. A container that keeps failing exits after a minute to report its error.
fn why_unready(pods: &[Pod], deployment: &str) -> Failure {
    let pods = Vec::from_iter(pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none()));
    if let Some(obstacle) = job::obstacle(&pods) {
        return state::cannot_run(&obstacle);
    }
    let mut steps = pods.iter().filter_map(|pod| pod.status.as_ref()?.container_statuses.as_ref()).flatten();
    let last_exit = |step: &ContainerStatus| {
        let exit = [&step.state, &step.last_state].into_iter().flatten().find_map(|state| state.terminated.as_ref())?;
        Some((exit.finished_at.as_ref().map(|time| time.0), state::exit_failure(&step.name, exit).with_step_name()))
    };
    if let Some((_, mut failure)) = steps.clone().filter_map(last_exit).max_by_key(|(time, _)| *time) {
        failure.message.insert_str(0, "the archiver's last error was in ");
        failure
    } else if steps.any(|step| step.state.as_ref().is_some_and(|state| state.running.is_some())) {
        Failure::other(format!(
            "the archiver has not yet connected to both the database and the backup location; see `kubectl -n \
                 {BACKUP_NAMESPACE} logs deployment/{deployment} --all-containers`"
        ))
    } else {
        Failure::other(Progress::Starting.to_string())
    }
}
