//! How far one Job is, by its pod.

use bko_base::readiness::Why;
use bko_workload::job;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{ContainerStateTerminated, ContainerStatus, Pod};

use super::observed::Side;

/// How long a pod may fail to start.
pub(super) const PATIENCE: SignedDuration = SignedDuration::from_mins(10);
/// How the failure of a pod begins whose image cannot be pulled.
pub(super) const NO_IMAGE: &str = "its pod lacks an image";

pub(super) struct Progress<'a> {
    pub(super) job: &'a Job,
    pub(super) age: SignedDuration,
    pods: Vec<&'a Pod>,
}

fn exit(step: &ContainerStatus) -> Option<&ContainerStateTerminated> {
    step.state.as_ref()?.terminated.as_ref()
}

fn runs(step: &ContainerStatus) -> bool {
    step.state.as_ref().is_some_and(|state| state.running.is_some())
}

impl<'a> Progress<'a> {
    /// Of the Job with this name, if it exists.
    pub(super) fn of(side: &'a Side, name: &str, now: Timestamp) -> Option<Self> {
        let job = side.jobs.iter().find(|job| job.metadata.name.as_deref() == Some(name))?;
        let age = job.metadata.creation_timestamp.as_ref().map_or(SignedDuration::ZERO, |it| now.duration_since(it.0));
        Some(Self { job, age, pods: job::pods(job, &side.pods) })
    }

    fn steps(&self) -> impl Iterator<Item = &'a ContainerStatus> {
        let statuses = self.pods.iter().copied().filter_map(|pod| pod.status.as_ref());
        statuses.flat_map(|status| status.init_container_statuses.iter().chain(&status.container_statuses).flatten())
    }

    /// The one container that is no init container.
    fn last(&self) -> Option<&'a ContainerStatus> {
        self.pods.iter().copied().find_map(|pod| pod.status.as_ref()?.container_statuses.as_ref()?.first())
    }

    pub(super) fn has_pod(&self) -> bool {
        !self.pods.is_empty()
    }

    pub(super) fn has_started(&self) -> bool {
        self.steps().any(|step| runs(step) || exit(step).is_some())
    }

    /// The step that runs.
    pub(super) fn step(&self) -> Option<&'a str> {
        self.steps().find(|step| runs(step)).map(|step| step.name.as_str())
    }

    /// Since when its last step runs.
    pub(super) fn last_began(&self) -> Option<Timestamp> {
        Some(self.last()?.state.as_ref()?.running.as_ref()?.started_at.as_ref()?.0)
    }

    pub(super) fn is_at_last(&self) -> bool {
        self.last().is_some_and(runs)
    }

    /// The address of its pod, once that listens.
    pub(super) fn ip(&self) -> Option<&'a str> {
        self.last().filter(|last| last.ready)?;
        self.pods.iter().copied().find_map(|pod| pod.status.as_ref()?.pod_ip.as_deref())
    }

    /// The termination message of its last step, if that has succeeded.
    pub(super) fn report(&self) -> Option<&'a str> {
        Some(exit(self.last()?).filter(|exit| exit.exit_code == 0)?.message.as_deref().unwrap_or_default())
    }

    /// Why it will not succeed. Its pod may take `patience` to start.
    pub(super) fn failure(&self, patience: SignedDuration) -> Option<String> {
        let mut statuses = self.pods.iter().filter_map(|pod| pod.status.as_ref());
        if let Some(evicted) = statuses.find(|status| status.reason.as_deref() == Some("Evicted")) {
            return Some(format!("its pod was evicted: {}", evicted.message.as_deref().unwrap_or_default()));
        }
        let end = job::end(self.job).and_then(|end| end.failure);
        if end.as_ref().is_some_and(|why| why.starts_with("DeadlineExceeded")) {
            return Some("its Job has run for too long".into());
        }
        if let Some((step, exit)) = self.steps().find_map(|it| Some((it, exit(it).filter(|exit| exit.exit_code != 0)?)))
        {
            let reason = exit.reason.as_deref().unwrap_or_default();
            let plain = || format!("the step {} has ended with code {} ({reason})", step.name, exit.exit_code);
            return Some(exit.message.clone().filter(|said| !said.is_empty()).unwrap_or_else(plain));
        }
        if end.is_some() {
            return Some("its pod is gone".into());
        }
        let (is_late, namespace) = (self.age > patience, self.job.metadata.namespace.as_deref().unwrap_or_default());
        match job::obstacle(&self.pods) {
            Some(trouble) if is_late || trouble.is_fatal() => {
                let lacks_image = matches!(trouble.why, Why::Image(_) | Why::ImagePending(_));
                Some(format!("{}: {}", if lacks_image { NO_IMAGE } else { "its pod cannot run" }, trouble.describe()))
            }
            None if is_late && !self.has_started() && job::end(self.job).is_none() => {
                Some(format!("its pod has not started; hint: see `kubectl -n {namespace} get events`"))
            }
            _ => None,
        }
    }
}
