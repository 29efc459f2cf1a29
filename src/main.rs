//! The `bko-install` executable.
//!
//! In: the command line. Out: an exit code. IO: that of the command.

use std::process::ExitCode;

use bko_install::PLATFORM;
use bko_install::cli::dispatch;

fn main() -> ExitCode {
    dispatch::run(&PLATFORM, std::env::args_os())
}
