//! `bko-install accept`. IO: the control socket of the farm on this host.

use bko_engine::cli::exit::Failure;
use bko_engine::cli::{Global, OutputArgs, block_on};
use bko_farm_core::key::ProjectKey;
use clap::Args;
use serde_json::json;

use super::layout;
use crate::cli::print;
use crate::host::args::StateArgs;
use crate::ops::host as ops;

/// Let a repository use a project's cache on this host, although the repository's ids have changed.
#[derive(Debug, Args)]
pub struct AcceptArgs {
    /// Key of the project, as shown in the build's error; may be repeated
    #[arg(required = true)]
    keys: Vec<ProjectKey>,
    /// How to print.
    #[command(flatten)]
    output: OutputArgs,
    /// Where the farm is.
    #[command(flatten)]
    state: StateArgs,
}

/// Runs `accept`.
///
/// # Errors
/// The farm refuses a key. Earlier keys are already accepted.
pub fn accept(args: &AcceptArgs, global: &Global) -> Result<(), Failure> {
    let layout = layout(&args.state)?;
    block_on(async {
        for key in &args.keys {
            let accepted = ops::accept(&layout, key).await?;
            let what = match accepted.pinned {
                true => "will be assigned to the next verified repository of that name",
                false => "was not pinned to a repository",
            };
            let document = json!({"key": key.as_str(), "pinned": accepted.pinned});
            print::result(args.output, global, &document, &format!("{key} {what}"))?;
        }
        Ok(())
    })
}
