//! What the console's own endpoints and pages share.

use std::sync::Arc;

use axum::body::Bytes;
use bko_api::{Caller, Projects, Recovery, Sites};
use bko_api_store::Store;
use bko_base::clock::Clock;

use crate::callers::Callers;
use crate::settings::Settings;
use crate::sign_in::state::SignIn;
use crate::trail::Trail;

pub(crate) struct Console {
    pub(crate) settings: Settings,
    /// The OpenAPI document.
    pub(crate) document: Bytes,
    pub(crate) sign_in: SignIn,
    pub(crate) clock: Clock,
    pub(crate) store: Store,
    /// Whether one is configured. Without one the store refuses all.
    pub(crate) has_database: bool,
    pub(crate) sites: Option<Arc<dyn Sites>>,
    pub(crate) projects: Option<Arc<dyn Projects>>,
    pub(crate) recovery: Option<Arc<dyn Recovery>>,
    pub(crate) callers: Callers,
    /// Every endpoint is audited by the dispatcher. A page adds its own events.
    pub(crate) trail: Trail,
}

impl Console {
    /// The project whose roles hold in this one, if it has none of its own.
    pub(crate) fn parent(&self, project: Option<&str>) -> Option<String> {
        self.projects.as_ref()?.parent(project?)
    }

    /// The caller with the roles that hold in this project.
    pub(crate) fn within(&self, caller: Caller, project: Option<&str>) -> Caller {
        let Some((project, parent)) = project.zip(self.parent(project)) else { return caller };
        let caller = bko_api::inheriting(caller, project, &parent);
        if self.projects.as_ref().is_some_and(|projects| projects.is_preview_without_data(project)) {
            return bko_api::without_deployer_limits(caller, project);
        }
        caller
    }
}
