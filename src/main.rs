//! The `bko-install` executable.
//!
//! In: the command line. Out: an exit code. IO: that of the command.

use std::process::ExitCode;

use bko_install::cli::{self, Cli};
use clap::Parser;

fn main() -> ExitCode {
    cli::run(Cli::parse())
}
