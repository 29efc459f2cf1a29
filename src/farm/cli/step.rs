//! `bko-install step`: internal helpers that `up` and BuildKit start around daemons and their build
//! steps.

use bko_engine::cli::exit::{Code, Failure};
use bko_engine::cli::report::complain;
use clap::Subcommand;

use crate::host::steps::launch::{self, EnterArgs};
use crate::host::steps::relay::{self, RelayArgs};
use crate::host::steps::runtime::{self, RunArgs};

/// One of them.
#[derive(Debug, Subcommand)]
pub enum StepCommand {
    /// Start a daemon in its own network namespace
    Enter(EnterArgs),
    /// Relay the allowed loopback ports of this host into that namespace
    Relay(RelayArgs),
    /// Drop a step's privileges and run runc
    Run(RunArgs),
}

/// Runs the command.
///
/// # Errors
/// The helper cannot set up or start its program.
pub fn run(command: StepCommand) -> Result<(), Failure> {
    match command {
        StepCommand::Enter(args) => launch::enter(&args).map_err(|error| {
            // Print one line: `up` searches the daemon's output for it.
            complain(&format!("bko-install: {:#}", anyhow::Error::from(error)));
            Failure::silent(Code::Failed)
        }),
        StepCommand::Relay(args) => Ok(relay::run(&args)?),
        StepCommand::Run(args) => Ok(runtime::run(&args)?),
    }
}
