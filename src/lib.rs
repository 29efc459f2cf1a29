//! `bko-install`: the engine and its families, as one executable.
//!
//! This is the only place that lists the families. `docs/develop/architecture.md` has the map.

use bko_engine::cli::platform::{Extension, Platform};

/// The families of this executable.
pub const FAMILIES: &[Extension] = &[bko_farm::FARM, bko_delivery::DELIVERY, bko_apps::APPS];

/// This executable.
pub static PLATFORM: Platform =
    Platform::new("A self-hosted BuildKit build farm that installs itself", FAMILIES, ORDER);

/// Verbs in the order of `--help`.
#[rustfmt::skip]
const ORDER: &[&str] = &[
    "up", "logs", "stop", "rm", "prune", "accept", "cluster", "export", "build", "bake", "credentials", "token",
    "pkg", "cell", "store", "app",
    "profile", "certs", "image", "images", "server", "companion", "ps", "key", "completions", "man",
];
