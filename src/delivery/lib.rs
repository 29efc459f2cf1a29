//! Delivery of data packages: the verbs, and the server that runs packages in a cluster.
//!
//! In: the command line, registries, forges, the API server. Out: [`DELIVERY`] and [`API`]. What decides is in
//! `bko_delivery_core`.

pub use api::API;
pub use backup::BACKUP;
pub use cli::DELIVERY;
pub use context::{Context, Process};
pub use packages::run as run_packages;

pub mod access;
mod api;
mod backup;
pub mod caches;
pub mod cli;
pub mod context;
pub mod migrations;
pub mod monitor;
pub mod ops;
pub mod package;
pub mod packages;
pub mod resolver;
pub mod sdk;
pub mod server;
pub mod stores;
