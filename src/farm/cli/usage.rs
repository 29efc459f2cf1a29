//! `bko-install usage`: build minutes, cache size and time saved for each repository and month.
//!
//! IO: the control socket of a farm on this host, the console, or a forwarded port of the history's pod.

mod table;

use bko_base::error::{failed, usage};
use bko_base::names::{OPERATOR_NAMESPACE, dns_label};
use bko_base::printable;
use bko_engine::cli::exit::Failure;
use bko_engine::cli::{Examples as _, Global, Output, OutputArgs, block_on, report};
use bko_farm_core::key::Repo;
use bko_farm_dashboard::{GET_FARM_USAGE, usage_csv};
use bko_farm_history_core::usage::{Month, Usage, UsageQuery};
use clap::Args;

use super::host;
use crate::backup::history::reach_in;
use crate::host::args::StateArgs;
use crate::ops::host as ops;

/// Show build minutes, cache size and time saved for each repository and month.
#[derive(Debug, Args)]
#[command(
    after_long_help = "Reads the build history of the farm on this host, otherwise of the console that you are signed \
         in to, otherwise of the cluster of the kubeconfig. Months are in UTC, and a build counts in the month in \
         which it began.\n\nFor the disk space and memory of a cluster, see `bko-install cluster usage`."
)]
#[command(examples = [
    "usage  # The last twelve months",
    "usage --month 2026-03 --csv  # One month, for a spreadsheet",
    "usage --repo github.com/acme/shop --since 2026-01 --json  # One repository, for a program",
])]
pub struct UsageArgs {
    /// Show only this month
    #[arg(long, value_name = "YYYY-MM", conflicts_with_all = ["since", "until"])]
    month: Option<Month>,
    /// First month to show; by default, twelve months are shown
    #[arg(long, value_name = "YYYY-MM")]
    since: Option<Month>,
    /// Last month to show; by default, the current month
    #[arg(long, value_name = "YYYY-MM")]
    until: Option<Month>,
    /// Show only this repository, by its full name, such as github.com/acme/shop, or its URL
    #[arg(long, value_name = "REPO")]
    repo: Option<String>,
    /// Print CSV, for a spreadsheet
    #[arg(long, conflicts_with_all = ["output", "json"])]
    csv: bool,
    /// How to print.
    #[command(flatten)]
    output: OutputArgs,
    /// A farm on this host.
    #[command(flatten)]
    state: StateArgs,
    /// Skip the farm on this host, and query the console if you are signed in, otherwise the cluster
    #[arg(long)]
    cluster: bool,
    /// Namespace of the operator, when querying the cluster
    #[arg(long, value_name = "NAMESPACE", default_value = OPERATOR_NAMESPACE, value_parser = dns_label)]
    namespace: String,
}

/// Runs the command.
///
/// # Errors
/// There is no history to ask, or it refuses the question.
pub fn run(args: &UsageArgs, global: &Global) -> Result<(), Failure> {
    let found = block_on(ask(args, global))?;
    if args.output.output == Output::Json {
        return report::print(&printable::json(&serde_json::to_string_pretty(&found)?));
    }
    report::print(&if args.csv { usage_csv(&found) } else { table::table(&found) })?;
    for note in table::notes(&found).into_iter().chain(table::repo_note(&found, args.repo.as_deref())) {
        report::message(global, &format!("note: {note}"));
    }
    Ok(())
}

fn query(args: &UsageArgs) -> Result<UsageQuery, Failure> {
    // A URL may hold a password, which must not reach the query of a request.
    let repo = args.repo.as_deref().map(Repo::normalize).transpose();
    let repo = repo.map_err(|error| usage(format!("--repo: {error}")).hint("name it like github.com/acme/shop"))?;
    let (since, until) = (args.month.or(args.since), args.month.or(args.until));
    if let Some((since, until)) = since.zip(until).filter(|(since, until)| since > until) {
        return Err(usage(format!("--since {since} is after --until {until}")).hint("swap the two months"));
    }
    Ok(UsageQuery { since, until, repo: repo.map(|repo| repo.to_string()) })
}

async fn ask(args: &UsageArgs, global: &Global) -> Result<Usage, Failure> {
    let query = query(args)?;
    if let Some((layout, _)) = host::unless_cluster(args.cluster, &args.state, global).await? {
        return ops::usage(&layout, &query).await;
    }
    let names_cluster = global.kubeconfig.is_some() || global.context.is_some();
    if !names_cluster && let Some(console) = bko_api_client::find()? {
        return console.call(GET_FARM_USAGE, &[]).query(&query).send().await;
    }
    let what = if args.cluster {
        "no build farm found: no console is used, and no cluster is reachable"
    } else {
        "no build farm found: none is running on this host, no console is used, and no cluster is reachable"
    };
    let client = host::cluster_instead(global, what, "sign in to a console with `bko-install login URL`; ").await?;
    let insight = reach_in(&client, &args.namespace).await?.ok_or_else(|| {
        failed(format!("no pod with the build history is ready in namespace {:?}", args.namespace)).hint(
            "`bko-install cluster init --set insight.enabled=true` installs the history, and \
             `bko-install cluster status` shows its state; if the operator has another namespace, pass it with --namespace",
        )
    })?;
    insight.usage(query).await?.map_err(bko_api_client::failure)
}
