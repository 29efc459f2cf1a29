//! What a family adds to the console.

use std::any::Any;
use std::sync::Arc;
use std::time::SystemTime;

use axum::Router;
use bko_api_core::two_factor::RecoveryFile;
use bko_runtime::server::Server;
use futures::future::BoxFuture;
use include_dir::Dir;
use prometheus_client::registry::Registry;
use serde_json::Value;

use crate::{Endpoint, Inventory, LogKeeperSlot, Outcome};

/// Files in the executable, and where they lie in the repository.
pub type Folder = (&'static str, Dir<'static>);

/// A family's part of the API.
#[derive(Clone, Copy, Debug)]
pub struct Part {
    /// The family. Where it is not installed, its endpoints answer 404.
    pub family: &'static str,
    /// Its endpoints. They need no cluster, so the OpenAPI document is made of them.
    pub endpoints: fn() -> Vec<Endpoint>,
    /// Its pages in the dashboard: folders with a `pages.yaml` and templates, whose names must differ.
    pub pages: &'static [Folder],
    /// Starts what they need. It waits for nothing.
    pub start: fn(Host<'_>) -> anyhow::Result<Running>,
}

/// What the console lends to a part.
pub struct Host<'a> {
    /// The client, readiness and shutdown of the process.
    pub server: &'a Server,
    /// What the installer has rendered for this family.
    pub settings: &'a Value,
    /// For its metrics.
    pub registry: &'a mut Registry,
    /// Where the farm finds the family that keeps copies of build logs.
    pub log_keeper: LogKeeperSlot,
}

/// A part that has started.
pub struct Running {
    /// What [`crate::Call::state`] gives its handlers.
    pub state: Arc<dyn Any + Send + Sync>,
    /// Its watches. They run until the listeners have drained.
    pub work: BoxFuture<'static, ()>,
    /// Routes for the edge alone, on the listener that visitors cannot reach.
    pub internal: Router,
    /// The hosts that may be behind the sign-in.
    pub sites: Option<Arc<dyn Sites>>,
    /// The projects that roles are granted in.
    pub projects: Option<Arc<dyn Projects>>,
    /// The installation's recovery file.
    pub recovery: Option<Arc<dyn Recovery>>,
}

impl Running {
    /// One that has nothing but a state.
    pub fn new(state: impl Any + Send + Sync) -> Self {
        let (state, internal) = (Arc::new(state), Router::new());
        Self { state, work: Box::pin(async {}), internal, sites: None, projects: None, recovery: None }
    }
}

/// Where the recovery file comes from. The console serves it itself, since only it can check a password.
pub trait Recovery: Send + Sync {
    /// The file as it is now, with the private key that opens all backups.
    fn file(&self) -> BoxFuture<'_, Outcome<RecoveryFile>>;
}

/// What tells a project from the earlier ones of its name.
pub trait Projects: Send + Sync {
    /// When the project that has this name was made. None if there is no such project.
    fn created_at<'a>(&'a self, project: &'a str) -> BoxFuture<'a, Outcome<Option<SystemTime>>>;

    /// All projects. It answers from a cache, and fails while that is not filled.
    fn inventory(&self) -> BoxFuture<'_, Outcome<Inventory>> {
        Box::pin(async { Ok(Inventory::default()) })
    }

    /// The project whose roles hold in this one, in place of its own. It answers from a cache.
    fn parent(&self, _project: &str) -> Option<String> {
        None
    }

    /// Whether it is a preview that is known to have no production data. It answers from a cache.
    fn is_preview_without_data(&self, _project: &str) -> bool {
        false
    }
}

/// Which project is served at a host.
pub trait Sites: Send + Sync {
    /// By a host in lower case, without a port. It answers from a cache.
    ///
    /// # Errors
    /// While that cache is not filled.
    fn site(&self, host: &str) -> Outcome<Option<Site>>;
}

/// An app at one of its hosts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Site {
    /// Its project.
    pub project: String,
}
