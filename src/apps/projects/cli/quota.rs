//! `app quota`. Shell.

use bko_base::table;
use clap::{Args, Subcommand};
use serde_json::json;

use crate::cli::session::{Cli, cell};
use crate::ops::Outcome;
use crate::projects::api::quota::{CHANGE_QUOTA, GET_QUOTA, RESET_QUOTA};
use crate::projects::ops::quota::{Quota, QuotaChange, QuotaLimit};

#[derive(Args)]
pub(crate) struct QuotaArgs {
    #[command(subcommand)]
    verb: Option<QuotaVerb>,
}

#[derive(Subcommand)]
enum QuotaVerb {
    /// Set limits for this project, and keep its other limits. Requires a platform-admin
    Set {
        /// The limits, such as requests.cpu=4, limits.memory=8Gi, requests.storage=50Gi or pods=20
        #[arg(value_name = "RESOURCE=AMOUNT", required = true, value_parser = limit)]
        limits: Vec<(String, String)>,
    },
    /// Remove limits. Requires a platform-admin
    Unset {
        /// The limits to remove, such as requests.cpu
        #[arg(value_name = "RESOURCE", required = true)]
        resources: Vec<String>,
    },
    /// Reset the project to the installation's quota. Requires a platform-admin
    Reset,
}

fn limit(text: &str) -> Result<(String, String), &'static str> {
    let (resource, amount) = text.split_once('=').ok_or("expected RESOURCE=AMOUNT, such as pods=20")?;
    Ok((resource.into(), amount.into()))
}

pub(crate) async fn run(cli: &Cli, args: QuotaArgs) -> Outcome {
    let app = &cli.open().await?;
    let change = |set, unset| app.call(CHANGE_QUOTA, &[]).json(&QuotaChange { set, unset });
    let call = match args.verb {
        None => app.call(GET_QUOTA, &[]),
        Some(QuotaVerb::Set { limits }) => change(limits.into_iter().collect(), Vec::new()),
        Some(QuotaVerb::Unset { resources }) => change(Default::default(), resources),
        Some(QuotaVerb::Reset) => app.call(RESET_QUOTA, &[]),
    };
    let quota = call.send().await?;
    for QuotaLimit { resource, .. } in quota.limits.iter().filter(|limit| limit.is_exceeded()) {
        cli.say(&format!(
            "warning: {resource} is over its limit: running instances continue, but nothing that needs more of \
                 it can start"
        ));
    }
    cli.show(&json!({"app": app.name(), "isOwn": quota.is_own, "limits": quota.limits}), &text(app.name(), &quota))
}

fn text(name: &str, quota: &Quota) -> String {
    if quota.limits.is_empty() {
        return format!("Project {name} has no quota.");
    }
    let row = |one: &QuotaLimit| [one.resource.clone(), cell(one.used.as_ref()), one.limit.clone()];
    let whose = if quota.is_own { "its own quota" } else { "the installation's quota" };
    let limits = table::plain(["RESOURCE", "USED", "LIMIT"], quota.limits.iter().map(row));
    format!("Project {name} has {whose}.\n{limits}")
}
