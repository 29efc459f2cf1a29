//! The console's verbs below `cluster`, which work by kubeconfig. Shell.

use std::process::ExitCode;

use bko_engine::cli::platform::Run;
use bko_engine::cli::{Global, block_on, exit};
use clap::Subcommand;

use super::{admin_token, dashboard, owner_link, two_factor};

#[expect(missing_docs, reason = "clap would make it the description of the command above")]
#[derive(Subcommand)]
pub enum Verb {
    /// Open the dashboard with a one-time link, through a port forward if its address does not work
    Dashboard(dashboard::DashboardArgs),
    /// Print a one-time link on which the first owner signs up
    OwnerLink(owner_link::LinkArgs),
    /// Reset the two-factor authentication of a person who has lost their device and recovery codes
    ResetTwoFactor(two_factor::ResetArgs),
    /// Print, replace or disable the console's admin token
    Token(admin_token::TokenArgs),
}

impl Run for Verb {
    fn run(self, global: &Global) -> ExitCode {
        exit::finish(match &self {
            Self::Dashboard(args) => block_on(dashboard::run(args, global)),
            Self::OwnerLink(args) => block_on(owner_link::run(&args.output, global)),
            Self::ResetTwoFactor(args) => block_on(two_factor::reset_by_kubeconfig(args, global)),
            Self::Token(args) => block_on(admin_token::run(args, global)),
        })
    }
}
