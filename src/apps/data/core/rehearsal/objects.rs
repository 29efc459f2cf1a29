//! Names, creates and finds the Jobs and Secrets of a rehearsal.
//!
//! In: a pod or variables, and a `part` such as `command`, which gives the name `r3-command` in rehearsal 3.
//! Out: writes in the planner's plan. IO: none.

use std::collections::BTreeMap;

use bko_apps_core::api::{API_VERSION, label};
use bko_apps_core::private_images::add_pull_secrets;
use bko_base::write::Write;
use bko_workload::fields::MetadataExt as _;
use bko_workload::{owner, parts};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{PodDNSConfig, PodSpec, Secret};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::planner::Planner;
use super::restart;
use crate::jobs;
use crate::names::MANAGED_BY;

/// How long Kubernetes keeps a finished Job, in case no controller deletes it.
const TTL_SECONDS: i32 = 1800;
/// How long it keeps that of an update, whose counts of files and single runs are read again until the end.
const UPDATE_TTL_SECONDS: i32 = 5 * 3600;

/// The DNS settings of a pod that asks only this server.
pub(super) fn dns_config(address: String) -> PodDNSConfig {
    PodDNSConfig { nameservers: Some(vec![address]), ..PodDNSConfig::default() }
}

impl<'a> Planner<'a> {
    /// The full name of one of the rehearsal's Jobs or Secrets.
    pub(super) fn name(&self, part: &str) -> String {
        format!("r{}-{part}", self.rehearsal.spec.number)
    }

    /// The labels of the rehearsal's Jobs, pods and Secrets. No Service, log drain or App selects them.
    pub(super) fn labels(&self) -> BTreeMap<String, String> {
        let number = self.rehearsal.spec.number.to_string();
        parts::string_map(&[(label::REHEARSAL, &number), (label::MANAGED_BY, MANAGED_BY)])
    }

    /// The metadata of an object that Kubernetes deletes with the Rehearsal.
    pub(super) fn metadata(&self, part: &str) -> ObjectMeta {
        let mut owner = owner::reference(API_VERSION, "Rehearsal", self.rehearsal.metadata.name(), self.uid());
        owner.controller = Some(true);
        let named = parts::metadata(self.namespace(), &self.name(part), &[]);
        ObjectMeta { labels: Some(self.labels()), owner_references: Some(vec![owner]), ..named }
    }

    /// Whether an object belongs to this Rehearsal, and not to an earlier one of the same name.
    pub(super) fn owns(&self, object: &ObjectMeta) -> bool {
        object.owner_references.iter().flatten().any(|owner| owner.uid == self.uid())
    }

    /// Finds one of the rehearsal's Jobs in the project.
    pub(super) fn job(&self, part: &str) -> Option<&'a Job> {
        let name = self.name(part);
        self.observed.jobs.iter().find(|job| job.metadata.name() == name && self.owns(&job.metadata))
    }

    /// Creates a Job with the rehearsal's label, its low priority, and a deadline in seconds.
    pub(super) fn create_job(&mut self, mut job: Job, deadline: i64) {
        job.metadata.set_label(label::REHEARSAL, &self.rehearsal.spec.number.to_string());
        let spec = job.spec.get_or_insert_default();
        spec.active_deadline_seconds = Some(deadline);
        spec.ttl_seconds_after_finished = Some(if self.is_update() { UPDATE_TTL_SECONDS } else { TTL_SECONDS });
        let job = jobs::preemption::ranked(job, restart::rank(self), self.config);
        self.plan.writes.push(Write::create(&job));
    }

    /// Creates a Job in the project that runs `pod` once and without the cluster's DNS, unless the Job exists.
    pub(super) fn ensure_job(&mut self, part: &str, mut pod: PodSpec, deadline: i64, annotation: Option<(&str, &str)>) {
        if self.job(part).is_some() {
            return;
        }
        add_pull_secrets(&mut pod, self.config);
        // A release or the next rehearsal may wait for these pods to stop. Only a sidecar has work on shutdown.
        let has_sidecar = pod.init_containers.iter().flatten().any(|container| container.restart_policy.is_some());
        pod.termination_grace_period_seconds = Some(if has_sidecar { 5 } else { 1 });
        let mut metadata = self.metadata(part);
        pod.dns_policy = Some("None".into());
        if pod.dns_config.is_some() {
            // Only the processes of an update have a name server, by which they find each other.
            metadata.set_label(label::REHEARSED_PROCESS, "true");
        } else {
            // Nothing listens at this address, so lookups fail at once and never leave the pod.
            pod.dns_config = Some(dns_config("127.0.0.1".into()));
        }
        if let Some((key, value)) = annotation {
            metadata.set_annotation(key, value);
        }
        self.create_job(jobs::pod::job(metadata, pod, deadline, None), deadline);
    }

    /// Creates an immutable Secret in the project, unless it exists.
    pub(super) fn ensure_secret(&mut self, part: &str, values: BTreeMap<String, String>) {
        let metadata = self.metadata(part);
        if !self.observed.project.secret(metadata.name()).is_some_and(|live| self.owns(&live.metadata)) {
            let secret = Secret { immutable: Some(true), ..jobs::pod::secret(metadata, values) };
            self.plan.writes.push(Write::create(&secret));
        }
    }
}
