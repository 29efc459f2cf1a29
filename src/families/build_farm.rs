//! The build farm: stock `buildkitd` daemons, one warm cache per project.
//!
//! The reconcile is observe → validate → build → apply → status. What decides
//! is pure: [`lifecycle`], [`roll`], [`health`], [`validate`], [`build`],
//! [`status`], [`moment`], [`ledger`], [`truth`], [`project`], [`tenancy`],
//! [`pass`], [`availability`] and [`defaults`].
//! The rest carries it out.

pub mod api;
pub mod args;
pub mod availability;
pub mod build;
pub mod bundle;
pub mod config;
pub mod controller;
pub mod defaults;
pub mod directory;
pub mod figures;
pub mod formats;
pub mod health;
pub mod install;
pub mod knobs;
pub mod ledger;
pub mod lifecycle;
pub mod metrics;
pub mod moment;
pub mod pass;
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
