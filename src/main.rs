//! The `bko-install` executable.
//!
//! In: the command line. Out: an exit code. IO: that of the command.

use std::process::ExitCode;

use bko_engine::commands;
use bko_install::PLATFORM;

fn main() -> ExitCode {
    commands::run_as(&PLATFORM, env!("BKO_VERSION_LINE"), std::env::args_os())
}
