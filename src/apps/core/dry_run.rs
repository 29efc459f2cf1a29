//! The request of `app rehearse`: a deploy that is built and rehearsed, and never released. Pure.
//!
//! It is an annotation of the App, which the controller removes once `status.dryRun` has its answer.

use std::collections::BTreeMap;

use kube_core::ResourceExt as _;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::api::annotation::{ACTOR, DEPLOYED_AT, DRY_RUN, RELEASE_NOTE, SETTINGS_FROM_SOURCE, SETTINGS_OF, SUBJECT};
use crate::api::{App, AppSpec, Build};
use crate::bindings::AddonKind;

/// How the `basis` of its builds begins.
const BASIS: &str = "dry-run/";
/// The annotations that speak of one deploy.
const MARKS: [&str; 6] = [ACTOR, DEPLOYED_AT, RELEASE_NOTE, SETTINGS_FROM_SOURCE, SETTINGS_OF, SUBJECT];

/// What a deploy would have made of an App.
#[derive(Clone, Debug, PartialEq, Deserialize, Serialize)]
pub struct DryRun {
    /// Names it in the App's status and in its Rehearsal.
    pub request: String,
    spec: AppSpec,
    marks: BTreeMap<String, String>,
}

impl DryRun {
    /// Of an App that a deploy has edited in memory.
    pub fn new(request: String, deployed: App) -> Self {
        let mut marks = deployed.metadata.annotations.unwrap_or_default();
        marks.retain(|key, _| MARKS.contains(&key.as_str()));
        Self { request, spec: deployed.spec, marks }
    }

    /// The one that is open. An annotation that cannot be read is none.
    pub fn of(app: &App) -> Option<Self> {
        serde_json::from_str(app.annotations().get(DRY_RUN)?).ok()
    }

    /// Puts it on an App, in place of an earlier one.
    pub fn write(&self, app: &mut App) {
        app.annotations_mut().insert(DRY_RUN.into(), json!(self).to_string());
    }

    /// The App as the deploy would have left it. Its identity is not the request's to say.
    pub fn applied_to(&self, app: &App) -> App {
        let mut deployed = App { spec: AppSpec { id: app.spec.id.clone(), ..self.spec.clone() }, ..app.clone() };
        let marks = deployed.annotations_mut();
        marks.retain(|key, _| !MARKS.contains(&key.as_str()));
        marks.extend(self.marks.clone().into_iter().filter(|(key, _)| MARKS.contains(&key.as_str())));
        deployed
    }

    /// The `basis` of its builds and of its candidate. No request for a release has it.
    pub fn basis(&self) -> String {
        format!("{BASIS}{}", self.request)
    }
}

/// Whether a build was made for `app rehearse`, so that no release has its image.
pub fn is_its(build: &Build) -> bool {
    build.spec.basis.starts_with(BASIS)
}

/// Whether there is anything to rehearse on.
pub fn has_database(spec: &AppSpec) -> bool {
    spec.bindings.iter().any(|binding| binding.addon_kind() == Some(AddonKind::Postgres))
}
