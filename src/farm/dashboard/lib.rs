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

pub use acts::{ACT_ON_FARM_PROJECT, ActDone, ActRequest, LONGEST_REASON};
pub use backend::{Act, Acted, Backend, State};
pub use daemon_log::{DaemonLog, DaemonLogItem, DaemonLogQuery, STREAM_FARM_DAEMON_LOG};
pub use discards::{
    DiscardProgress, DiscardState, GET_FARM_REQUEST, LIST_UNUSED_FARM_PROJECTS, UnusedProjects, UnusedQuery,
};
pub use endpoints::endpoints;
pub use erase::{ERASE_FARM_BUILD_LOG, EraseRequest, Erased, erase_log};
pub use plain::{FarmProject, FarmProjectDetail};
pub use projects::GET_FARM_PROJECT;
pub use usage::{GET_FARM_USAGE, usage_csv};

/// The pages of the group Builds.
pub static PAGES: Folder = ("src/farm/dashboard/pages", include_dir!("$CARGO_MANIFEST_DIR/pages"));
