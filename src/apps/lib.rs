//! Apps, from source to a release that runs: the verbs `app …`, and the family as a part of an executable.
//!
//! [`ops`] does what a verb does. `cli` parses flags, reads the user's files and prints. [`api`] does the same over
//! HTTP. What decides is in `bko_apps_core`.

pub use api::API;
pub use backup::BACKUP;
pub use cli::APPS;

pub mod api;
mod backup;
mod catalogue;
mod cli;
mod colour;
mod import;
pub mod ops;
