//! `app rehearsals`. Shell.

use bko_apps_data_core::rehearsal_report;
use bko_base::{printable, table};
use clap::{Args, Subcommand};

use crate::cli::session::{Cli, age};
use crate::deploy::cli::follow::ChangeArgs;
use crate::ops::{Outcome, instant, usage};
use crate::projects::cli::inspect::{cause_fields, rehearsal_json, version};
use crate::rehearsals::api::{ACCEPT_REHEARSAL, GET_REHEARSAL, LIST_REHEARSALS};
use crate::rehearsals::ops::rehearsals;

#[derive(Args)]
pub(crate) struct RehearsalArgs {
    /// Show the report of this rehearsal, such as 2 or r2
    #[arg(value_name = "N", value_parser = rehearsal_number)]
    number: Option<u32>,
    #[command(subcommand)]
    verb: Option<RehearsalVerb>,
}

#[derive(Subcommand)]
enum RehearsalVerb {
    /// Accept a held rehearsal, and follow its release as it continues
    Accept {
        /// The rehearsal to accept, such as 2 or r2
        #[arg(value_name = "N", value_parser = rehearsal_number)]
        number: u32,
        /// Return as soon as the request is submitted
        #[arg(long)]
        no_wait: bool,
    },
}

fn rehearsal_number(text: &str) -> Result<u32, &'static str> {
    text.strip_prefix('r').unwrap_or(text).parse().map_err(|_| "expected a rehearsal number, such as 2 or r2")
}

pub(crate) async fn run(cli: &Cli, args: RehearsalArgs) -> Outcome {
    match (args.number, args.verb) {
        (None, None) => list(cli).await,
        (Some(number), None) => show(cli, number).await,
        (None, Some(RehearsalVerb::Accept { number, no_wait })) => {
            let app = &cli.open().await?;
            let write = app.call(ACCEPT_REHEARSAL, &[&number.to_string()]).send();
            let written = format!("Accepted rehearsal r{number}.");
            ChangeArgs::without_note(no_wait).carry_out(cli, app, Box::pin(write), instant(), Some(&written)).await
        }
        (Some(_), Some(_)) => {
            Err(usage("two rehearsal numbers were given").hint("give only the number after `accept`"))
        }
    }
}

async fn list(cli: &Cli) -> Outcome {
    let all = cli.open().await?.call(LIST_REHEARSALS, &[]).send().await?;
    let rows = all.iter().map(|one| {
        let is_accepted = one.status.as_ref().is_some_and(|status| status.accepted.is_some());
        let phase = format!("{:?}{}", one.phase(), if is_accepted { ", accepted" } else { "" });
        let age = age(one.metadata.creation_timestamp.as_ref());
        [format!("r{}", one.spec.number), phase, version(one.spec.release), age, printable::clip(one.message(), 100)]
    });
    let text = table::plain(["REHEARSAL", "PHASE", "RELEASE", "AGE", "RESULT"], rows);
    cli.show(&all.iter().map(rehearsal_json).collect(), &text)
}

async fn show(cli: &Cli, number: u32) -> Outcome {
    let one = cli.open().await?.call(GET_REHEARSAL, &[&number.to_string()]).send().await?;
    let cause = rehearsals::cause(&one).map(|cause| format!("\n\n{}", cause_fields(&cause))).unwrap_or_default();
    cli.show(&rehearsal_json(&one), &format!("{}{cause}", rehearsal_report::text(&one)))
}
