//! The objects that the controller reads before it plans the backups of one volume, bucket or Redis, the *source*.
//!
//! The controller fills these types from the API server, and the plan only reads them. IO: none.

use bko_apps_core::api::App;
use jiff::Timestamp;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, Secret};

use super::site::Site;
use crate::jobs::state::ObservedJob;

/// A source's Jobs in one namespace, and the objects that belong to them.
#[derive(Clone, Default)]
pub struct Side {
    /// The Jobs that have the source's [`tag`](super::tag).
    pub jobs: Vec<Job>,
    /// The pods of present and deleted Jobs, read after the Jobs. In the namespace of backups these are the pods of all
    /// projects' Jobs, which show whether a slot is free.
    pub pods: Vec<Pod>,
    /// Names of the Jobs whose Secret exists.
    pub secrets: Vec<String>,
    /// Names of the Jobs whose network policy exists.
    pub policies: Vec<String>,
}

impl Side {
    /// The Job of this name with its pod, if it exists.
    pub(super) fn find(&self, name: &str, now: Timestamp) -> Option<ObservedJob<'_>> {
        let job = self.jobs.iter().find(|job| job.metadata.name.as_deref() == Some(name))?;
        Some(ObservedJob::new(job, &self.pods, now))
    }
}

/// Everything around a source that its plan depends on. It is read after the source itself.
#[derive(Clone, Default)]
pub struct Observed {
    /// Whether the project is the preview of a pull request.
    pub is_preview: bool,
    /// The project's App, which can turn off the backups of its volumes.
    pub app: Option<App>,
    /// All Secrets of the project.
    pub secrets: Vec<Secret>,
    /// The claim that holds the source's data.
    pub claim: Option<PersistentVolumeClaim>,
    /// The source's Jobs in the namespace of backups, which have access to the backup location.
    pub trusted: Side,
    /// The source's Jobs in its project, which can mount the claim.
    pub project: Side,
    /// The Jobs of all projects in the namespace of backups, which compete for slots.
    pub turns: Vec<Job>,
    /// The project's releases, pods and quotas. They are read only when a plan asks for them.
    pub site: Option<Site>,
    /// The message to show if the API server refuses to list or create Jobs.
    pub refusal: Option<String>,
    /// Random digits, for a project that has no seed yet.
    pub random: String,
}
