//! Apps, from source to a release that runs: the verbs `app …`, and the family as a part of an executable.
//!
//! In: the command line, a folder, the API server. Out: [`APPS`]. What decides is in `bko_apps_core`.

pub use cli::APPS;

mod cli;
