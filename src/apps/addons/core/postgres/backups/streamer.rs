//! The pod that stores a database's log. Its Deployment is named after all that it is made of, so it is replaced and
//! never changed.

use bko_apps_core::api::{Postgres, PostgresStatus};
use bko_workload::job;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use serde_json::{Value, json};

use super::jobs::{self, DATABASE, Jobs};
use super::pod::{self, Task};
use crate::dump;
use crate::dump::job::{KEY, LOG_URL, LogOrder, Order};
use crate::names::{BACKUP_NAMESPACE, DUMP_OF};
use crate::pass::{Pass, Write, hash};
use crate::postgres::replication;

/// On the Deployment and its pod: the name of the database.
pub const LOG_OF: &str = "shpyrd.io/log-of";
/// The controller's Role in the namespace of backups. It owns the Deployments, which so go when the controller can no
/// longer delete them.
pub const ROLE: &str = "bko-apps-dumps";

const READY_PORT: u16 = 8080;
/// For the spool and the program, in GiB.
const ROOM: u128 = 2;
const STARTING: &str = "its pod is starting";
const NOT_UP: &str = "the database is not ready";

/// What was observed of one database's. Nothing is, until its status has a log.
#[derive(Clone, Default)]
pub struct Streamers {
    /// Its Deployments.
    pub all: Vec<Deployment>,
    /// Their pods. Read only while none is ready.
    pub pods: Vec<Pod>,
    /// Those of them that lack their Secret.
    pub without_secret: Vec<String>,
    /// The uid of the [`ROLE`]. Read only while there is no Deployment.
    pub role: Option<String>,
    /// Why the API server lets the controller see or make none.
    pub refusal: Option<String>,
}

impl Streamers {
    /// Whether the log of this Deployment is being stored.
    pub fn is_ready(deployment: &Deployment) -> bool {
        deployment.status.as_ref().is_some_and(|status| status.ready_replicas > Some(0))
    }

    /// Deletes all but one. Their pods and Secrets go with them.
    pub(super) fn clear(&self, but: Option<&str>) -> Vec<Write> {
        let gone = self.all.iter().filter(|one| one.metadata.name.as_deref() != but);
        gone.map(|one| Write::Delete(json!(Deployment { metadata: one.metadata.clone(), ..Deployment::default() })))
            .collect()
    }
}

/// Keeps the Deployment.
///
/// # Errors
/// Why the log is not being stored.
pub(super) fn keep(
    pass: &mut Pass<'_>,
    database: (&Postgres, &PostgresStatus),
    jobs: &Jobs,
    is_up: bool,
) -> Result<(), String> {
    let streamers = &jobs.streamers;
    if let Some(refusal) = &streamers.refusal {
        return Err(format!("{refusal}; hint: `bko-install cluster init` restores roles and namespace"));
    }
    let (url, seed) = replication::url(pass).zip(jobs::seed(pass)).ok_or(NOT_UP)?;
    let files = json!({LOG_URL: url, KEY: dump::secret(&jobs.key, pass.namespace, seed)});
    let log = Some(LogOrder { ready_port: Some(READY_PORT), ..LogOrder::default() });
    let mut task =
        jobs::task(pass, database, (String::new(), pod::STREAM), pass.name, Order { log, ..Order::default() })?;
    (task.room, task.order.disk_bytes) = (ROOM, None);
    let uid = pass.metadata.uid.as_deref().unwrap_or_default();
    task.name = format!("log-{}-{}", hash(uid), hash(&format!("{} {files}", template(pass, &task))));
    pass.plan.writes.extend(streamers.clear(Some(&task.name)));
    let Some(live) = streamers.all.iter().find(|one| one.metadata.name.as_ref() == Some(&task.name)) else {
        if let Some(role) = streamers.role.as_ref().filter(|_| is_up) {
            let new = deployment(pass, &task, role);
            pass.write(Write::Create(new));
        }
        return Err(if is_up { STARTING } else { NOT_UP }.into());
    };
    if streamers.without_secret.contains(&task.name) {
        let ObjectMeta { name, uid, labels, .. } = &live.metadata;
        let owner = json!({"apiVersion": "apps/v1", "kind": "Deployment", "name": name, "uid": uid});
        let metadata =
            json!({"name": name, "namespace": BACKUP_NAMESPACE, "labels": labels, "ownerReferences": [owner]});
        pass.write(Write::Create(
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": files}),
        ));
    }
    match Streamers::is_ready(live) {
        true => Ok(()),
        false if is_up => Err(why(&streamers.pods, &task.name)),
        false => Err(NOT_UP.into()),
    }
}

fn labels(pass: &Pass<'_>) -> Value {
    json!({DUMP_OF: pass.namespace, DATABASE: pass.metadata.uid, LOG_OF: pass.name})
}

fn template(pass: &Pass<'_>, task: &Task<'_>) -> Value {
    let mut pod = task.pod(task.steps.len(), pass.config);
    for list in ["initContainers", "containers"] {
        for container in pod[list].as_array_mut().into_iter().flatten() {
            container["resources"] =
                json!({"requests": {"cpu": "5m", "memory": "24Mi"}, "limits": {"memory": "512Mi"}});
        }
    }
    // The port closes for 30 seconds or more at each gap.
    pod["containers"][1]["readinessProbe"] =
        json!({"tcpSocket": {"port": READY_PORT}, "periodSeconds": 5, "timeoutSeconds": 5, "failureThreshold": 2});
    json!({"metadata": {"labels": labels(pass)}, "spec": pod})
}

fn deployment(pass: &Pass<'_>, task: &Task<'_>, role: &str) -> Value {
    let owner = json!({"apiVersion": "rbac.authorization.k8s.io/v1", "kind": "Role", "name": ROLE, "uid": role});
    let labels = labels(pass);
    json!({
        "apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": {"name": task.name, "namespace": BACKUP_NAMESPACE, "labels": labels, "ownerReferences": [owner]},
        "spec": {
            "replicas": 1, "strategy": {"type": "Recreate"}, "selector": {"matchLabels": labels},
            "template": template(pass, task),
        },
    })
}

/// A step that keeps failing ends with its reason after some minutes.
fn why(pods: &[Pod], deployment: &str) -> String {
    let pods = Vec::from_iter(pods.iter().filter(|pod| pod.metadata.deletion_timestamp.is_none()));
    if let Some(trouble) = job::obstacle(&pods) {
        return format!("its pod cannot run: {}", trouble.describe());
    }
    let steps =
        Vec::from_iter(pods.iter().filter_map(|pod| pod.status.as_ref()?.container_statuses.as_ref()).flatten());
    let last_exit = |step: &&ContainerStatus| {
        let exit = [&step.state, &step.last_state].into_iter().flatten().find_map(|state| state.terminated.clone())?;
        let plain = format!("it ended with code {} ({})", exit.exit_code, exit.reason.unwrap_or_default());
        Some((exit.finished_at.map(|time| time.0), format!("{}: {}", step.name, exit.message.unwrap_or(plain))))
    };
    match steps.iter().filter_map(last_exit).max() {
        Some((_, said)) => format!("the last error of its pod was in {said}"),
        None if steps.iter().any(|step| step.state.as_ref().is_some_and(|state| state.running.is_some())) => format!(
            "its pod has yet to reach both the database and the backup location; \
             see `kubectl -n {BACKUP_NAMESPACE} logs deployment/{deployment} --all-containers`"
        ),
        None => STARTING.into(),
    }
}
