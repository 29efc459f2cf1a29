//! The verbs and roles of delivery.

pub mod cell;
mod installed;
mod kubeconfig;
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
use bko_engine::cli::{Global, Output, OutputArgs, exit, report};
use clap::Subcommand;

use crate::ops::{Failure, Notice};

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
    /// Show the status of database migrations, and resolve those that are stuck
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

/// Runs operations to their end. The bound keeps each of them fit for a server's threads.
fn block_on<T>(work: impl Future<Output = Result<T, Failure>> + Send) -> Result<T, Failure> {
    bko_engine::cli::block_on(Box::pin(work))
}

fn notifier(global: &Global) -> impl Fn(Notice) + Sync {
    |notice| match notice {
        Notice::Progress(text) => report::message(global, &text),
        Notice::Warning(text) => report::message(global, &format!("warning: {text}")),
    }
}

/// Says that the names in these filters match nothing. An empty list ends with 0, so a slip would pass unseen.
fn warn_of_none(global: &Global, kind: &str, filters: &[(&str, Option<&str>)]) {
    let given =
        Vec::from_iter(filters.iter().filter_map(|(filter, name)| Some(format!("the {filter} {:?}", (*name)?))));
    if !given.is_empty() {
        report::message(global, &format!("warning: there is no {kind} with {}", given.join(" and ")));
    }
}

/// Prints a result in the form that `--output` asks for.
fn print(args: OutputArgs, json: &impl serde::Serialize, text: &str) -> Result<(), Failure> {
    match args.output {
        Output::Text => report::print(text),
        Output::Json => report::print_json(json),
    }
}
