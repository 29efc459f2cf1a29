//! What apps add to `cluster`: a cluster on this machine, the authority that its browser has to trust, and who is
//! told of faults.

mod ca;
mod create;
mod delete;
mod housekeeping;
mod kind;
mod layout;
mod notify;
mod recover;
mod usage;

use std::process::ExitCode;

use bko_engine::cli::platform::Run;
use bko_engine::cli::{Global, exit};
use clap::Subcommand;

pub(super) use self::notify::health as notifications;

#[derive(Subcommand)]
pub(super) enum Verb {
    /// Make a cluster on this machine with kind, and install apps in it; safe to run again
    Create(Box<create::CreateArgs>),
    /// Delete a cluster of kind, with all that is in it
    Delete(delete::DeleteArgs),
    /// Print the authority that signs the certificates of apps, and say how to trust it
    Ca(ca::CaArgs),
    /// List what only you may delete or rebuild: backups of deleted data, unused data and old builds
    Housekeeping(Box<housekeeping::HousekeepingArgs>),
    /// Say who hears of failed deploys, backups, certificates and add-ons, and of filling disks
    #[command(subcommand)]
    Notify(notify::Verb),
    /// Decide about data that a restored archive did not know
    #[command(subcommand)]
    Recover(recover::Verb),
    /// Show what uses the disks and the memory, by project and by kind, and how to free it
    Usage(usage::UsageArgs),
}

impl Run for Verb {
    fn run(self, global: &Global) -> ExitCode {
        exit::finish(match self {
            Self::Create(args) => create::run(*args, global),
            Self::Delete(args) => delete::run(&args, global),
            Self::Ca(args) => ca::run(&args, global),
            Self::Housekeeping(args) => housekeeping::run(&args, global),
            Self::Notify(verb) => notify::run(&verb, global),
            Self::Recover(verb) => recover::run(&verb, global),
            Self::Usage(args) => usage::run(&args, global),
        })
    }
}
