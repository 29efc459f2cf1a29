//! `bko-install stop`. IO: the control socket of the farm on this host, the console or the API server.

use std::time::Duration;

use bko_engine::cli::exit::Failure;
use bko_engine::cli::{Examples as _, Global, OutputArgs, block_on};
use bko_farm_core::key::ProjectKey;
use bko_farm_core::provisioner::project::Phase;
use bko_farm_dashboard::Act;
use clap::Args;
use serde_json::json;

use super::discard::{POLL_INTERVAL, ReasonArgs, refuse_cut};
use super::target::{Effect, HELP, Target, TargetArgs};
use crate::cli::print;
use crate::ops::host as ops;
use crate::ops::remote::Remote;

/// How long a daemon in a cluster is waited for. It has to be quiet for a moment, and then its pod has to end.
const STOP_TIMEOUT: Duration = Duration::from_secs(90);

/// Stop a project's daemon before its idle timeout, and keep its cache.
#[derive(Debug, Args)]
#[command(after_long_help = HELP)]
#[command(examples = [
    "stop p41bd34a2227aca39  # Refused while a build is running",
    "stop p41bd34a2227aca39 --context prod  # In the cluster of a context",
])]
pub struct StopArgs {
    /// Key of the project
    #[arg(value_parser = super::project_key)]
    key: ProjectKey,
    /// Also cancel the project's running builds; only on this host
    #[arg(long)]
    cut_builds: bool,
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

/// Runs `stop`.
///
/// # Errors
/// The farm refuses.
pub fn stop(args: &StopArgs, global: &Global) -> Result<(), Failure> {
    let ended = block_on(async {
        match args.target.find_running(Effect::Keeps, global).await? {
            Target::Host(layout) => Ok(ops::stop(&layout, &args.key, args.cut_builds).await?.ended),
            Target::Remote(farm) => {
                refuse_cut(args.cut_builds)?;
                farm.act(&args.key, Act::Stop, &args.reason.reason).await?;
                tokio::time::timeout(STOP_TIMEOUT, has_ended(&farm, &args.key)).await.unwrap_or(Ok(false))
            }
        }
    })?;
    let how = if ended { "is stopped" } else { "is still running, and scales to zero when no build uses it" };
    let document = json!({"key": args.key.as_str(), "cut": args.cut_builds, "ended": ended});
    print::result(args.output, global, &document, &format!("{} {how}", args.key))
}

/// Waits until the daemon is at zero, or until a new build wants it. A fork is deleted when it stops.
async fn has_ended(farm: &Remote, key: &ProjectKey) -> Result<bool, Failure> {
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        match farm.project(key).await? {
            Some(project) if project.builds_in_flight > 0 => return Ok(false),
            Some(project) if project.phase != Phase::Idle => {}
            _ => return Ok(true),
        }
    }
}
