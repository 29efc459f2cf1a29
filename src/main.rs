//! The `bko-install` executable.
//!
//! In: the command line. Out: an exit code. IO: that of the command.

#[cfg(all(target_os = "linux", target_env = "gnu"))]
mod name_service;

use std::process::ExitCode;

use bko_engine::commands;
use bko_install::PLATFORM;

fn main() -> ExitCode {
    #[cfg(all(target_os = "linux", target_env = "gnu"))]
    if cfg!(target_feature = "crt-static") {
        name_service::use_built_in_sources();
    }
    commands::run(&PLATFORM, env!("BKO_VERSION_LINE"), std::env::args_os())
}
