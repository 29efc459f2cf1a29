//! The farm's own socket in the state folder: for `ps`, `logs`, `stop`, `rm`, `prune` and `accept`,
//! and for monitoring. Plain HTTP.
//!
//! A farm may run on for an hour after its executable was replaced, so both ends may be of other versions. A new field
//! needs a default, and an old one stays.

mod info;
mod prune;
mod stop;

use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::sync::Arc;

use axum::extract::{Path as Segment, Query, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Json, Router};
use bko_farm_core::key::ProjectKey;
use bko_farm_core::provisioner::Provisioner as _;
use bko_farm_core::provisioner::project::Selection;
use bko_farm_core::status_ops::Outcome;
use serde::Deserialize;
use tokio::net::UnixListener;

use super::farm::Farm;
use super::files;
use super::record::StoredProject;
use super::shared::HostState;
use super::writer::{Change, WriteError};
pub use info::{Accepted, Info, Link, Pruned, Stopped, state_flag};

/// What the handlers work with.
#[derive(Debug)]
pub struct Control {
    /// The farm's shared state.
    pub core: Arc<HostState>,
    /// The provisioner, shared with the routing API.
    pub farm: Arc<Farm>,
    /// The information for clients.
    pub info: Info,
}

/// Binds a socket, which only its owner may open. One that an earlier run left is replaced.
///
/// # Errors
/// An error of the operating system.
pub fn bind(path: &Path) -> io::Result<UnixListener> {
    files::or_absent(std::fs::remove_file(path))?;
    let listener = UnixListener::bind(path)?;
    std::fs::set_permissions(path, std::fs::Permissions::from_mode(0o600))?;
    Ok(listener)
}

/// The calls.
pub fn router(control: Control) -> Router {
    Router::new()
        .route("/info", get(info))
        .route("/records", get(records))
        .route("/projects", get(projects))
        .route("/projects/{key}", get(project).delete(stop::remove))
        .route("/projects/{key}/stop", post(stop::stop))
        .route("/projects/{key}/prune", post(prune::prune))
        .route("/projects/{key}/accept", post(accept))
        .with_state(Arc::new(control))
}

type Shared = State<Arc<Control>>;

async fn info(State(control): Shared) -> Json<Info> {
    let info = &control.info;
    // Clients from before the socket know only `api`, and read no answer without it.
    Json(Info { api: Some(info.api.clone().unwrap_or_else(|| info.base())), ..info.clone() })
}

/// The store as it is at one moment, for a backup.
async fn records(State(control): Shared) -> Json<Vec<Arc<StoredProject>>> {
    Json(control.core.index.all())
}

#[derive(Deserialize)]
struct ControlQuery {
    #[serde(rename = "continue")]
    after: Option<String>,
}

async fn projects(State(control): Shared, Query(asked): Query<ControlQuery>) -> Response {
    let after = asked.after.map(|key| key.parse::<ProjectKey>()).transpose();
    let Ok(after) = after else { return (StatusCode::BAD_REQUEST, "continue is not a project key\n").into_response() };
    let selection = Selection { repo: None, phase: None, after, limit: 500, visible: &|_, _| true };
    Json(control.farm.projects(&selection)).into_response()
}

/// Why a call about one project is refused.
enum ControlRefusal {
    Unknown(String),
    Building(String),
    Failed(String),
}

impl IntoResponse for ControlRefusal {
    fn into_response(self) -> Response {
        match self {
            Self::Unknown(key) => (StatusCode::NOT_FOUND, format!("project \"{key}\" does not exist\n")),
            Self::Building(why) => (StatusCode::CONFLICT, format!("{why}\n")),
            Self::Failed(why) => (StatusCode::SERVICE_UNAVAILABLE, format!("{why}\n")),
        }
        .into_response()
    }
}

impl ControlRefusal {
    fn building(builds: usize) -> Self {
        let (many, are) = if builds == 1 { ("", "is") } else { ("s", "are") };
        Self::Building(format!("{builds} build{many} {are} running; --cut-builds cancels running builds"))
    }
}

impl From<WriteError> for ControlRefusal {
    fn from(error: WriteError) -> Self {
        Self::Failed(error.to_string())
    }
}

impl Control {
    fn find(&self, key: &str) -> Result<(ProjectKey, Arc<StoredProject>), ControlRefusal> {
        let unknown = || ControlRefusal::Unknown(key.to_owned());
        Ok((key.parse().map_err(|_| unknown())?, self.core.index.get(key).ok_or_else(unknown)?))
    }
}

async fn project(State(control): Shared, Segment(key): Segment<String>) -> Result<Response, ControlRefusal> {
    let (key, _) = control.find(&key)?;
    let detail = control.farm.project(&key).ok_or_else(|| ControlRefusal::Unknown(key.to_string()))?;
    Ok(Json(detail).into_response())
}

/// Forgets which repository a project was pinned to: the next that has its name gets it.
async fn accept(State(control): Shared, Segment(key): Segment<String>) -> Result<Json<Accepted>, ControlRefusal> {
    let (key, _) = control.find(&key)?;
    let outcome = control.core.writer.submit(key.as_str(), Change::Unpin).await?;
    Ok(Json(Accepted { pinned: outcome == Outcome::Done }))
}
