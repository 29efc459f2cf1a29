//! What a pass has read around an object that holds data.

use bko_apps_core::api::App;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod, Secret};

use super::site::Site;

/// What has the object's [`tag`](super::tag) in one namespace.
#[derive(Clone, Default)]
pub struct Side {
    /// Its Jobs.
    pub jobs: Vec<Job>,
    /// Their pods, and those of Jobs that are gone. They were read after the Jobs.
    pub pods: Vec<Pod>,
    /// The names of their Secrets.
    pub secrets: Vec<String>,
    /// The names of their network policies.
    pub policies: Vec<String>,
}

/// Read from the API server after the object itself.
#[derive(Clone, Default)]
pub struct Observed {
    /// Whether the project is the preview of a pull request.
    pub is_preview: bool,
    /// Its App.
    pub app: Option<App>,
    /// All its Secrets.
    pub secrets: Vec<Secret>,
    /// The object's claim.
    pub claim: Option<PersistentVolumeClaim>,
    /// In the namespace of backups.
    pub trusted: Side,
    /// In the project.
    pub project: Side,
    /// The Jobs of all projects in the namespace of backups.
    pub turns: Vec<Job>,
    /// Read only when a plan asks for it.
    pub site: Option<Site>,
    /// Why the API server lets the controller see or make no Job, and the cure.
    pub refusal: Option<String>,
    /// Random digits, for a project that has no seed yet.
    pub random: String,
}
