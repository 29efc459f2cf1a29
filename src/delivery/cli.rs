//! The verbs and roles of delivery.

pub mod cell;
mod installed;
pub mod migrate;
pub mod pkg;
pub mod registry;
pub mod server;
pub mod store;

use std::io::IsTerminal as _;
use std::process::ExitCode;

use bko_core::family::Family;
use bko_delivery_core::install::FAMILY;
use bko_engine::cli::platform::{Extension, Roles, Run, Verbs};
use bko_engine::cli::{Global, exit};
use clap::Subcommand;

/// Delivery, as a part of an executable.
pub const DELIVERY: Extension = Extension {
    verbs: Some(Verbs::of::<Command>()),
    roles: Some(Roles::of::<server::ServerArgs>(&[server::PACKAGES, server::MIGRATIONS])),
    health: |cluster, rendered| Box::pin(installed::health(cluster, rendered)),
    next_steps: |_, rendered, _| Box::pin(async { installed::next_steps(rendered) }),
    ..Extension::new(Family { validate: installed::validate, ..FAMILY })
};

/// The verbs.
#[derive(Debug, Subcommand)]
#[command(defer = true)]
pub enum Command {
    /// Build, publish, promote and run data packages
    #[command(subcommand)]
    Pkg(pkg::PkgCommand),
    /// Follow database migrations, and decide where they cannot go on
    #[command(subcommand)]
    Migrate(migrate::MigrateCommand),
    /// Inspect the cells that packages run in
    #[command(subcommand)]
    Cell(cell::CellCommand),
    /// Check the stores that packages use
    #[command(subcommand)]
    Store(store::StoreCommand),
}

impl Run for Command {
    fn run(self, global: &Global) -> ExitCode {
        exit::finish(match self {
            Self::Pkg(command) => pkg::run(command, global),
            Self::Migrate(command) => migrate::run(command, global),
            Self::Cell(command) => cell::run(command, global),
            Self::Store(command) => store::run(command, global),
        })
    }
}

/// The width of tables. Nothing is cut for a program that reads them.
fn width() -> usize {
    if std::io::stdout().is_terminal() { bko_engine::cli::screen::size().columns.into() } else { usize::MAX }
}
