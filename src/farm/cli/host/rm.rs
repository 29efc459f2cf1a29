//! `bko-install rm`. IO: the control socket of the farm on this host, the console or the API server.

use std::time::Duration;

use bko_engine::cli::exit::Failure;
use bko_engine::cli::{Examples as _, Global, OutputArgs, block_on};
use bko_farm_core::key::ProjectKey;
use bko_farm_dashboard::Act;
use clap::Args;
use serde_json::json;

use super::discard::{self, ReasonArgs, refuse_cut};
use super::target::{DELETING_HELP, Effect, Target, TargetArgs};
use crate::cli::print;
use crate::ops::host as ops;

/// Remove a project with its cache and snapshots.
#[derive(Debug, Args)]
#[command(after_long_help = DELETING_HELP)]
#[command(examples = [
    "rm p41bd34a2227aca39  # On this host",
    "rm p41bd34a2227aca39 --cluster  # In a cluster, signed in or with the kubeconfig",
])]
pub struct RmArgs {
    /// Key of the project; may be repeated
    #[arg(required = true, value_parser = super::project_key)]
    keys: Vec<ProjectKey>,
    /// Also cancel the project's running builds; only on this host
    #[arg(long)]
    cut_builds: bool,
    /// How long to wait for the cache to be deleted; after that the command fails and the deletion continues
    #[arg(long, value_name = "DURATION", default_value = "2m", value_parser = humantime::parse_duration)]
    wait: Duration,
    /// Why.
    #[command(flatten)]
    reason: ReasonArgs,
    /// Where the farm is.
    #[command(flatten)]
    target: TargetArgs,
    /// How to print.
    #[command(flatten)]
    output: OutputArgs,
}

/// Runs `rm`.
///
/// # Errors
/// The farm refuses a key. Earlier keys are already removed.
pub fn rm(args: &RmArgs, global: &Global) -> Result<(), Failure> {
    block_on(async {
        let target = args.target.find_running(Effect::Deletes, global).await?;
        for key in &args.keys {
            match &target {
                Target::Host(layout) => ops::remove(layout, key, args.cut_builds, args.wait).await?,
                Target::Remote(farm) => {
                    refuse_cut(args.cut_builds)?;
                    let acted = farm.act(key, Act::Remove, &args.reason.reason).await?;
                    discard::wait(farm, key, &acted, args.wait, global).await?;
                }
            }
            let document = json!({"key": key.as_str(), "removed": true});
            print::result(args.output, global, &document, &format!("removed {key}"))?;
        }
        Ok(())
    })
}
