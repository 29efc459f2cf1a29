//! `bko-install expiry`: which caches of a cluster expire, under the installed values or under others.
//!
//! IO: reads from the API server.

use std::collections::BTreeSet;
use std::time::Duration;

use bko_base::elapsed::one_unit;
use bko_base::error::usage;
use bko_base::names::{OPERATOR_NAMESPACE, dns_label};
use bko_base::quantity::size;
use bko_base::{printable, table};
use bko_engine::cli::connect::connect;
use bko_engine::cli::exit::Failure;
use bko_engine::cli::{Examples as _, Global, Output, OutputArgs, block_on, report};
use bko_farm_core::api::BuildProject;
use bko_farm_core::cold_cache::generation::RESET;
use bko_farm_core::discard;
use bko_farm_core::expiry::{self, Cache, Plan, Policy, Verdict};
use bko_farm_core::settings::Settings;
use bko_farm_core::volume::is_copy;
use clap::Args;
use jiff::Timestamp;
use kube::ResourceExt as _;
use serde::Serialize;

use crate::ops::expiry as ops;

/// The least `expiry.unusedFor` that `cluster init` accepts.
const SHORTEST_LIMIT: Duration = Duration::from_secs(3600);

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
    #[arg(long, value_name = "DURATION", value_parser = age_limit)]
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
    /// Accepted as for prune; this command always acts on the cluster of the kubeconfig
    #[arg(long)]
    cluster: bool,
    /// Namespace of the daemons [default: the one that the operator manages]
    #[arg(long, value_name = "NAMESPACE", value_parser = dns_label)]
    namespace: Option<String>,
    /// Namespace of the operator
    #[arg(long, value_name = "NAMESPACE", default_value = OPERATOR_NAMESPACE, value_parser = dns_label)]
    operator_namespace: String,
}

/// Parses the time for which a cache was not used, which is usually given in days.
pub(super) fn age(text: &str) -> Result<Duration, String> {
    humantime::parse_duration(text).map_err(|_| {
        let days = text.parse::<u16>().unwrap_or(30);
        format!("expected a duration with a unit, such as {days}d")
    })
}

fn age_limit(text: &str) -> Result<Duration, String> {
    let limit = age(text)?;
    if !limit.is_zero() && limit < SHORTEST_LIMIT {
        return Err("that is less than an hour, and m means minutes: use days, such as 30d, or 0s for no limit".into());
    }
    Ok(limit)
}

/// What the command prints.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Preview {
    unused_for_seconds: Option<u64>,
    max_total_bytes: Option<u64>,
    grace_seconds: u64,
    /// Whether a limit is set and these are the installed values, so that the operator carries out the plan.
    in_force: bool,
    emptied: Vec<Emptied>,
    /// The entries of `expiry.exempt` that name no project, which may be misspelt.
    unmatched_exemptions: Vec<String>,
    #[serde(flatten)]
    plan: Plan,
}

/// A project that has had no volume since its cache was emptied.
#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Emptied {
    key: String,
    repo: String,
    name: String,
    /// When the deletion was requested.
    emptied_at: Timestamp,
    /// `reset` or `expiry`.
    cause: &'static str,
}

/// Runs the command.
///
/// # Errors
/// The cluster has no farm, or it cannot be read.
pub fn run(args: &ExpiryArgs, global: &Global) -> Result<(), Failure> {
    let preview = block_on(ask(args, global))?;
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
    let mut config = ops::config(&client, &args.operator_namespace).await?;
    let installed = Settings::from(&config);
    check_namespace(args, &installed.namespace)?;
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
    let plan = expiry::decide(
        &Vec::from_iter(&projects),
        &Vec::from_iter(&claims),
        &settings,
        settings.expiry.unused_for,
        settings.clock.now(),
    );
    Ok(Preview {
        unused_for_seconds: settings.expiry.unused_for.map(|age| age.as_secs()),
        max_total_bytes: settings.expiry.max_total,
        grace_seconds: settings.expiry.grace.as_secs(),
        in_force: settings.expiry.is_on() && settings.expiry == installed.expiry,
        emptied: emptied(&projects, &plan),
        unmatched_exemptions: unmatched(&settings.expiry, &projects),
        plan,
    })
}

/// One operator's values say nothing about the caches of another.
fn check_namespace(args: &ExpiryArgs, managed: &str) -> Result<(), Failure> {
    let Some(named) = args.namespace.as_deref().filter(|named| *named != managed) else { return Ok(()) };
    let operator = &args.operator_namespace;
    Err(usage(format!("the operator in the namespace {operator:?} has its daemons in {managed:?}, not in {named:?}"))
        .hint("leave out --namespace, or name the namespace of another operator with --operator-namespace"))
}

/// The emptied projects that have no cache in the plan, the earliest first.
fn emptied(projects: &[BuildProject], plan: &Plan) -> Vec<Emptied> {
    let with_volume: BTreeSet<&str> = plan.caches.iter().map(|cache| cache.key.as_str()).collect();
    let without = projects.iter().filter(|it| !is_copy(&it.spec.key) && !with_volume.contains(it.spec.key.as_str()));
    let mut emptied: Vec<Emptied> = without.filter_map(last_emptied).collect();
    emptied.sort_by_key(|project| project.emptied_at);
    emptied
}

fn last_emptied(project: &BuildProject) -> Option<Emptied> {
    // The annotations are written only after the volume is gone.
    let (emptied_at, is_reset) = if let Some(request) = discard::pending(project) {
        (request.since.0, request.is_reset())
    } else {
        let time = discard::emptied(project)?;
        let reset = project.annotations().get(RESET).and_then(|text| text.parse::<Timestamp>().ok());
        (time, reset == Some(time))
    };
    let (spec, cause) = (&project.spec, if is_reset { "reset" } else { "expiry" });
    Some(Emptied { key: spec.key.clone(), repo: spec.repo.clone(), name: spec.name.clone(), emptied_at, cause })
}

fn unmatched(policy: &Policy, projects: &[BuildProject]) -> Vec<String> {
    let matches = |entry: &str| projects.iter().any(|it| expiry::names(entry, &it.spec.key, &it.spec.repo));
    policy.exempt.iter().filter(|entry| !matches(entry)).cloned().collect()
}

fn text(preview: &Preview) -> String {
    let caches = &preview.plan.caches;
    let mut parts = Vec::new();
    if caches.is_empty() {
        parts.push("no project has a cache volume".to_owned());
    } else {
        parts.push(table::plain(["KEY", "REPOSITORY", "NAME", "SIZE", "UNUSED", "EXPIRY"], caches.iter().map(cells)));
        parts.push(summary(preview));
    }
    if !preview.emptied.is_empty() {
        let rows = preview.emptied.iter().map(|it| {
            [it.key.clone(), or_dash(&it.repo), or_dash(&it.name), format!("{:.0}", it.emptied_at), it.cause.to_owned()]
        });
        let rows = table::plain(["KEY", "REPOSITORY", "NAME", "EMPTIED", "CAUSE"], rows);
        parts.push(format!("emptied, and without a volume until the next build:\n{rows}"));
    }
    parts.join("\n\n")
}

fn summary(Preview { plan, in_force, .. }: &Preview) -> String {
    let deleting = || plan.caches.iter().filter(|cache| cache.verdict == Verdict::Deleting);
    let (going, count) = (deleting().count(), plan.caches.len());
    let mut lines = Vec::new();
    if going > 0 {
        let freed = size(deleting().map(|cache| cache.bytes).fold(0, u64::saturating_add));
        let are = if going == 1 { "cache is" } else { "caches are" };
        lines.push(format!("{going} {are} being deleted, which frees {freed}"));
    }
    if going < count {
        let expiring = plan.caches.iter().filter(|cache| cache.verdict.expires()).count();
        let (freed, kept) = (size(plan.total_bytes.saturating_sub(plan.kept_bytes)), size(plan.kept_bytes));
        let (rest, other) = (count - going, if going > 0 { "other " } else { "" });
        let will = if *in_force { "will" } else { "would" };
        lines.push(format!(
            "{expiring} of {rest} {other}caches {will} be deleted, which frees {freed} and keeps {kept}"
        ));
    }
    lines.join("\n")
}

fn or_dash(text: &str) -> String {
    if text.is_empty() { "-".to_owned() } else { text.to_owned() }
}

fn cells(cache: &Cache) -> [String; 6] {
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
    if preview.in_force {
        let grace = one_unit(Duration::from_secs(preview.grace_seconds));
        notes.push(format!(
            "note: these are the installed values; the operator deletes a cache once it has been due for at least \
             {grace} (expiry.grace), unless a build uses it first"
        ));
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

#[cfg(test)]
mod tests;
