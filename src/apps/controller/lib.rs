//! The controller of apps: the shell of [`bko_apps_core::reconcile::plan`]. It decides nothing.
//!
//! In: the cluster's objects. Out: writes. IO: the API server, registries, Git servers, its own files.
//!
//! | | |
//! |---|---|
//! | `args`, `files`, `server` | flags, what is read from files, listener and election |
//! | `caches`, `projects`, `secrets`, `readings`, `context` | what is watched and remembered, and what queues an App |
//! | `pass`, `requests` | observe, plan, write |
//! | `images`, `git`, `refs` | the answers of registries and Git servers |
//! | `layers`, `root` | files in an image; whether a project may have root |
//! | `metrics` | counters |

mod args;
mod caches;
mod context;
mod files;
mod git;
mod images;
mod layers;
mod metrics;
mod pass;
mod projects;
mod readings;
mod refs;
mod requests;
mod root;
mod secrets;
mod server;

use std::sync::{Mutex, MutexGuard, PoisonError};

pub use args::{ROLE, ServerArgs};

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
