//! `bko-install pkg`.

use bko_engine::cli::Global;
use bko_engine::cli::exit::Failure;
use clap::Subcommand;

/// Build, publish, promote and run data packages
#[derive(Debug, Subcommand)]
pub enum PkgCommand {}

/// Runs the command.
pub fn run(command: PkgCommand, global: &Global) -> Result<(), Failure> {
    match command {}
}
