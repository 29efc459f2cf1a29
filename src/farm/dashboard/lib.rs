//! The farm's endpoints and pages, over a [`Backend`] that a cluster or one host gives.
//!
//! What has happened comes from the history. Without it, the overview and the projects are made of what is now.

mod acts;
mod backend;
mod builds;
mod chart;
mod csv;
mod daemon_log;
mod discards;
mod download;
mod endpoints;
mod erase;
mod fallback;
#[cfg(test)]
mod fixture;
pub mod host;
mod log;
mod one_build;
mod overview;
mod plain;
mod projects;
mod timeline;
mod usage;
mod words;

use bko_api::Folder;
use include_dir::include_dir;

pub use acts::LONGEST_REASON;
pub use backend::{Act, Acted, Backend, State};
pub use daemon_log::{DaemonLog, DaemonLogItem, DaemonLogQuery};
pub use discards::{DiscardProgress, DiscardState, UnusedProjects};
pub use endpoints::endpoints;
pub use erase::{Erased, erase_log};
pub use usage::usage_csv;

/// The pages of the group Builds.
pub static PAGES: Folder = ("src/farm/dashboard/pages", include_dir!("$CARGO_MANIFEST_DIR/pages"));
