//! What the endpoints of apps take and give, beside the values of [`crate::ops`]. Pure.

use std::collections::BTreeMap;

use bko_apps_core::api::{Access, App, AppPhase, DomainStatus, Exposure, Issuer, ProcessStatus, Release};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::deploy::wire::changes::MOST_NAMED;
use crate::ops::Event;
use crate::projects::ops::inspect::Types;
use crate::projects::ops::lifecycle::Created;
use crate::projects::ops::root::Effect;
use crate::projects::view::situation::Situation;

/// A value, and what its operation has reported.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "{T}WithEvents")]
pub(crate) struct Reported<T> {
    /// The value.
    #[serde(flatten)]
    pub value: T,
    /// Warnings and notices.
    pub events: Vec<Event>,
}

/// A value, and the version that a write may be based on.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[schemars(rename = "Versioned{T}")]
pub(crate) struct Versioned<T> {
    /// The value.
    #[serde(flatten)]
    pub value: T,
    /// For `If-Match`.
    pub version: String,
}

/// A project in a list.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Project {
    /// Its name.
    pub name: String,
    /// The namespace of its App.
    pub namespace: String,
    /// Its state in one word.
    pub phase: AppPhase,
    /// The release that is live.
    pub release: Option<u32>,
    /// Where `web` is reached.
    pub url: Option<String>,
    /// The instances of each process type.
    pub processes: BTreeMap<String, ProcessStatus>,
    /// When it was made.
    pub created_at: Option<Time>,
    /// When the live release became so.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub live_at: Option<Time>,
    /// What is wrong, if it needs a person.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub trouble: Option<String>,
    /// Whether its hosts show the maintenance page.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub maintenance: bool,
    /// The project whose pull request it shows, if it is a preview.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub preview_of: Option<String>,
}

impl From<&App> for Project {
    fn from(app: &App) -> Self {
        let status = app.status.as_ref();
        Self {
            name: app.name_any(),
            namespace: app.namespace().unwrap_or_default(),
            phase: status.and_then(|status| status.phase).unwrap_or_default(),
            release: status.and_then(|status| status.live_release),
            url: status.and_then(|status| status.url.clone()),
            processes: status.map(|status| status.processes.clone()).unwrap_or_default(),
            created_at: crate::projects::ops::kept::original_creation(&app.metadata),
            live_at: status.and_then(|status| status.live_at.clone()),
            trouble: crate::processes::ops::instances::stopped(app)
                .or_else(|| Some(Situation::of(app)).filter(|it| it.needs_person).map(|it| it.why)),
            maintenance: app.spec.maintenance,
            preview_of: bko_apps_core::preview::parent(&app.metadata).map(str::to_owned),
        }
    }
}

/// A project to make, or to mend.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewProject {
    /// Its name.
    #[schemars(pattern("^[a-z]([a-z0-9-]{0,28}[a-z0-9])?$"))]
    pub name: String,
    /// Whether it may take over the data that somebody else's destroyed app of this name has left.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub inherit: bool,
}

/// How much of a project goes.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct Destruction {
    /// Whether its namespace does, with all volumes, add-ons and config vars.
    #[serde(default)]
    pub delete_data: bool,
}

/// A project that has been made.
#[derive(Debug, Serialize, JsonSchema)]
pub(crate) struct CreatedProject {
    /// Its name.
    pub project: String,
    /// What it has.
    #[serde(flatten)]
    pub created: Created,
}

/// Whether to wait.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Wait {
    /// Whether to answer only once the controller has acted.
    #[serde(default)]
    pub wait: bool,
}

/// Whether a project's images may run as root.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RootConsent {
    /// Whether they may.
    pub allowed: bool,
}

/// What came of that.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct RootEffect {
    /// What follows, if anything does.
    pub effect: Option<Effect>,
}

/// A release, and how it differs from the one that was live before it.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct ReleaseDetail {
    /// The release.
    pub release: Release,
    /// The process types that came and went with it.
    pub types: Types,
}

/// What was under way when a cancel came.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub struct Cancelled {
    /// The number of the build.
    pub build: Option<u32>,
    /// The number of the release.
    pub release: Option<u32>,
    /// The number of a rehearsal without a deploy. One is ended only if there was neither of those.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rehearsal: Option<u32>,
}

/// The config vars, without their values.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct ConfigVars {
    /// For `If-Match`.
    pub version: String,
    /// Their names.
    pub names: Vec<String>,
}

/// An archive in a project's part of the source store.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct StoredSource {
    /// Its SHA-256 in hex.
    pub sha256: String,
    /// Whether it is there.
    pub stored: bool,
}

/// Hosts to add, with at most one way to their certificate. It has no `Debug`, since it may hold a key.
#[derive(Default, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct NewDomains {
    /// Such as `www.example.com`.
    #[schemars(length(min = 1, max = MOST_NAMED))]
    pub hosts: Vec<String>,
    /// Who signs their certificates.
    pub issuer: Option<Issuer>,
    /// A Secret of the project with `tls.crt` and `tls.key`.
    pub secret: Option<String>,
    /// A certificate and its intermediates in PEM.
    pub certificate: Option<String>,
    /// Its key in PEM. No answer holds it.
    pub key: Option<String>,
    /// Whether to add nothing unless the platform's edge would serve them, for a caller that then waits for that.
    #[serde(default)]
    pub needs_edge: bool,
}

/// The hosts that were added.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct AddedDomains {
    /// The state of each.
    pub domains: Vec<DomainStatus>,
}

/// The hosts that were removed.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct RemovedDomains {
    /// Their names.
    pub removed: Vec<String>,
}

/// The maintenance page.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Maintenance {
    /// Whether the project's hosts show it.
    pub enabled: bool,
}

/// Who may open an app.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct AccessMode {
    /// In one word.
    pub access: Access,
}

/// Whether an app can be reached from outside the cluster.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ExposureChange {
    /// The exposure to set.
    pub(crate) exposure: Exposure,
}

/// The exposure of an app.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct AppExposure {
    /// What the App asks for.
    pub(crate) exposure: Exposure,
}

/// A volume to make.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct NewVolume {
    /// Its name.
    pub name: String,
    /// Such as `1Gi`.
    pub size: String,
    /// Default: the cluster's.
    pub storage_class: Option<String>,
    /// Whether many instances may mount it.
    #[serde(default)]
    pub shared: bool,
    /// Whether and when it is backed up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backups: Option<crate::data::ops::data::BackupSettings>,
}

/// The new size of a volume.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct VolumeSize {
    /// Such as `5Gi`.
    pub size: String,
}

/// A volume that was deleted.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct DeletedVolume {
    /// Whether its claim stays, with the data.
    pub claim_kept: bool,
}

/// A size of the installation's catalog.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub struct Size {
    /// Such as `small`.
    pub name: String,
    /// Such as `250m`.
    pub cpu: String,
    /// Such as `512Mi`.
    pub memory: String,
    /// Whether a process has it that names none.
    pub default: bool,
}
