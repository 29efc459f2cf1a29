//! `bko-install prune`. IO: the control socket of the farm on this host, the console or the API server.

use std::time::Duration;

use bko_base::names::{OPERATOR_NAMESPACE, dns_label};
use bko_engine::cli::exit::Failure;
use bko_engine::cli::{Examples as _, Global, Output, OutputArgs, block_on, report};
use bko_farm_core::key::ProjectKey;
use bko_farm_dashboard::Act;
use clap::Args;
use serde_json::json;

use super::discard::{self, ReasonArgs};
use super::target::{DELETING_HELP, Effect, Target, TargetArgs};
use crate::cli::expiry::age;
use crate::cli::print;
use crate::host::control::Pruned;
use crate::host::layout::Layout;
use crate::ops::host as ops;
use crate::ops::remote::Remote;

/// Empty the caches of the named projects, or of all that have not been used for a long time.
#[derive(Debug, Args)]
#[command(after_long_help = DELETING_HELP)]
#[command(examples = [
    "prune --cluster --unused-for 14d --dry-run  # See which caches of a cluster would be emptied",
    "prune p41bd34a2227aca39 --cluster  # Reset one project's cache",
])]
pub struct PruneArgs {
    /// Keys of the projects to prune, even if recently used or exempt [default: all that were not used for
    /// --unused-for]
    #[arg(value_parser = super::project_key)]
    keys: Vec<ProjectKey>,
    /// Prune only projects that have not been used for this long
    #[arg(long, value_name = "DURATION", default_value = "30d", value_parser = age)]
    unused_for: Duration,
    /// List the unused projects that would be pruned, and change nothing
    #[arg(long, conflicts_with = "keys")]
    dry_run: bool,
    /// In a cluster, how long to wait for each cache and its running builds; after that the command fails and the
    /// deletion continues
    #[arg(long, value_name = "DURATION", default_value = "10m", value_parser = humantime::parse_duration)]
    wait: Duration,
    /// Why.
    #[command(flatten)]
    reason: ReasonArgs,
    /// Where the farm is.
    #[command(flatten)]
    target: TargetArgs,
    /// Namespace of the operator, whose configuration says which caches are exempt; used only with a kubeconfig
    #[arg(long, value_name = "NAMESPACE", default_value = OPERATOR_NAMESPACE, value_parser = dns_label)]
    operator_namespace: String,
    /// How to print.
    #[command(flatten)]
    output: OutputArgs,
}

/// Runs `prune`.
///
/// # Errors
/// The farm refuses a key. Earlier keys are already pruned.
pub fn prune(args: &PruneArgs, global: &Global) -> Result<(), Failure> {
    block_on(async {
        let target = args.target.find_running(Effect::Deletes, global).await?;
        let keys = match &target {
            _ if !args.keys.is_empty() => args.keys.clone(),
            Target::Host(layout) => unused_on_host(layout, args, global).await?,
            Target::Remote(farm) => unused_in_cluster(farm, args, global).await?,
        };
        if args.dry_run {
            return keys.iter().try_for_each(|key| print_preview(key, args.output));
        }
        for key in &keys {
            let pruned = match &target {
                Target::Host(layout) if !args.keys.is_empty() => Some(ops::reset(layout, key).await?),
                Target::Host(layout) => Some(ops::prune(layout, key).await?),
                Target::Remote(farm) => prune_in_cluster(farm, key, args, global).await?,
            };
            let Some(pruned) = pruned else { continue };
            let what = match pruned.bytes {
                Some(bytes) => format!("freed {}", bko_base::quantity::size(bytes)),
                None => "removed its cache".to_owned(),
            };
            let document = json!({"key": key.as_str(), "bytes": pruned.bytes, "removed": pruned.removed});
            print::result(args.output, global, &document, &format!("{key}: {what}"))?;
        }
        Ok(())
    })
}

fn print_preview(key: &ProjectKey, output: OutputArgs) -> Result<(), Failure> {
    match output.output {
        Output::Json => {
            report::print_json(&json!({"key": key.as_str(), "bytes": null, "removed": false, "dryRun": true}))
        }
        Output::Text => report::print(&format!("would prune {key}")),
    }
}

async fn unused_on_host(layout: &Layout, args: &PruneArgs, global: &Global) -> Result<Vec<ProjectKey>, Failure> {
    let unused = ops::unused(layout, args.unused_for).await?;
    if !unused.busy.is_empty() {
        report::message(global, &not_pruned(&unused.busy));
    } else if unused.idle.is_empty() {
        report::message(global, "nothing to prune");
    }
    Ok(unused.idle)
}

/// Explains why some long-unused caches on this host were kept.
fn not_pruned(keys: &[ProjectKey]) -> String {
    format!(
        "not pruned, because builds are running there or were never released: {}; `bko-install prune KEY` \
             prunes what those builds do not use, and `bko-install stop KEY --cut-builds` cancels them",
        keys.iter().map(ProjectKey::as_str).collect::<Vec<_>>().join(", ")
    )
}

async fn unused_in_cluster(farm: &Remote, args: &PruneArgs, global: &Global) -> Result<Vec<ProjectKey>, Failure> {
    let unused = farm.unused(args.unused_for, &args.operator_namespace).await?;
    for (keys, why) in [(&unused.busy, "builds are running there"), (&unused.exempt, "they are exempt from expiry")] {
        if !keys.is_empty() {
            report::message(global, &format!("not pruned unless named, because {why}: {}", keys.join(", ")));
        }
    }
    if unused.idle.is_empty() {
        report::message(global, "nothing to prune");
    }
    Ok(unused.idle.iter().map(|key| key.parse::<ProjectKey>()).collect::<Result<Vec<_>, _>>()?)
}

/// `None` for a selected project that was used or removed while earlier ones were being pruned.
async fn prune_in_cluster(
    farm: &Remote,
    key: &ProjectKey,
    args: &PruneArgs,
    global: &Global,
) -> Result<Option<Pruned>, Failure> {
    if args.keys.is_empty() && !farm.project(key).await?.is_some_and(|project| project.is_unused(args.unused_for)) {
        report::message(global, &format!("{key}: not pruned, because it has just been used or removed"));
        return Ok(None);
    }
    let acted = farm.act(key, Act::Prune, &args.reason.reason).await?;
    discard::wait(farm, key, &acted, args.wait, global).await?;
    Ok(Some(Pruned { bytes: None, removed: true }))
}
