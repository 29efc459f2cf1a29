//! The request of `app rehearse`: a deploy that is built and rehearsed, but never released.
//!
//! The client stores the deploy's spec in an annotation of the App, so the App's own spec stays unchanged. The
//! controller answers in `status.dryRun`, and then removes the annotation.
//!
//! In: an App. Out: the request, or the App as the deploy would have left it. IO: none.

use std::collections::BTreeMap;

use bko_base::json;
use kube_core::ResourceExt as _;
use serde::{Deserialize, Serialize};

use crate::api::annotation::{
    ACTOR, DEPLOYED_AT, DRY_RUN, LIMITED_DEPLOY, RELEASE_NOTE, SETTINGS_FROM_SOURCE, SETTINGS_OF, SUBJECT,
};
use crate::api::{App, AppSpec, Build};
use crate::bindings::AddonKind;

/// The prefix of `spec.basis` in the Builds of `app rehearse`.
const BASIS_PREFIX: &str = "dry-run/";
/// The annotations of an App that describe a single deploy.
const DEPLOY_KEYS: [&str; 7] =
    [ACTOR, DEPLOYED_AT, LIMITED_DEPLOY, RELEASE_NOTE, SETTINGS_FROM_SOURCE, SETTINGS_OF, SUBJECT];

/// The spec and the annotations that a deploy would have given an App.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
pub struct RehearsalRequest {
    /// The request's identifier, which the App's status and the Rehearsal repeat.
    pub request: String,
    spec: AppSpec,
    #[serde(rename = "marks")]
    annotations: BTreeMap<String, String>,
}

impl RehearsalRequest {
    /// Creates a request from an App that a deploy has edited in memory.
    pub fn new(request: String, deployed: App) -> Self {
        let mut annotations = deployed.metadata.annotations.unwrap_or_default();
        annotations.retain(|key, _| DEPLOY_KEYS.contains(&key.as_str()));
        Self { request, spec: deployed.spec, annotations }
    }

    /// Reads an App's pending request. An annotation that cannot be decoded counts as no request.
    pub fn of(app: &App) -> Option<Self> {
        json::from_slice(app.annotations().get(DRY_RUN)?.as_bytes()).ok()
    }

    /// Stores the request in an App's annotation, replacing any earlier request.
    pub fn write(&self, app: &mut App) {
        app.annotations_mut().insert(DRY_RUN.into(), json::to_value(self).to_string());
    }

    /// Returns the App as the deploy would have left it. A request cannot change `spec.id`.
    pub fn applied_to(&self, app: &App) -> App {
        let mut deployed = App { spec: AppSpec { id: app.spec.id.clone(), ..self.spec.clone() }, ..app.clone() };
        let annotations = deployed.annotations_mut();
        annotations.retain(|key, _| !DEPLOY_KEYS.contains(&key.as_str()));
        annotations.extend(self.annotations.clone().into_iter().filter(|(key, _)| DEPLOY_KEYS.contains(&key.as_str())));
        deployed
    }

    /// The `basis` that ties builds and a candidate release to this request. No real deploy has this value.
    pub fn basis(&self) -> String {
        format!("{BASIS_PREFIX}{}", self.request)
    }
}

/// Whether a build was made for `app rehearse`, so that no release has its image.
pub fn is_rehearsal_build(build: &Build) -> bool {
    build.spec.basis.starts_with(BASIS_PREFIX)
}

/// Whether an app is bound to a PostgreSQL database, without which there is nothing to rehearse on.
pub fn has_database(spec: &AppSpec) -> bool {
    spec.bindings.iter().any(|binding| binding.addon_kind() == Some(AddonKind::Postgres))
}
