//! `bko-install`: the engine and its families, as one executable.
//!
//! This is the only place that lists the families. `docs/develop/architecture.md` has the map.

// A part of `build.rs`, whose tests Cargo does not run.
#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "it reads the files of a repository")]
mod commit;
mod console;
mod installer;

use bko_backup_cluster::Contributor;
use bko_engine::cli::platform::{Extension, Platform};

/// The families of this executable, and the console that serves them.
pub const FAMILIES: &[Extension] = &[
    bko_farm::FARM,
    bko_delivery::DELIVERY,
    bko_apps::APPS,
    console::CONSOLE,
    installer::backup_verbs::BACKUP,
    // These verbs belong to no family either, and have no components of their own.
    Extension { cluster_verbs: Some(installer::verify::VERBS), ..installer::monitors::MONITORS },
];

/// What each family gives the console, and what that shows of the installation as a whole.
pub const PARTS: &[bko_api::Part] = &[bko_farm::API, bko_delivery::API, bko_apps::API, console::installation::API];

/// What each family puts into a backup, in the order of a restore.
pub const CONTRIBUTORS: &[Contributor] =
    &[bko_farm::BACKUP, bko_delivery::BACKUP, bko_apps::BACKUP, console::backup::BACKUP];

/// This executable.
pub static PLATFORM: Platform =
    Platform::new("One executable that installs a platform: builds, delivery and apps", FAMILIES, ORDER);

/// Verbs in the order of `--help`.
#[rustfmt::skip]
const ORDER: &[&str] = &[
    "Installation commands:", "cluster", "export", "profile", "certs", "image", "images", "bundle",
    "Farm commands:", "build", "bake", "exec", "ps", "usage", "erase-log", "credentials", "token", "key", "s3-lifecycle",
    "Farm project commands:", "logs", "stop", "prune", "rm", "accept", "expiry",
    "One-host farm commands:", "up", "dashboard",
    "Delivery commands:", "pkg", "cell", "store", "migrate",
    "App commands:", "app", "mcp",
    "Console commands:", "login", "logout", "whoami", "tokens", "members", "teams", "people", "audit",
    "Other commands:", "server", "companion", "completions", "man",
];
