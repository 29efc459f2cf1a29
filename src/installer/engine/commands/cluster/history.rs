//! `bko-install cluster history`.

use std::fmt::Write as _;

use bko_base::error::{Reason, because};
use bko_core::plan::{Progress, Revision};
use clap::Args;

use super::{WhereArgs, bundle, open_briefly};
use crate::cli::exit::Failure;
use crate::cli::{Global, Output, OutputArgs, report};

/// How many lines of a failure are printed.
const LINES: usize = 5;

/// Print the runs that wrote.
#[derive(Debug, Args)]
pub struct HistoryArgs {
    /// Which installation.
    #[command(flatten)]
    pub place: WhereArgs,
    /// How to print it.
    #[command(flatten)]
    pub output: OutputArgs,
}

pub(super) async fn run(args: HistoryArgs, global: &Global) -> Result<(), Failure> {
    let cluster = open_briefly(global).await?;
    let place = args.place.bundle();
    let source = bundle::Source::new(&cluster, global, &place)?;
    let Some(record) = source.record().await? else {
        let hint = "install the platform with `bko-install cluster init`";
        return Err(because(Reason::NotFound, source.absence().await?).hint(hint));
    };
    if source.newer_recipe().await?.is_some() {
        report::message(global, &format!("warning: {}, and is not in this history", bundle::NEWER_EXPORT));
    }
    match args.output.output {
        Output::Json => report::print_json(&record.history),
        Output::Text => report::print(&text(&record.history)),
    }
}

fn text(history: &[Revision]) -> String {
    let width = history.iter().map(|revision| revision.run.settings.profile.chars().count()).fold(10, usize::max);
    let mut text = format!(
        "{:<9} {:<20} {:<9} {:<10} {:<14} {:<width$} {}\n",
        "REVISION", "STARTED", "TOOK", "STATE", "RUN", "PROFILE", "CHANGES"
    );
    for revision in history {
        let started = revision.run.started.strftime("%Y-%m-%d %H:%M:%S").to_string();
        let took = revision.run.finished.map_or_else(
            || "-".to_owned(),
            |end| format!("{:.1} s", (end - revision.run.started).total(jiff::Unit::Second).unwrap_or_default()),
        );
        let state = match revision.run.state {
            Progress::Applying => "cut off",
            Progress::Installed => "installed",
            Progress::Failed => "failed",
            Progress::Uninstalling => "removing",
        };
        let run = revision.origin.to_string();
        let profile = &revision.run.settings.profile;
        let _ = writeln!(
            text,
            "{:<9} {started:<20} {took:<9} {state:<10} {run:<14} {profile:<width$} {}",
            revision.revision, revision.counts
        );
        let mut lines = revision.run.message.as_deref().unwrap_or_default().lines();
        for line in lines.by_ref().take(LINES) {
            let _ = writeln!(text, "          {line}");
        }
        match lines.count() {
            0 => {}
            more => drop(writeln!(text, "          and {more} more lines: --output json has them")),
        }
    }
    text
}
