//! The farm on one host: the same decisions as in a cluster, over a local store and processes of
//! this host.
//!
//! In: the flags of `up`, and build requests. Out: running daemons with their caches. IO: the state
//! folder, processes, cgroups and sockets.
//!
//! `writer` owns the projects and makes every change persistent (`store`, `journal`); [`index`] is
//! what everything else reads. `supervisor` carries out, per project, what the pure decisions of the
//! build farm say; [`farm`] is the [`Provisioner`](bko_farm_core::provisioner::Provisioner). [`runtime`]
//! and [`storage`] know how daemons are run and caches kept: other backends belong there; [`steps`]
//! and [`incus`] isolate build steps from the host. Pure: [`address`], [`layout`], [`record`], [`recovery`],
//! [`configuration`], [`budget::plan`], [`cgroup::place`].
//!
//! A daemon is found again by its command line, which names its configuration in the state folder. The record keeps
//! its process id and start time, so that a reused id is never taken for it. A shell enters the daemon's cgroup and
//! then executes it: a process cannot be born in another cgroup without `unsafe`, and one that is moved later has
//! children that are not. Whoever takes a cache first ends what is left in its cgroup and detaches what is mounted
//! below it, because the kernel keeps the mounts of a killed daemon of root.
//!
//! Decisions are dated by the wall clock, since they outlive a process. A time that is yet to come counts as now.

mod activity;
pub mod address;
pub mod args;
pub mod backup;
pub mod bucket;
pub mod budget;
pub mod certificates;
pub mod cgroup;
pub mod client;
pub mod clock;
pub mod cold_starts;
pub mod configuration;
pub mod control;
pub mod disk;
pub mod environment;
pub mod farm;
pub mod feeds;
pub mod fetch;
mod files;
pub mod folder;
mod generations;
pub mod history;
pub mod incus;
pub mod index;
pub mod journal;
pub mod layout;
pub mod lock;
pub mod log;
mod monitoring;
pub mod mounts;
mod pause;
pub mod process;
pub mod procfs;
pub mod programs;
pub mod record;
pub mod recovery;
pub mod runtime;
pub mod shared;
mod state_args;
pub mod steps;
pub mod storage;
pub mod store;
pub mod supervisor;
pub mod takeover;
pub mod up;
pub mod writer;

/// An error and its causes in one line.
fn chain(error: &dyn std::error::Error) -> String {
    let chain = std::iter::successors(Some(error), |error| error.source());
    chain.map(ToString::to_string).collect::<Vec<_>>().join(": ")
}

#[cfg(test)]
#[path = "../fixture.rs"]
mod fixture;
