//! What the verbs of apps do, for the command line and for a server alike. Shell.
//!
//! An operation takes a [`Context`], returns a value, and reports its progress as [`Event`]s. It prints nothing, and
//! knows no flag, signal or working directory. To stop one, drop its future.
//!
//! What leads to a release has three steps: make a [`Change`], submit it, and follow the [`Request`] to its [`Report`].

pub mod access;
pub mod addons;
pub(crate) mod app_settings;
mod bindings;
mod cache;
pub mod cancel;
mod cause;
mod change;
pub(crate) mod claim;
pub mod config;
pub(crate) mod connection;
mod context;
pub mod credentials;
pub(crate) mod data;
mod deploy;
mod disk_limit;
pub mod domains;
pub(crate) mod dotenv;
pub mod drains;
mod event;
pub(crate) mod exec;
mod fit;
mod follow;
mod grants;
pub(crate) mod health;
pub(crate) mod hidden;
pub(crate) mod image_updates;
pub mod inspect;
pub mod instances;
pub mod kept;
pub mod lifecycle;
pub mod logs;
pub mod maintenance;
pub mod metrics;
pub mod one_off;
mod order;
pub(crate) mod previews;
pub(crate) mod process;
pub(crate) mod promote;
pub(crate) mod public_ports;
pub(crate) mod push;
pub mod quota;
pub(crate) mod rehearsals;
pub(crate) mod rehearse;
pub(crate) mod restore_points;
pub(crate) mod rights;
pub(crate) mod rollback;
pub mod root;
pub(crate) mod safety;
pub(crate) mod schedules;
pub(crate) mod snapshot;
pub mod store;
pub(crate) mod switches;
pub(crate) mod unsaved;
mod unused;
pub(crate) mod update;
pub(crate) mod usage_report;
pub(crate) mod variables;
pub mod version;
pub mod volumes;
pub(crate) mod webhook;

pub use cause::Cause;
pub use change::Change;
#[cfg(test)]
pub(crate) use context::not_ready_for;
pub use context::{Context, Outcome};
pub(crate) use context::{POLL_INTERVAL, ask, because, failed, instant, ready, refused, settings, usage};
pub use data::BackupSettings;
pub use deploy::{Checked, Deploy, Settings};
pub use event::Event;
pub(crate) use follow::progress::activity;
pub(crate) use follow::standing::{Ending, Standing};
pub use follow::{Report, Request};
pub use order::{Order, Submitted};
pub use rollback::Rollback;
