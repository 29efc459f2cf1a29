//! Kubernetes' own controllers: of Deployments, of Jobs, and the collector of objects whose owner is gone.

use std::collections::BTreeSet;
use std::sync::Arc;

use bko_simulation::{Kind, Model, Preconditions, Written, now, qualified};
use serde_json::{Value, json};

use crate::apps::data::is_temporary;
use crate::apps::kubelet::{Pod, PodState};
use crate::apps::objects::Object;
use crate::apps::world::{State, second};

const QUOTA: &str = "pods is forbidden: exceeded quota: bko, requested: pods=1, used: pods=9, limited: pods=9";

impl State {
    /// One round of all of them in a project.
    pub(crate) fn run_cluster(&mut self, at: usize) {
        if self.projects[at].is_leaving() {
            return self.empty_namespace(at);
        }
        self.collect_orphans(at);
        self.run_kubelet(at);
        self.run_servers(at);
        for deployment in self.projects[at].objects.list(Kind::Deployment).cloned().collect::<Vec<_>>() {
            self.roll(at, &deployment);
        }
        for job in
            self.projects[at].objects.list(Kind::Job).filter(|job| !is_temporary(job)).cloned().collect::<Vec<_>>()
        {
            self.run_job(at, &job);
        }
    }

    /// A write of the cluster. Those of others reach [`State::changed`] through the kit.
    pub(crate) fn write(&mut self, act: impl FnOnce(&mut Model) -> Written) {
        act(&mut self.model).unwrap();
        self.changed(&self.model.log.last().unwrap().clone());
    }

    pub(crate) fn set_status(&mut self, object: &Object, status: Value) {
        if object.value["status"] != status {
            self.write(|model| {
                model.replace_status(object.kind, &qualified(&object.value), &json!({"status": status}))
            });
        }
    }

    pub(crate) fn delete_all(&mut self, objects: Vec<Arc<Object>>) {
        for object in objects {
            self.write(|model| model.delete(object.kind, &qualified(&object.value), &Preconditions::default()));
        }
    }

    fn collect_orphans(&mut self, at: usize) {
        let project = &self.projects[at];
        let uids: BTreeSet<String> = project.objects.everything().map(|object| object.uid().into()).collect();
        self.delete_all(project.objects.orphans());
        self.projects[at].pods.retain(|pod| uids.contains(pod.owner.uid()));
    }

    fn pods_of<'a>(&'a self, at: usize, owner: &'a Object) -> impl Iterator<Item = (usize, &'a Pod)> {
        self.projects[at].pods.iter().enumerate().filter(|(_, pod)| pod.owner.uid() == owner.uid())
    }

    /// A rolling update with a surge of one, and none unavailable.
    fn roll(&mut self, at: usize, deployment: &Arc<Object>) {
        let spec = &deployment.value["spec"];
        let wanted = spec["replicas"].as_u64().unwrap_or(1) as usize;
        let mut is_refused = false;
        let (total, new, ready) = loop {
            // In the order in which they are given up: old before new, unready before ready.
            let mut pods: Vec<_> = self
                .pods_of(at, deployment)
                .map(|(index, pod)| (*pod.template() == spec["template"], pod.state == PodState::Ready, index))
                .collect();
            pods.sort_unstable();
            let (new, ready) = (pods.iter().filter(|pod| pod.0).count(), pods.iter().filter(|pod| pod.1).count());
            let spare = pods.iter().find(|&&(is_new, is_ready, _)| match is_new {
                true => new > wanted,
                false => !is_ready || ready > wanted,
            });
            if let Some(&(.., index)) = spare {
                self.projects[at].pods.remove(index);
            } else if new >= wanted || pods.len() > wanted || is_refused {
                break (pods.len(), new, ready);
            } else if self.projects[at].is_full {
                is_refused = true;
            } else {
                self.add_pod(at, deployment.clone());
            }
        };
        let mut status = json!({
            "observedGeneration": deployment.value["metadata"]["generation"], "replicas": total,
            "updatedReplicas": new, "readyReplicas": ready, "availableReplicas": ready,
            "unavailableReplicas": total.max(wanted) - ready,
        });
        status.as_object_mut().unwrap().retain(|_, count| *count != 0);
        if is_refused {
            let since = deployment.value["status"]["conditions"][0]["lastTransitionTime"].as_str();
            status["conditions"] = json!([{
                "type": "ReplicaFailure", "status": "True", "reason": "FailedCreate", "message": QUOTA,
                "lastTransitionTime": since.map_or_else(now, str::to_owned),
            }]);
        }
        self.set_status(deployment, status);
    }

    fn run_job(&mut self, at: usize, job: &Arc<Object>) {
        let (spec, mut status) = (&job.value["spec"], job.value["status"].clone());
        if spec["suspend"] == true || !status["conditions"].is_null() {
            return;
        }
        if status.is_null() {
            status = json!({"startTime": now()});
        }
        let seen =
            |pod: &Pod| if pod.has_exited() && pod.due.is_some() { PodState::Unready } else { pod.state.clone() };
        let pod = self.pods_of(at, job).next().map(|(_, pod)| seen(pod));
        let is_late = deadline(job).is_some_and(|deadline| deadline <= second());
        let failed = status["failed"].as_u64().unwrap_or(0);
        match pod {
            Some(PodState::Exited(0, _)) => Self::end(&mut status, "Complete", "CompletionsReached"),
            _ if is_late => {
                self.projects[at].pods.retain(|pod| pod.owner.uid() != job.uid());
                Self::end(&mut status, "Failed", "DeadlineExceeded");
            }
            Some(PodState::Waiting(_) | PodState::Unready | PodState::Ready | PodState::Crashing) => {}
            // Its pod has failed, or was deleted.
            _ if status["active"] == 1 && failed >= spec["backoffLimit"].as_u64().unwrap_or(6) => {
                Self::end(&mut status, "Failed", "BackoffLimitExceeded");
            }
            _ if self.projects[at].is_full => {}
            _ => {
                self.projects[at].pods.retain(|pod| pod.owner.uid() != job.uid());
                status["failed"] = json!(failed + u64::from(status["active"] == 1));
                status["active"] = json!(1);
                self.add_pod(at, job.clone());
            }
        }
        self.set_status(job, status);
    }

    pub(crate) fn end(status: &mut Value, kind: &str, reason: &str) {
        status["active"] = json!(0);
        status[if kind == "Complete" { "succeeded" } else { "failed" }] = json!(1);
        status["conditions"] = json!([{"type": kind, "status": "True", "reason": reason, "lastTransitionTime": now()}]);
    }
}

/// When a Job that runs is out of time.
pub(crate) fn deadline(job: &Object) -> Option<i64> {
    let job: &k8s_openapi::api::batch::v1::Job = job.typed();
    let status = job.status.as_ref().filter(|status| status.conditions.is_none())?;
    Some(status.start_time.as_ref()?.0.as_second() + job.spec.as_ref()?.active_deadline_seconds?)
}
