//! `cluster delete`. Shell.

use bko_engine::cli::{Global, Output, OutputArgs, report};
use clap::Args;
use serde_json::json;

use super::kind::{Kind, NameArgs};
use crate::ops::Outcome;
use crate::processes::cli::terminal::confirm;

const CONTENT: &str = "with its apps, config vars, volumes, images and caches";

#[derive(Args)]
pub(crate) struct DeleteArgs {
    #[command(flatten)]
    cluster: NameArgs,
    /// Confirm by repeating the cluster's name, instead of at a prompt
    #[arg(long, value_name = "NAME")]
    confirm: Option<String>,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) fn run(args: &DeleteArgs, global: &Global) -> Outcome {
    let kind = Kind::new(&args.cluster, global)?;
    let (name, all) = (&kind.name, Kind::clusters()?);
    let exists = all.contains(name);
    if exists {
        let lost = format!("cluster {name}, {CONTENT}");
        confirm(&format!("deleting {lost},"), &lost, name, args.confirm.as_deref())?;
        kind.delete()?;
    } else {
        let others = if all.is_empty() { String::new() } else { format!("; kind has {}", all.join(", ")) };
        report::message(global, &format!("cluster \"{name}\" does not exist{others}"));
    }
    match args.output.output {
        Output::Json => report::print_json(&json!({"name": name, "deleted": exists})),
        Output::Text if global.quiet || !exists => Ok(()),
        Output::Text => report::print(&format!(
            "deleted cluster {name}, {CONTENT}\nIf you trusted its certificate authority, remove that from your \
                 trust store: a new cluster gets a new one."
        )),
    }
}
