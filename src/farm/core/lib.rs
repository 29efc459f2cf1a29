//! The build farm's decisions, shared by the controller and by `up`.
//!
//! In: projects, what was observed of their daemons, the time. Out: objects,
//! status, steps. IO: none; this crate depends on neither tokio nor a Kubernetes client.
//!
//! | | |
//! |---|---|
//! | [`config`], [`settings`], [`defaults`] | how the farm is configured |
//! | [`key`], [`identity`], [`tenancy`], [`domains`] | who asks, and for which daemon |
//! | [`api`], [`validate`], [`build`] | a project → its objects |
//! | [`cached`] | what a server keeps of those objects |
//! | [`lifecycle`], [`pass`], [`roll`], [`recycle`], [`activity`] | when a daemon runs, rolls and stops |
//! | [`health`], [`availability`], [`status`], [`status_ops`], [`events`] | what is reported of it |
//! | [`clones`] | further daemons of a saturated project |
//! | [`queue`] | which daemon starts next |
//! | [`crowding`] | what idle projects give up on a full node or disk |
//! | [`cold_cache`] | who reads and writes the bucket |
//! | [`snapshot`], [`growth`], [`sweep`], [`volume`] | what happens to its cache's volume |
//! | [`discard`], [`last_use`] | how a cache is deleted, and when it was last used |
//! | [`expiry`] | which caches are deleted for their age or their total size |
//! | [`insight`], [`callers`] | what the cache saved a build, and who built |
//! | [`backup`] | what a backup keeps of a project |
//! | [`provisioner`] | the trait between the routing API and both kinds of farm |
//! | [`install`] | the farm as the installer sees it |

pub mod activity;
pub mod api;
pub mod availability;
pub mod backup;
pub mod build;
pub mod bundle;
pub mod cache_folder;
pub mod cached;
pub mod callers;
pub mod certificates;
pub mod clones;
pub mod cold_cache;
pub mod config;
pub mod crowding;
pub mod defaults;
pub mod discard;
pub mod domains;
pub mod event_hints;
pub mod events;
pub mod expiry;
pub mod formats;
pub mod future_times;
pub mod growth;
pub mod health;
pub mod identity;
pub mod insight;
pub mod install;
pub mod key;
pub mod last_use;
pub mod lifecycle;
pub mod lost_node;
pub mod names;
pub mod observation;
pub mod pass;
pub mod project;
pub mod provisioner;
pub mod queue;
pub mod recycle;
pub mod roll;
pub mod rootless_advice;
pub mod safeguards;
pub mod scheduling;
pub mod settings;
mod silent_node;
pub mod snapshot;
pub mod status;
pub mod status_ops;
pub mod sweep;
pub mod tenancy;
pub mod unplaced;
pub mod validate;
pub mod volume;

// The derives of `kube-derive` name these through `kube`, which would bring its client into this crate.
extern crate self as kube;
use kube_core as core;
use kube_derive::KubeSchema;
