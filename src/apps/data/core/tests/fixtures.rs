//! Runs the crate's public plans against an in-memory cluster.
//!
//! A test creates a [`Scenario`], sets the status of Jobs and pods as Kubernetes would, and reads what the plans wrote.

mod plans;
mod setups;
mod store;

use bko_apps_core::config::Config;
use bko_base::write::Write;
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

pub(super) use self::setups::{customised_folder_config, dump_report, restic_report, s3_config};
use self::store::Store;
pub(super) use self::store::decode;
use crate::backups::dump::Source;
pub(super) use crate::names::BACKUP_NAMESPACE as BACKUPS;
use crate::pass::Plan;

/// The namespace of the app "shop".
pub(super) const PROJECT: &str = "app-shop";
const INSTALLATION_KEY: &[u8] = b"key";
const START: &str = "2026-01-01T12:00:00Z";
const MAX_PASSES: usize = 20;

/// One object that is being reconciled, with the cluster around it.
pub(super) struct Scenario {
    /// The Postgres, Redis, Volume, ObjectBucket or Rehearsal, with its latest status.
    pub(super) subject: Value,
    /// All other objects.
    pub(super) store: Store,
    pub(super) config: Config,
    pub(super) now: Timestamp,
    /// The writes that were applied so far, in order.
    pub(super) writes: Vec<Write>,
    /// The database of another app that a preview copies.
    copy_source: Option<Source>,
}

impl Scenario {
    /// A new object in an empty project. No pass has run yet.
    pub(super) fn new(kind: &str, name: &str, spec: Value, config: Config) -> Self {
        let uid = format!("uid-{name}");
        let metadata = json!({"name": name, "namespace": PROJECT, "uid": uid, "creationTimestamp": START});
        Self {
            subject: json!({"kind": kind, "metadata": metadata, "spec": spec}),
            store: Store::default(),
            config,
            now: START.parse().unwrap(),
            writes: Vec::new(),
            copy_source: None,
        }
    }

    /// Runs passes and applies their writes until a pass writes nothing.
    pub(super) fn settle(&mut self) {
        for _ in 0..MAX_PASSES {
            let writes = plans::next_writes(self);
            if writes.is_empty() {
                return;
            }
            for write in writes {
                self.apply(&write);
                self.writes.push(write);
            }
        }
        panic!("the plan never stops writing: {:?}", self.writes.last());
    }

    fn apply(&mut self, write: &Write) {
        match write {
            Write::Create(object) => self.store.create(object.clone(), self.now),
            Write::Update(object) | Write::Attempt(object) => self.store.update(object.clone()),
            Write::Delete(object) => self.store.delete(&object["metadata"]["uid"]),
            Write::Patch(fields) => self.subject["metadata"]["finalizers"] = fields["metadata"]["finalizers"].clone(),
            Write::Status(new) => self.subject["status"] = new["status"].clone(),
            Write::Event(_) => {}
            other => panic!("{other:?}"),
        }
    }

    /// The whole plan of the next pass over a database or a volume. Nothing is applied.
    pub(super) fn plan(&self) -> Plan {
        plans::next_plan(self)
    }

    /// Advances the clock, and settles.
    pub(super) fn wait(&mut self, seconds: i64) {
        self.now += SignedDuration::from_secs(seconds);
        self.settle();
    }

    /// Sets an annotation of the subject, and settles.
    pub(super) fn annotate(&mut self, name: &str, value: &str) {
        self.subject["metadata"]["annotations"][name] = json!(value);
        self.settle();
    }

    /// Adds an object to the project, as somebody else would. No pass runs.
    pub(super) fn add(&mut self, kind: &str, name: &str, mut object: Value) {
        object["kind"] = json!(kind);
        object["metadata"]["name"] = json!(name);
        object["metadata"]["namespace"] = json!(PROJECT);
        self.store.create(object, self.now);
    }

    /// The subject's condition of this type, or null.
    pub(super) fn condition(&self, type_: &str) -> &Value {
        let mut conditions = self.subject["status"]["conditions"].as_array().into_iter().flatten();
        conditions.find(|condition| condition["type"] == type_).unwrap_or(&Value::Null)
    }

    /// The only Job of a namespace whose name has this prefix.
    #[track_caller]
    pub(super) fn job(&mut self, namespace: &str, prefix: &str) -> &mut Value {
        self.store.find("Job", namespace, prefix)
    }

    /// The pod of [`Self::job`]. A Job has no pod until the first call, which creates a pending one.
    #[track_caller]
    pub(super) fn pod(&mut self, namespace: &str, prefix: &str) -> &mut Value {
        let job = self.job(namespace, prefix).clone();
        let name = &job["metadata"]["name"];
        let pods: Vec<Value> = self.store.list("Pod", namespace);
        if !pods.iter().any(|pod| pod["metadata"]["name"] == *name) {
            let template = &job["spec"]["template"];
            let owner = json!({"apiVersion": "batch/v1", "kind": "Job", "name": name, "uid": job["metadata"]["uid"]});
            let labels = &template["metadata"]["labels"];
            let pod = json!({
                "kind": "Pod",
                "metadata": {"name": name, "namespace": namespace, "labels": labels, "ownerReferences": [owner]},
                "spec": template["spec"],
                "status": {"phase": "Pending", "podIP": format!("10.0.0.{}", pods.len() + 1)},
            });
            self.store.create(pod, self.now);
        }
        self.store.find("Pod", namespace, prefix)
    }

    /// Makes the main container of a Job run and be ready, and settles.
    #[track_caller]
    pub(super) fn run_job(&mut self, namespace: &str, prefix: &str) {
        self.set_main_container(namespace, prefix, "Running", json!({"running": {"startedAt": self.now}}));
    }

    /// Makes the main container of a Job succeed with a termination message, and settles.
    #[track_caller]
    pub(super) fn finish_job(&mut self, namespace: &str, prefix: &str, message: &str) {
        let exit = json!({"exitCode": 0, "message": message, "startedAt": self.now, "finishedAt": self.now});
        self.set_main_container(namespace, prefix, "Succeeded", json!({"terminated": exit}));
    }

    #[track_caller]
    fn set_main_container(&mut self, namespace: &str, prefix: &str, phase: &str, state: Value) {
        let is_ready = phase == "Running";
        let status = if is_ready { "True" } else { "False" };
        let ready = json!({"type": "Ready", "status": status, "lastTransitionTime": self.now});
        let pod = self.pod(namespace, prefix);
        let container = json!({"name": pod["spec"]["containers"][0]["name"], "ready": is_ready, "state": state});
        pod["status"]["phase"] = json!(phase);
        pod["status"]["conditions"] = json!([ready]);
        pod["status"]["containerStatuses"] = json!([container]);
        self.settle();
    }

    /// Lets the plan create an add-on's StatefulSet, makes that ready, and settles.
    #[track_caller]
    pub(super) fn start_server(&mut self) {
        self.settle();
        let status = json!({"replicas": 1, "readyReplicas": 1, "updatedReplicas": 1});
        self.store.find("StatefulSet", PROJECT, "")["status"] = status;
        self.settle();
    }
}
