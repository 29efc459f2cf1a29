//! Kubernetes' Job controller and the kubelet, for the Jobs of backups, restores and rehearsals.
//!
//! A Job has one pod, whose containers run in turn as its *steps*. Deadlines and `ttlSecondsAfterFinished` are not
//! modelled, so only the controller can get rid of a Job.

use std::sync::Arc;

use bko_apps_data_core::job_failure::Failure;
use bko_apps_data_core::rehearsal_agent::Stage;
use bko_simulation::{Call, Kind, announce, items, now, say, text};
use serde_json::{Value, json};

use super::{Backup, is_temporary};
use crate::apps::objects::Object;
use crate::apps::world::{State, second};

/// What goes wrong with a pod.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Fault {
    /// The step exits with a report of its failure.
    Fails,
    /// The kubelet evicts the pod during the step.
    Evicted,
    /// A node accepts the pod, and starts none of its steps.
    NeverStarts,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Phase {
    Pending,
    Running,
    Succeeded,
    Failed,
}

/// The pod of a Job that touches data.
pub(super) struct JobPod {
    pub(super) job: Arc<Object>,
    pub(super) ip: String,
    pub(super) phase: Phase,
    pub(super) created: i64,
    /// The backup on the pod's own disk.
    pub(super) backup: Option<Backup>,
    /// For a pod that serves another: whether that client has finished.
    pub(super) has_served: bool,
    /// For a scratch server: the last stage that it has reached.
    pub(super) stage: Option<Stage>,
    name: String,
    fault: Option<(&'static str, Fault)>,
    /// The states of the containers that have exited.
    exits: Vec<Value>,
    step_started_at: String,
    is_evicted: bool,
    deleted_at: Option<String>,
    /// When the kubelet next looks at the pod.
    due: i64,
}

/// The containers of a Job in the order in which they run, without sidecars.
fn steps(job: &Object) -> impl Iterator<Item = &Value> {
    let pod = &job.value["spec"]["template"]["spec"];
    let containers = items(&pod["initContainers"]).iter().chain(items(&pod["containers"]));
    containers.filter(|container| container["restartPolicy"].is_null())
}

impl JobPod {
    /// The container that runs, or will run first.
    pub(super) fn step(&self) -> &Value {
        steps(&self.job).nth(self.exits.len()).unwrap()
    }

    fn exit(&mut self, code: i32, message: &str) {
        say("kubelet", format_args!("{} of {} exits with {code} {message}", self.step()["name"], self.name));
        let exit =
            json!({"exitCode": code, "message": message, "startedAt": self.step_started_at, "finishedAt": now()});
        self.exits.push(json!({"terminated": exit}));
        self.step_started_at = now();
        if code != 0 {
            self.phase = Phase::Failed;
        } else if self.exits.len() == steps(&self.job).count() {
            self.phase = Phase::Succeeded;
        }
    }

    fn container_status(&self, index: usize, container: &Value) -> Value {
        let is_running = self.phase == Phase::Running && index == self.exits.len();
        let state = match self.exits.get(index) {
            Some(exit) => exit.clone(),
            None if is_running => json!({"running": {"startedAt": self.step_started_at}}),
            None => json!({"waiting": {"reason": "PodInitializing"}}),
        };
        json!({"name": container["name"], "ready": is_running, "state": state})
    }

    /// The pod as the API server shows it.
    fn object(&self) -> Value {
        let job = &self.job;
        let mut init = Vec::from_iter(steps(job).enumerate().map(|(index, step)| self.container_status(index, step)));
        let main = init.pop().unwrap();
        let is_ready = main["ready"] == true;
        let phase = if self.phase == Phase::Running && !is_ready { Phase::Pending } else { self.phase };
        let ready = if is_ready { "True" } else { "False" };
        json!({
            "metadata": {
                "name": self.name, "namespace": job.namespace(), "uid": self.name,
                "resourceVersion": format!("{:?}-{}-{}", self.phase, self.exits.len(), self.deleted_at.is_some()),
                "labels": job.value["spec"]["template"]["metadata"]["labels"],
                "creationTimestamp": job.value["metadata"]["creationTimestamp"], "deletionTimestamp": self.deleted_at,
                "ownerReferences": [{"apiVersion": "batch/v1", "kind": "Job", "name": job.name(), "uid": job.uid()}],
            },
            "spec": {"nodeName": "node", "containers": [{"name": main["name"]}]},
            "status": {
                "phase": format!("{phase:?}"), "reason": self.is_evicted.then_some("Evicted"), "podIP": self.ip,
                "conditions": [{"type": "Ready", "status": ready, "lastTransitionTime": self.step_started_at}],
                "initContainerStatuses": init, "containerStatuses": [main],
            },
        })
    }
}

impl State {
    /// The pods of these Jobs that a request lists.
    pub(crate) fn data_pods(&self, call: &Call) -> Vec<Value> {
        let in_namespace = self.data.pods.iter().filter(|pod| pod.job.namespace() == call.namespace);
        in_namespace.map(JobPod::object).filter(|pod| call.selects(pod)).collect()
    }

    /// The log of one of these pods. A scratch server prints its findings after its comparison, and has none.
    pub(crate) fn data_log(&self, name: &str) -> Option<String> {
        let pod = self.data.pods.iter().find(|pod| pod.name == name)?;
        Some(if pod.stage == Some(Stage::Compared) { "{}\n" } else { "" }.into())
    }

    pub(super) fn run_data_jobs(&mut self) {
        let jobs = Vec::from_iter(self.all_objects(Kind::Job).filter(|job| is_temporary(job)).cloned());
        jobs.iter().for_each(|job| self.run_data_job(job));
        // The pod of a deleted Job stays until its current step would have finished.
        self.data.pods.retain(|pod| pod.deleted_at.is_none() || pod.due >= second());
        for index in 0..self.data.pods.len() {
            let pod = &mut self.data.pods[index];
            if jobs.iter().all(|job| job.uid() != pod.job.uid()) {
                pod.deleted_at.get_or_insert_with(now);
            } else if pod.due <= second() {
                pod.due = second() + fastrand::i64(1..6);
                self.advance_pod(index);
            }
        }
    }

    fn run_data_job(&mut self, job: &Arc<Object>) {
        let mut status = job.value["status"].clone();
        match self.data.pods.iter().find(|pod| pod.job.uid() == job.uid()).map(|pod| pod.phase) {
            _ if status["conditions"].is_array() => {}
            Some(Phase::Pending | Phase::Running) => {}
            Some(Phase::Succeeded) => Self::end(&mut status, "Complete", "CompletionsReached"),
            Some(Phase::Failed) => Self::end(&mut status, "Failed", "BackoffLimitExceeded"),
            None => {
                status = json!({"startTime": now(), "active": 1});
                self.add_data_pod(job);
            }
        }
        self.set_status(job, status);
    }

    fn add_data_pod(&mut self, job: &Arc<Object>) {
        let number = self.fresh();
        let aimed = self.data.faults.iter().position(|(name, _)| steps(job).any(|step| step["name"] == *name));
        let fault = aimed.map(|index| self.data.faults.remove(index));
        if let Some((_, fault)) = fault {
            announce("kubelet", &format!("Job: {fault:?}"));
        }
        self.data.pods.push(JobPod {
            job: Arc::clone(job),
            ip: format!("10.9.{}.{}", number / 256, number % 256),
            phase: Phase::Pending,
            created: second(),
            backup: None,
            has_served: false,
            stage: None,
            name: format!("{}-{number}", job.name()),
            fault,
            exits: Vec::new(),
            step_started_at: now(),
            is_evicted: false,
            deleted_at: None,
            due: second() + 1,
        });
    }

    /// Whether all Secrets exist that a Job mounts, or reads its environment from.
    fn has_secrets(&self, job: &Object) -> bool {
        let volumes = items(&job.value["spec"]["template"]["spec"]["volumes"]);
        let mounted = volumes.iter().filter_map(|volume| volume["secret"]["secretName"].as_str());
        let read = steps(job).flat_map(|step| items(&step["envFrom"])).map(|source| text(source, "/secretRef/name"));
        mounted.chain(read).all(|name| self.objects_in(job.namespace()).get(Kind::Secret, name).is_some())
    }

    fn advance_pod(&mut self, index: usize) {
        let has_secrets = self.has_secrets(&self.data.pods[index].job);
        let pod = &mut self.data.pods[index];
        match (pod.phase, pod.fault) {
            (Phase::Succeeded | Phase::Failed, _) | (_, Some((_, Fault::NeverStarts))) => {}
            _ if !has_secrets => {}
            (Phase::Pending, _) => (pod.phase, pod.step_started_at) = (Phase::Running, now()),
            (_, Some((step, Fault::Fails))) if pod.step()["name"] == step => {
                pod.exit(1, &Failure::other("connection reset").encode());
            }
            (_, Some((step, Fault::Evicted))) if pod.step()["name"] == step => {
                pod.is_evicted = true;
                pod.exit(137, "");
            }
            _ => match self.run_step(index) {
                Ok(None) => {}
                Ok(Some(report)) => self.data.pods[index].exit(0, &report),
                Err(failure) => self.data.pods[index].exit(1, &failure.encode()),
            },
        }
    }
}
