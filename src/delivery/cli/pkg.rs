//! `bko-install pkg`.

pub mod copy;
pub mod sign;
pub mod verify;

use bko_engine::cli::Global;
use bko_engine::cli::exit::Failure;
use clap::Subcommand;

/// Build, publish, promote and run data packages
#[derive(Debug, Subcommand)]
pub enum PkgCommand {
    /// Copy a package with its signatures to another repository; the digest stays the same
    Copy(Box<copy::CopyArgs>),
    /// Sign a package with a key, in a form that cosign verifies
    Sign(Box<sign::SignArgs>),
    /// Verify that a trusted key or identity has signed a package; exit 5 if none has
    Verify(Box<verify::VerifyArgs>),
}

/// Runs the command.
pub fn run(command: PkgCommand, global: &Global) -> Result<(), Failure> {
    match command {
        PkgCommand::Copy(args) => copy::run(*args, global),
        PkgCommand::Sign(args) => sign::run(*args, global),
        PkgCommand::Verify(args) => verify::run(*args, global),
    }
}
