//! `bko-install pkg`.

pub mod copy;

use bko_engine::cli::Global;
use bko_engine::cli::exit::Failure;
use clap::Subcommand;

/// Build, publish, promote and run data packages
#[derive(Debug, Subcommand)]
pub enum PkgCommand {
    /// Copy a package with its signatures to another repository; the digest stays the same
    Copy(Box<copy::CopyArgs>),
}

/// Runs the command.
pub fn run(command: PkgCommand, global: &Global) -> Result<(), Failure> {
    match command {
        PkgCommand::Copy(args) => copy::run(*args, global),
    }
}
