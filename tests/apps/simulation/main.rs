//! The controller of apps in a simulated cluster: the real watches, caches, queue, passes and requests, over a
//! modelled API server with faults, on simulated time. A story and a seed are always the same history.
//!
//! The kubelet, the registry, Traefik, the console, the forge and Kubernetes' controllers are models that are not
//! compared with the real ones. No story has a monorepo, a `shpyrd.yaml`, a certificate, a bucket, a snapshot, a
//! write-ahead log or an election. `tests/apps/cluster/model.rs` compares the model's writes with a real API server,
//! but not those of namespaces, roles and quotas.

#![allow(clippy::unwrap_used, reason = "tests")]

mod addons;
mod check;
mod cluster;
mod data;
mod edge;
mod forge;
mod kubelet;
mod namespaces;
mod objects;
mod plots;
mod previews;
mod registry;
mod requests;
mod rest;
mod server;
mod storage;
mod storm;
mod user;
mod world;

/// The sources of the controller, with all broken variants in them behind a switch.
#[allow(warnings, clippy::all, clippy::restriction, reason = "generated; its original is checked")]
mod copy {
    include!(concat!(env!("OUT_DIR"), "/copy.rs"));
}

use std::process::ExitCode;

use bko_simulation::Suite;
use world::World;

bko_simulation::replace_getrandom!();

static SUITE: Suite<World> = Suite {
    tell: |story| Box::pin(World::tell(story)),
    storm: |world| Box::pin(storm::tell(world)),
    storms: 5,
    storm_states: &[],
    plots: plots::PLOTS,
    states: storm::STATES,
    variants: copy::VARIANTS,
};

fn main() -> ExitCode {
    SUITE.run_with_long_plots(plots::LONG_PLOTS)
}
