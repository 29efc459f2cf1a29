//! `bko-install expiry`: which caches of a cluster expire, under the installed values or under others.
//!
//! IO: reads from the API server.

use std::time::Duration;

use bko_base::elapsed::one_unit;
use bko_base::names::{OPERATOR_NAMESPACE, dns_label};
use bko_base::quantity::size;
use bko_base::{printable, table};
use bko_engine::cli::connect::connect;
use bko_engine::cli::exit::Failure;
use bko_engine::cli::{Examples as _, Global, Output, OutputArgs, block_on, report};
use bko_farm_core::api::BuildProject;
use bko_farm_core::expiry::{self, Cache, Plan, Policy, Verdict};
use bko_farm_core::settings::Settings;
use clap::Args;
use serde::Serialize;

use crate::ops::expiry as ops;

/// Preview which caches of a cluster expire; deletes nothing.
#[derive(Debug, Args)]
#[command(
    after_long_help = "Lists the caches in the cluster of the kubeconfig, least recently used first. A flag replaces \
         the installed value for this preview only. To let caches expire, set expiry.unusedFor or expiry.maxTotal \
         with `bko-install cluster init`."
)]
#[command(examples = [
    "expiry  # What the installed values delete",
    "expiry --unused-for 30d --max-total 2Ti  # What these limits would delete",
    "expiry --unused-for 14d --exempt github.com/acme/release --json  # For a program",
])]
pub struct ExpiryArgs {
    /// Try this in place of expiry.unusedFor, such as 30d; 0s means no limit
    #[arg(long, value_name = "DURATION", value_parser = humantime::parse_duration)]
    unused_for: Option<Duration>,
    /// Try this in place of expiry.maxTotal, such as 2Ti; 0 means no limit
    #[arg(long, value_name = "SIZE", value_parser = expiry::max_total)]
    max_total: Option<String>,
    /// Try these repositories or project keys in place of expiry.exempt
    #[arg(long, value_name = "PATTERN,…", value_delimiter = ',', value_parser = expiry::exemption)]
    exempt: Option<Vec<String>>,
    /// How to print.
    #[command(flatten)]
    output: OutputArgs,
    /// Namespace of the operator
    #[arg(long, value_name = "NAMESPACE", default_value = OPERATOR_NAMESPACE, value_parser = dns_label)]
    namespace: String,
}

/// What the command prints.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Preview {
    unused_for_seconds: Option<u64>,
    max_total_bytes: Option<u64>,
    /// The entries of `expiry.exempt` that name no project, which may be misspelt.
    unmatched_exemptions: Vec<String>,
    #[serde(flatten)]
    plan: Plan,
}

/// Runs the command.
///
/// # Errors
/// The cluster has no farm, or it cannot be read.
pub fn run(args: &ExpiryArgs, global: &Global) -> Result<(), Failure> {
    let preview = block_on(ask(args, global));
    report::failed(args.output.output, &preview);
    let preview = preview?;
    if args.output.output == Output::Json {
        return report::print(&printable::json(&serde_json::to_string_pretty(&preview)?));
    }
    report::print(&text(&preview))?;
    for note in notes(&preview) {
        report::message(global, &note);
    }
    Ok(())
}

async fn ask(args: &ExpiryArgs, global: &Global) -> Result<Preview, Failure> {
    let client = connect(global).await?;
    let mut config = ops::config(&client, &args.namespace).await?;
    let values = &mut config.expiry;
    values.unused_for = args.unused_for.unwrap_or(values.unused_for);
    if let Some(max_total) = &args.max_total {
        values.max_total.clone_from(max_total);
    }
    if let Some(exempt) = &args.exempt {
        values.exempt.clone_from(exempt);
    }
    let settings = Settings::from(&config);
    let (projects, claims) = ops::caches(&client, &settings.namespace).await?;
    let plan = expiry::decide(&Vec::from_iter(&projects), &Vec::from_iter(&claims), &settings, settings.clock.now());
    Ok(Preview {
        unused_for_seconds: settings.expiry.unused_for.map(|age| age.as_secs()),
        max_total_bytes: settings.expiry.max_total,
        unmatched_exemptions: unmatched(&settings.expiry, &projects),
        plan,
    })
}

fn unmatched(policy: &Policy, projects: &[BuildProject]) -> Vec<String> {
    let matches = |entry: &str| projects.iter().any(|it| expiry::names(entry, &it.spec.key, &it.spec.repo));
    policy.exempt.iter().filter(|entry| !matches(entry)).cloned().collect()
}

fn text(Preview { plan, .. }: &Preview) -> String {
    if plan.caches.is_empty() {
        return "no project has a cache volume".to_owned();
    }
    let rows = table::plain(["KEY", "REPOSITORY", "NAME", "SIZE", "UNUSED", "EXPIRY"], plan.caches.iter().map(cells));
    let expiring = plan.caches.iter().filter(|cache| cache.verdict.expires()).count();
    let freed = plan.total_bytes.saturating_sub(plan.kept_bytes);
    let (count, kept) = (plan.caches.len(), size(plan.kept_bytes));
    format!("{rows}\n\n{expiring} of {count} caches would be deleted, which frees {} and keeps {kept}", size(freed))
}

fn cells(cache: &Cache) -> [String; 6] {
    let or_dash = |text: &str| if text.is_empty() { "-".to_owned() } else { text.to_owned() };
    let verdict = match cache.verdict {
        Verdict::Keep => "keep",
        Verdict::InUse => "keep: in use",
        Verdict::Exempt => "keep: exempt",
        Verdict::Deleting => "being deleted",
        Verdict::Unused => "delete: unused",
        Verdict::OverLimit => "delete: over the limit",
    };
    let unused = one_unit(Duration::from_secs(cache.unused_seconds));
    [cache.key.clone(), or_dash(&cache.repo), or_dash(&cache.name), size(cache.bytes), unused, verdict.to_owned()]
}

fn notes(preview: &Preview) -> Vec<String> {
    let Plan { excess_bytes, uncounted_bytes, .. } = preview.plan;
    let mut notes = Vec::new();
    if preview.unused_for_seconds.is_none() && preview.max_total_bytes.is_none() {
        notes.push("note: no limit is set, so no cache expires; try one with --unused-for or --max-total".to_owned());
    }
    if excess_bytes > 0 {
        notes.push(format!("warning: caches that are in use or exempt exceed the limit by {}", size(excess_bytes)));
    }
    for entry in &preview.unmatched_exemptions {
        notes.push(format!("warning: the exemption {entry:?} matches no project"));
    }
    if uncounted_bytes > 0 {
        let uncounted = size(uncounted_bytes);
        notes.push(format!("note: {uncounted} in claims of forks or without a project do not count; see sweep.mode"));
    }
    notes
}
