//! The build farm: stock `buildkitd` daemons, one warm cache per project.
//!
//! In: `BuildProject` objects, the farm's settings and build requests. Out: daemons and their
//! status. IO: the API server, and HTTP to companions and gateways.
//!
//! The reconcile is observe → validate → build → apply → status. The deciding modules are pure:
//! [`lifecycle`], [`roll`], [`health`], [`validate`], [`build`], [`status`], [`moment`],
//! [`ledger`], [`truth`], [`project`], [`tenancy`] and [`defaults`]. The rest carries out their
//! decisions.

pub mod api;
pub mod args;
pub mod build;
pub mod controller;
pub mod defaults;
pub mod directory;
pub mod figures;
pub mod health;
pub mod knobs;
pub mod ledger;
pub mod lifecycle;
pub mod metrics;
pub mod moment;
pub mod project;
pub mod provisioner;
pub mod roll;
pub mod scheduling;
pub mod servers;
pub mod settings;
pub mod signs;
pub mod status;
pub mod tenancy;
pub mod truth;
pub mod unplaced;
pub mod validate;
pub mod view;
pub mod wake;
pub mod writer;
