//! The endpoints of apps, and the [`Backend`] by which every verb calls them: at a console, or in its own process.
//!
//! | | |
//! |---|---|
//! | [`wire`] | what is sent, and its limits |
//! | `view` | what the pages of the dashboard show, and how it is worked out |
//! | `routes` | the endpoints, which call [`crate::ops`] |
//! | `console` | what they share in a process: a console, or a command line with a kubeconfig |
//! | `feed` | an operation's output → NDJSON, as fast as the client reads |
//! | `backend` | the client of the endpoints |

mod backend;
mod console;
mod feed;
mod routes;
mod view;
pub mod wire;

pub use backend::{Backend, Connection, Remote};
use bko_api::{Folder, Part};
use include_dir::include_dir;

static PAGES: Folder = ("src/apps/pages", include_dir!("$CARGO_MANIFEST_DIR/pages"));

/// Apps, as a part of the API.
pub const API: Part = Part { family: "apps", endpoints: routes::endpoints, pages: Some(&PAGES), start: console::start };
