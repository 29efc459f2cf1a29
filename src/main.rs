//! The `bko-install` executable.

use std::process::ExitCode;

use bko_install::PLATFORM;
use bko_install::cli::dispatch;

fn main() -> ExitCode {
    dispatch::run(&PLATFORM, std::env::args_os())
}
