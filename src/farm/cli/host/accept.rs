//! `bko-install accept`. IO: the control socket of the farm on this host, or the API server.

use bko_engine::cli::exit::Failure;
use bko_engine::cli::{Examples as _, Global, OutputArgs, block_on};
use bko_farm_core::key::ProjectKey;
use clap::Args;
use serde_json::json;

use super::target::{Effect, Target, TargetArgs};
use crate::cli::print;
use crate::ops::host as ops;

/// Let a repository use a project's cache, although the repository's ids have changed.
#[derive(Debug, Args)]
#[command(after_long_help = "Acts on the farm on this host, unless you name a cluster. --kubeconfig, --context and \
         --namespace choose the kubeconfig. The console cannot do this, so --cluster is refused if you are signed in.")]
#[command(examples = [
    "accept p41bd34a2227aca39  # On this host",
    "accept p41bd34a2227aca39 --namespace buildkit-builds  # In the cluster of the kubeconfig",
])]
pub struct AcceptArgs {
    /// Key of the project, as shown in the build's error; may be repeated
    #[arg(required = true, value_parser = super::project_key)]
    keys: Vec<ProjectKey>,
    /// How to print.
    #[command(flatten)]
    output: OutputArgs,
    /// Where the farm is.
    #[command(flatten)]
    target: TargetArgs,
}

/// Runs `accept`.
///
/// # Errors
/// The farm refuses a key. Earlier keys are already accepted.
pub fn accept(args: &AcceptArgs, global: &Global) -> Result<(), Failure> {
    block_on(async {
        let target = args.target.find_running(Effect::Deletes, global).await?;
        for key in &args.keys {
            let pinned = match &target {
                Target::Host(layout) => ops::accept(layout, key).await?.pinned,
                Target::Remote(farm) => farm.accept(key).await?,
            };
            let what = match pinned {
                true => "will be assigned to the next verified repository of that name",
                false => "was not pinned to a repository",
            };
            let document = json!({"key": key.as_str(), "pinned": pinned});
            print::result(args.output, global, &document, &format!("{key} {what}"))?;
        }
        Ok(())
    })
}
