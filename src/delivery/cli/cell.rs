//! `bko-install cell`.

pub mod rbac;

use bko_engine::cli::Global;
use bko_engine::cli::exit::Failure;
use clap::Subcommand;

/// Inspect the cells that packages run in
#[derive(Debug, Subcommand)]
pub enum CellCommand {
    /// Print the Role and binding that open a cell's namespace to the controller
    Rbac(Box<rbac::RbacArgs>),
}

/// Runs the command.
pub fn run(command: CellCommand, global: &Global) -> Result<(), Failure> {
    match command {
        CellCommand::Rbac(args) => rbac::run(*args, global),
    }
}
