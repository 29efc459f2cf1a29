//! Apps, from source to a release that runs: the verbs `app …`, and the family as a part of an executable.
//!
//! Each feature has a folder, in which `cli` parses flags and prints, `api` declares the endpoints, `ops` does their
//! work, and `pages` has its part of the dashboard. The modules `cli`, [`api`] and [`ops`] here hold what all features
//! share. The decisions are in `bko_apps_core`.

pub use api::API;
pub use cli::APPS;
pub use cluster_backup::BACKUP;
pub use mcp::reference as mcp_reference;

pub mod api;
mod cli;
mod cluster_backup;
pub mod data;
pub mod deploy;
mod import;
pub mod logs;
mod mcp;
mod monitoring;
pub mod ops;
mod previews;
mod processes;
pub mod projects;
pub mod rehearsals;
mod repositories;
pub mod routing;
pub mod settings;
