//! `bko-install dashboard`: a one-time link to the dashboard of the farm on this host, over its control socket.

use std::io::IsTerminal as _;

use bko_base::error::{failed, refused};
use bko_engine::cli::exit::Failure;
use bko_engine::cli::{Global, Output, OutputArgs, block_on, linux, report};
use clap::Args;

use super::host::preferred;
use crate::host::args::StateArgs;
use crate::host::control::Link;
use crate::ops::host as ops;

/// Open the dashboard of the farm on this host with a one-time link.
#[derive(Debug, Args)]
pub struct DashboardArgs {
    /// Only print the link
    #[arg(long)]
    no_open: bool,
    /// Where the farm is.
    #[command(flatten)]
    state: StateArgs,
    /// How to print.
    #[command(flatten)]
    output: OutputArgs,
}

/// Runs the command.
///
/// # Errors
/// No farm runs here, or it serves no dashboard.
pub fn run(args: &DashboardArgs, global: &Global) -> Result<(), Failure> {
    let link = block_on(link(&args.state, global))?;
    if args.output.output == Output::Json {
        return report::print_json(&link);
    }
    report::message(
        global,
        &format!("This link signs you in. It works once, for {} minutes:", link.expires_in_seconds / 60),
    );
    report::print(&link.url)?;
    if !args.no_open && std::io::stdout().is_terminal() {
        bko_api_client::browse(&link.url);
    }
    Ok(())
}

async fn link(state: &StateArgs, global: &Global) -> Result<Link, Failure> {
    linux::require("the dashboard of a farm on this host", "for a cluster, run `bko-install cluster dashboard`")?;
    let Some((layout, info)) = preferred(state, global).await? else {
        return Err(failed("this command needs a farm that you run on this host").hint(
            "start one with `bko-install up`, or use sudo if root runs the farm; for a cluster, run \
                 `bko-install cluster dashboard`",
        ));
    };
    if info.dashboard.is_none() {
        return Err(refused(format!("the farm on \"{}\" does not serve a dashboard", layout.root().display()))
            .hint("restart the farm with `bko-install up --dashboard-addr 127.0.0.1:PORT`"));
    }
    ops::link(&layout).await
}
