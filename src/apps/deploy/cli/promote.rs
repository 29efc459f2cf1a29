//! `app promote`. Shell.

use clap::Args;
use serde_json::json;

use super::follow::ChangeArgs;
use crate::cli::session::Cli;
use crate::deploy::api::bodies::PromotionQuery;
use crate::deploy::api::promotions::GET_PROMOTION;
use crate::deploy::ops::order::Order;
use crate::deploy::ops::promote::{Plan, Witness};
use crate::ops::{Outcome, instant};
use crate::projects::cli::inspect::{short, summary};

#[derive(Args)]
pub(crate) struct PromoteArgs {
    /// The app whose live image is promoted [default: the source of the last promotion]
    #[arg(long, value_name = "APP")]
    from: Option<String>,
    /// Show what would be promoted, without changing anything
    #[arg(long, conflicts_with_all = ["message", "no_wait"])]
    dry_run: bool,
    #[command(flatten)]
    change: ChangeArgs,
}

pub(crate) async fn run(cli: &Cli, PromoteArgs { from, dry_run, change }: PromoteArgs) -> Outcome {
    let (start, app) = (instant(), cli.open().await?);
    let plan = app.call(GET_PROMOTION, &[]).query(&PromotionQuery { from }).slow().send().await?;
    let text = describe(&plan, app.name());
    if dry_run {
        let predicted = if plan.is_done { Vec::new() } else { super::prediction::lines(&plan.prediction) };
        return cli.print(&plan, &[vec![text], predicted].concat().join("\n"));
    }
    cli.say(&text);
    if plan.is_done {
        let (mut json, _) = summary(&app, &app.info().await?);
        (json["ok"], json["request"]) = (json!(true), json!(null));
        return cli.show(&json, "There is nothing to promote, so no release was created.");
    }
    plan.prediction.warnings.iter().for_each(|warning| cli.say(&format!("warning: {warning}")));
    change.submit(cli, &app, Order::Promote { from: plan.from, release: Some(plan.release) }, start, None).await
}

fn describe(plan: &Plan, to: &str) -> String {
    let (from, brings) = (&plan.from, &plan.brings);
    let release = |number: u32, revision: &Option<String>| match revision {
        Some(revision) => format!("v{number} ({})", short(Some(revision))),
        None => format!("v{number}"),
    };
    let here = plan.live_release.map_or("nothing yet".into(), |number| release(number, &plan.live_revision));
    let mut lines = vec![format!("{from} runs {}, and {to} runs {here}.", release(plan.release, &plan.revision))];
    let (total, plural) = (brings.total, if brings.total == 1 { "" } else { "s" });
    lines.push(match brings.commits_from {
        _ if plan.is_current => "Both have the same image.".into(),
        _ if total == 0 => "The promotion includes no new commits.".into(),
        Witness::Forge => format!("The promotion includes {total} commit{plural}:"),
        Witness::Releases if brings.is_forward.is_some() => {
            format!("The promotion includes {total} deploy{plural} of {from}:")
        }
        Witness::Releases => format!("{to} runs none of the retained releases of {from}, whose last deploys are:"),
    });
    for commit in &brings.commits {
        let author = if commit.author.is_empty() { String::new() } else { format!("({})", commit.author) };
        let id = short(Some(&commit.id));
        let parts = [&id, &commit.subject, &author].into_iter().filter(|part| !part.is_empty());
        lines.push(parts.fold(String::new(), |line, part| line + "  " + part));
    }
    if total > brings.commits.len() {
        lines.push(format!("  and {} earlier ones", total - brings.commits.len()));
    }
    lines.extend(plan.processes.iter().map(|change| format!("The process type {change}.")));
    if brings.is_forward == Some(false) {
        lines.push(format!("warning: {to} runs commits that are missing in {from}, and would lose them"));
    }
    lines.extend(plan.warnings.iter().map(|warning| format!("warning: {warning}")));
    lines.join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plan_says_what_comes_and_what_would_be_lost() {
        let plan = json!({
            "from": "staging", "release": 7, "image": "i", "revision": "b".repeat(40), "liveRelease": 3,
            "isCurrent": false, "commits": [{"id": "b".repeat(40), "subject": "Add a cart", "author": "ada"}],
            "total": 3, "commitsFrom": "forge", "isForward": false, "processes": ["worker is added"], "warnings": ["w"],
        });
        let want = "staging runs v7 (bbbbbbbbbbbb), and shop runs v3.\nThe promotion includes 3 commits:\n  \
                    bbbbbbbbbbbb  Add a cart  (ada)\n  and 2 earlier ones\nThe process type worker is added.\n\
                    warning: shop runs commits that are missing in staging, and would lose them\nwarning: w";
        assert_eq!(describe(&bko_base::json::from_value(&plan).unwrap(), "shop"), want);
    }
}
