//! `bko-install companion`.

use bko_base::error::not_ready;
use bko_engine::cli::exit::Failure;
use bko_engine::cli::log::LogArgs;
use bko_engine::cli::{Global, block_on};
use clap::{Args, Subcommand};

use crate::companion::guard::{self, GuardArgs};
use crate::companion::handover::{self, StartedArgs};
use crate::companion::hook::{self, WaitIdleArgs};
use crate::companion::{self, CompanionArgs};

/// Run the sidecar of a daemon.
#[derive(Debug, Args)]
pub struct CompanionCommand {
    /// Something else than to run.
    #[command(subcommand)]
    pub command: Option<Hook>,
    /// How it logs.
    #[command(flatten)]
    pub log: LogArgs,
    /// Everything else.
    #[command(flatten)]
    pub companion: CompanionArgs,
}

/// What the daemon's container runs.
#[derive(Debug, Subcommand)]
pub enum Hook {
    /// Wait until the daemon has no running builds; for its preStop hook
    WaitIdle(WaitIdleArgs),
    /// Wait for the daemon, and let the companion see its memory; for its postStart hook
    Started(StartedArgs),
    /// Kill build steps that fill a shared disk or reach the memory limit; started by the postStart hook
    Guard(GuardArgs),
}

/// Runs the command.
pub fn run(command: CompanionCommand, global: &Global) -> Result<(), Failure> {
    command.log.start(global);
    match command.command {
        None => block_on(async { Ok(companion::run(command.companion).await?) }),
        Some(Hook::Started(args)) => block_on(async { Ok(handover::started(args).await?) }),
        Some(Hook::Guard(args)) => {
            guard::run(&args);
            Ok(())
        }
        Some(Hook::WaitIdle(args)) => block_on(async {
            if hook::wait_idle(&args).await {
                return Err(not_ready(format!("builds may still be running after {} s", args.drain_seconds)));
            }
            Ok(())
        }),
    }
}
