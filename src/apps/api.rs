//! The endpoints of apps, and the [`Backend`] by which every verb calls them: at a console, or in its own process.
//!
//! | | |
//! |---|---|
//! | `stream` | the lines of streams |
//! | `view` | what the pages of the dashboard show, and how it is worked out |
//! | `routes` | the list of all endpoints, which each feature's `api` module declares |
//! | `console` | what they share in a process: a console, or a command line with a kubeconfig |
//! | `feed` | an operation's output → NDJSON, as fast as the client reads |
//! | `backend` | the client of the endpoints, which each feature's `client` module extends |

pub(crate) mod backend;
pub(crate) mod console;
pub(crate) mod feed;
pub(crate) mod routes;
pub(crate) mod stream;
pub(crate) mod view;

pub(crate) use backend::follower::Follower;
pub use backend::{Backend, Connection, Remote};
use bko_api::{Folder, Part};
use include_dir::include_dir;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::ops::Event;

/// The frame that all pages of apps share, and the pages of each feature.
static PAGES: &[Folder] = &[
    ("src/apps/pages", include_dir!("$CARGO_MANIFEST_DIR/pages")),
    ("src/apps/data/pages", include_dir!("$CARGO_MANIFEST_DIR/data/pages")),
    ("src/apps/deploy/pages", include_dir!("$CARGO_MANIFEST_DIR/deploy/pages")),
    ("src/apps/import/pages", include_dir!("$CARGO_MANIFEST_DIR/import/pages")),
    ("src/apps/logs/pages", include_dir!("$CARGO_MANIFEST_DIR/logs/pages")),
    ("src/apps/monitoring/pages", include_dir!("$CARGO_MANIFEST_DIR/monitoring/pages")),
    ("src/apps/previews/pages", include_dir!("$CARGO_MANIFEST_DIR/previews/pages")),
    ("src/apps/processes/pages", include_dir!("$CARGO_MANIFEST_DIR/processes/pages")),
    ("src/apps/projects/pages", include_dir!("$CARGO_MANIFEST_DIR/projects/pages")),
    ("src/apps/rehearsals/pages", include_dir!("$CARGO_MANIFEST_DIR/rehearsals/pages")),
    ("src/apps/repositories/pages", include_dir!("$CARGO_MANIFEST_DIR/repositories/pages")),
    ("src/apps/routing/pages", include_dir!("$CARGO_MANIFEST_DIR/routing/pages")),
    ("src/apps/settings/pages", include_dir!("$CARGO_MANIFEST_DIR/settings/pages")),
];

/// Apps, as a part of the API.
pub const API: Part = Part { family: "apps", endpoints: routes::endpoints, pages: PAGES, start: console::start };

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

/// Whether to wait.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct Wait {
    /// Whether to answer only once the controller has acted.
    #[serde(default)]
    pub wait: bool,
}

/// A message that has nothing to say.
#[derive(Debug, Deserialize, Serialize, JsonSchema)]
pub(crate) struct NoDetails {}
