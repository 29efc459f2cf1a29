//! The decisions of delivery.
//!
//! In: packages, custom resources and what was observed, as values. Out: values. IO: none.

// The derives of `kube-derive` name this through `kube`, which would bring its client into this crate.
extern crate self as kube;
use kube_core as core;

pub mod api;
pub mod config;
pub mod install;
pub mod label_syntax;
pub mod lineage;
pub mod manifest;
pub mod metrics;
pub mod migrations;
pub mod model_files;
pub mod overview;
pub mod package;
pub mod policy;
pub mod promotion;
pub mod reconcile;
pub mod rights;
mod spelling;
pub mod stores;
pub mod tree;
