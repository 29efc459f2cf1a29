//! Gives the workloads of a preview their low priority. Those of production have no PriorityClass.

use k8s_openapi::api::apps::v1::{Deployment, DeploymentSpec};
use k8s_openapi::api::batch::v1::{CronJob, Job};

use super::context::{Pass, label};
use crate::api::label::RELEASE;
use crate::priority::Rank;

fn rank(pass: &Pass<'_>) -> Rank {
    Rank::Process.or_preview(pass.preview.is_some())
}

pub(super) fn job(pass: &Pass<'_>, job: Job) -> Job {
    rank(pass).assign(job, pass.config)
}

pub(super) fn cron_job(pass: &Pass<'_>, mut cron_job: CronJob) -> CronJob {
    if let Some(pod) = cron_job.spec.job_template.spec.as_mut().and_then(|job| job.template.spec.as_mut()) {
        pod.priority_class_name = rank(pass).class(pass.config);
    }
    cron_job
}

/// A new class would restart the instances, so they keep theirs until the preview sleeps or gets another release.
pub(super) fn deployment(pass: &Pass<'_>, wanted: &mut Deployment, process: &str) {
    let Some(spec) = wanted.spec.as_mut().filter(|_| pass.preview.is_some()) else { return };
    let live = pass.deployment(process).unwrap_or_default();
    let running = live.spec.as_ref().filter(|live| live.replicas > Some(0) && release(live) == release(spec));
    let class = match running.and_then(|live| live.template.spec.as_ref()) {
        Some(pod) => pod.priority_class_name.clone(),
        None => rank(pass).class(pass.config),
    };
    spec.template.spec.get_or_insert_default().priority_class_name = class;
}

fn release(spec: &DeploymentSpec) -> Option<&str> {
    label(spec.template.metadata.as_ref()?, RELEASE)
}
