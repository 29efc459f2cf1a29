//! `bko-install step`: internal helpers that `up` and BuildKit start around daemons and their build
//! steps.

use clap::Subcommand;

use super::exit::{Code, Failure};
use super::report::complain;
use crate::local::steps::launch::{self, EnterArgs};
use crate::local::steps::relay::{self, RelayArgs};
use crate::local::steps::runtime::{self, RunArgs};

/// One of them.
#[derive(Debug, Subcommand)]
pub enum StepCommand {
    /// Become a daemon in a network of its own
    Enter(EnterArgs),
    /// Take what is allowed of this host's loopback into that
    Relay(RelayArgs),
    /// Take rights from a step, and become runc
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
