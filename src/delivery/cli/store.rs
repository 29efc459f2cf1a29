//! `bko-install store`.

use bko_base::names::dns_label;
use bko_delivery_core::stores::view::StoreView;
use bko_engine::cli::connect::connect;
use bko_engine::cli::{Global, OutputArgs};
use clap::{Args, Subcommand};

use super::cell::inspect::cell_name;
use super::{block_on, print, width};
use crate::ops::{Code, Failure, cells, stores};

/// Check the stores that packages use
#[derive(Debug, Subcommand)]
pub enum StoreCommand {
    /// Connect to stores from this machine; exit with 4 if one fails
    Check(Box<CheckArgs>),
}

/// Flags of `store check`.
#[derive(Debug, Args)]
pub struct CheckArgs {
    /// Names of Stores [default: all of the namespace]
    names: Vec<String>,
    /// Namespace of the Stores [default: the context's]
    #[arg(long, short, value_parser = dns_label)]
    namespace: Option<String>,
    /// Use the namespace of this Cell
    #[arg(long, conflicts_with = "namespace", value_parser = cell_name)]
    cell: Option<String>,
    /// How to check; none only validates the settings [default: login if the connector supports it, otherwise tcp]
    #[arg(long, value_parser = ["none", "tcp", "login"])]
    probe: Option<String>,
    #[command(flatten)]
    output: OutputArgs,
}

/// Runs the command.
pub fn run(StoreCommand::Check(args): StoreCommand, global: &Global) -> Result<(), Failure> {
    let probe = bko_base::json::from_value(&args.probe.clone().into())?;
    let views = block_on(async {
        let client = connect(global).await?;
        let namespace = cells::locate(&client, args.cell.as_deref(), args.namespace.as_deref()).await?;
        stores::check(&client, &namespace, &args.names, probe).await
    })?;
    print(args.output, &views, &StoreView::table(&views, width()))?;
    if views.iter().all(StoreView::is_ready) { Ok(()) } else { Err(Failure::silent(Code::NotReady)) }
}
