//! The build farm: stock `buildkitd` daemons, one warm cache per project.
//!
//! In: requests for daemons, and connections of builders. Out: [`FARM`] and [`API`], which an executable lists.
//! IO: all kinds; `bko_farm_core` decides.
//!
//! | | |
//! |---|---|
//! | [`cli`] | the verbs and roles: flags, signals and printing |
//! | [`ops`] | what the verbs do, as functions that return values |
//! | [`backup`] | what the farm puts into a backup |
//! | [`probe`] | the checks and next steps of an installed farm |
//! | [`server`] | the roles in a cluster, composed |
//! | [`controller`] | projects → daemons in a cluster |
//!
//! These are members of their own:
//!
//! | | |
//! |---|---|
//! | [`route`] | the routing API |
//! | [`gateway`] | accept, peek, dial, relay |
//! | [`companion`] | the sidecar of a daemon |
//! | [`host`] | the same farm on one host |
//! | [`client`] | route → build → complete around stock builders |
//!
//! Only Linux has [`server`], [`controller`], [`gateway`] and [`companion`], and more of [`host`] than its client.

mod api;
pub mod backup;
pub mod cli;
#[cfg(target_os = "linux")]
pub mod controller;
#[cfg(not(target_os = "linux"))]
#[path = "without_host.rs"]
pub mod host;
pub mod ops;
pub mod probe;
#[cfg(target_os = "linux")]
pub mod server;

#[cfg(test)]
mod fixture;

pub use api::API;
pub use backup::BACKUP;
pub use bko_farm_client as client;
pub use bko_farm_client::environment;
#[cfg(target_os = "linux")]
pub use bko_farm_companion as companion;
#[cfg(target_os = "linux")]
pub use bko_farm_host as host;
pub use bko_farm_route as route;
#[cfg(target_os = "linux")]
pub use bko_gateway as gateway;
pub use cli::FARM;
// Tests import these from here, so that they name no file of the controller.
#[cfg(target_os = "linux")]
pub use controller::{
    Controller, Pollers,
    caches::Caches,
    companion_poller::CompanionPoller,
    metrics::{DaemonMetrics, Metrics as ControllerMetrics},
    provisioner::Farm,
    sources::{ActivityPoller, ActivitySources},
    writer::Writer,
};
