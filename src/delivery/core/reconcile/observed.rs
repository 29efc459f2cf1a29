//! Everything that a pass knows, as a value.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::api::apps::v1::Deployment;
use k8s_openapi::api::batch::v1::{CronJob, Job};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::plan::Kind;
use super::pull::Pull;
use super::verdict::Verdict;
use crate::api::PackageDeployment;
use crate::migrations::Step;
use crate::stores::{Problem, StoreSecret};

/// A PackageDeployment and its surroundings. It holds the stores' secrets, so it cannot be printed.
pub struct Observed {
    /// The object.
    pub object: Arc<PackageDeployment>,
    /// The namespace that it may run in, or why there is none.
    pub target: Result<String, Verdict>,
    /// What the registry has said.
    pub pull: Pull,
    /// The variables of its stores. `None` if it needs none.
    pub stores: Result<Option<StoreSecret>, Problem>,
    /// The connector of each Store that its migrations name.
    pub connectors: BTreeMap<String, String>,
    /// Whether the namespace enforces Pod Security `restricted`.
    pub restricted: bool,
    /// The cell's default pull secrets. Empty if the pods have to inherit those of their account.
    pub cell_pull_secrets: Vec<String>,
    /// What exists.
    pub live: Live,
    /// Why the API server refused a write of the last pass.
    pub refusal: Option<Verdict>,
    /// The time.
    pub now: Timestamp,
}

/// The objects that carry a PackageDeployment's UID, and those that follow it.
#[derive(Clone, Debug, Default)]
pub struct Live {
    /// The namespaces that could be read.
    pub namespaces: Vec<String>,
    /// Its Jobs, also those of its CronJob.
    pub jobs: Vec<Arc<Job>>,
    /// Its CronJobs: one in a namespace.
    pub cron_jobs: Vec<Arc<CronJob>>,
    /// Its Deployments: one in a namespace.
    pub deployments: Vec<Arc<Deployment>>,
    /// The pods of all these.
    pub pods: Vec<Arc<Pod>>,
    /// Its ConfigMaps.
    pub config_maps: Vec<ObjectMeta>,
    /// Its Secrets.
    pub secrets: Vec<ObjectMeta>,
    /// Its migrations.
    pub migrations: Vec<Step>,
    /// Users' Deployments whose `cube` label has its name.
    pub cubes: Vec<Arc<Deployment>>,
    /// ConfigMaps of another PackageDeployment of the same name.
    pub namesakes: Vec<ObjectMeta>,
}

impl Live {
    /// Everything that the controller deletes. What makes or uses an object comes before it.
    pub fn objects(&self) -> Vec<(Kind, &ObjectMeta)> {
        let mut all = Vec::new();
        all.extend(self.cron_jobs.iter().map(|object| (Kind::CronJob, &object.metadata)));
        all.extend(self.jobs.iter().map(|object| (Kind::Job, &object.metadata)));
        all.extend(self.deployments.iter().map(|object| (Kind::Deployment, &object.metadata)));
        all.extend(self.config_maps.iter().map(|metadata| (Kind::ConfigMap, metadata)));
        all.extend(self.secrets.iter().map(|metadata| (Kind::Secret, metadata)));
        all.extend(self.migrations.iter().map(|step| (Kind::of(step.engine), &step.metadata)));
        all
    }

    /// The Jobs that have not ended. Kubernetes 1.30 calls a Job failed while its pod is still in its grace period.
    pub fn unfinished(&self) -> impl Iterator<Item = &Job> {
        self.jobs.iter().map(Arc::as_ref).filter(|job| bko_workload::job::end(job).is_none() || self.works(job))
    }

    /// Whether a pod of this Job runs.
    pub fn works(&self, job: &Job) -> bool {
        self.pods_of(job).into_iter().any(|pod| bko_workload::pod::phase(pod) == "Running")
    }

    /// The pods of one Job.
    pub fn pods_of(&self, job: &Job) -> Vec<&Pod> {
        bko_workload::job::pods(job, self.pods.iter().map(Arc::as_ref))
    }
}

/// An object's name.
pub fn name(metadata: &ObjectMeta) -> &str {
    metadata.name.as_deref().unwrap_or_default()
}

/// An object's namespace.
pub fn namespace(metadata: &ObjectMeta) -> &str {
    metadata.namespace.as_deref().unwrap_or_default()
}

/// An object's UID.
pub fn uid(metadata: &ObjectMeta) -> &str {
    metadata.uid.as_deref().unwrap_or_default()
}

/// The value of a label.
pub fn labelled<'a>(metadata: &'a ObjectMeta, key: &str) -> Option<&'a str> {
    metadata.labels.as_ref()?.get(key).map(String::as_str)
}

/// The value of an annotation.
pub fn annotated<'a>(metadata: &'a ObjectMeta, key: &str) -> Option<&'a str> {
    metadata.annotations.as_ref()?.get(key).map(String::as_str)
}

/// Whether a CronJob has made this Job.
pub fn is_scheduled(job: &Job) -> bool {
    job.metadata.owner_references.iter().flatten().any(|owner| owner.kind == "CronJob")
}
