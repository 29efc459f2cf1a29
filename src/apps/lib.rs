//! Apps, from source to a release that runs: the verbs `app …`, and the family as a part of an executable.
//!
//! [`ops`] does what a verb does. `cli` parses flags, reads the user's files and prints. [`api`] does the same over
//! HTTP. What decides is in `bko_apps_core`.

pub use api::API;
pub use cli::APPS;
pub use cluster_backup::BACKUP;

#[macro_use]
pub mod api;
mod cli;
mod cluster_backup;
pub mod data;
pub mod deploy;
mod import;
pub mod logs;
pub mod monitoring;
pub mod ops;
pub mod previews;
pub mod processes;
pub mod projects;
pub mod rehearsals;
pub mod repositories;
pub mod routing;
pub mod settings;
