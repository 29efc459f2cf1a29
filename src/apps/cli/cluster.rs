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

pub(crate) use self::notify::health as notifications;

#[derive(Subcommand)]
pub(crate) enum Verb {
    /// Create a local cluster with kind, and install the app platform in it; safe to run again
    Create(Box<create::CreateArgs>),
    /// Delete a kind cluster and everything in it
    Delete(delete::DeleteArgs),
    /// Print the certificate authority that signs the certificates of apps, and how to trust it
    Ca(ca::CaArgs),
    /// List what needs manual cleanup: backups of deleted data, unused data and old builds
    Housekeeping(Box<housekeeping::HousekeepingArgs>),
    /// Manage notifications for failed deploys, backups, certificates and add-ons, and for low disk space
    #[command(subcommand)]
    Notify(notify::Verb),
    /// Recover data that is newer than the restored cluster backup
    #[command(subcommand)]
    Recover(recover::Verb),
    /// Show disk and memory usage by project and by kind, and how to free up space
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
