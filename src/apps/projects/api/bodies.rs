//! The queries, bodies and answers of the operations on projects. Pure.

use std::collections::BTreeMap;

use bko_apps_core::api::{App, AppPhase, ProcessStatus, Release};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt as _;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::projects::ops::inspect::Types;
use crate::projects::ops::lifecycle::Created;
use crate::projects::ops::root::Effect;
use crate::projects::view::situation::Situation;

/// A project in a list.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Project {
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
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub(crate) struct NewProject {
    /// Its name.
    #[schemars(pattern("^[a-z]([a-z0-9-]{0,28}[a-z0-9])?$"))]
    pub name: String,
    /// Whether it may take over the data that somebody else's destroyed app of this name has left.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub inherit: bool,
    /// Whether to refuse the name of an existing app, instead of repairing its project.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_new: bool,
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
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct CreatedProject {
    /// Its name.
    pub project: String,
    /// What it has.
    #[serde(flatten)]
    pub created: Created,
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

/// A size of the installation's catalog.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct Size {
    /// Such as `small`.
    pub name: String,
    /// Such as `250m`.
    pub cpu: String,
    /// Such as `512Mi`.
    pub memory: String,
    /// Whether a process has it that names none.
    pub default: bool,
}
