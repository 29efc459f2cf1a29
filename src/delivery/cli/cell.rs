//! `bko-install cell`.

pub mod inspect;
pub mod rbac;

use bko_engine::cli::exit::Failure;
use bko_engine::cli::{Global, OutputArgs};
use clap::Subcommand;

/// Inspect the cells that packages run in
#[derive(Debug, Subcommand)]
pub enum CellCommand {
    /// List the cells, with the reason for any that is not ready
    List(OutputArgs),
    /// Show a cell, its labels, and who may deploy to it
    Show(Box<inspect::CellArgs>),
    /// List a cell's stores as the controller sees them
    Stores(Box<inspect::CellArgs>),
    /// Print the Role and RoleBinding that give the controller access to a cell's namespace
    Rbac(Box<rbac::RbacArgs>),
}

/// Runs the command.
pub fn run(command: CellCommand, global: &Global) -> Result<(), Failure> {
    match command {
        CellCommand::List(args) => inspect::list(args, global),
        CellCommand::Show(args) => inspect::show(&args, global),
        CellCommand::Stores(args) => inspect::stores(&args, global),
        CellCommand::Rbac(args) => rbac::run(*args, global),
    }
}
