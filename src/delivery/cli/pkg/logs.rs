//! `bko-install pkg logs`.

use bko_base::names::object_name;
use bko_base::printable::{self, printable};
use bko_engine::cli::connect::connect;
use bko_engine::cli::{Global, Output, OutputArgs, report};
use clap::Args;
use futures::TryStreamExt as _;
use serde_json::json;

use super::deployed::Deployed;
use crate::cli::block_on;
use crate::ops::logs::{self, Event, Request};
use crate::ops::{Failure, cells};

/// Options of `pkg logs`.
#[derive(Debug, Args)]
pub struct LogsArgs {
    #[command(flatten)]
    deployed: Deployed,
    /// The run, by the name of its Job [default: the newest]
    #[arg(long, value_name = "JOB", value_parser = object_name)]
    run: Option<String>,
    /// Follow new lines and new pods until the run has finished
    #[arg(long, short)]
    follow: bool,
    /// Show only this many of the latest lines of each pod
    #[arg(long, value_name = "LINES")]
    tail: Option<u32>,
    #[command(flatten)]
    output: OutputArgs,
}

pub(super) fn run(args: LogsArgs, global: &Global) -> Result<(), Failure> {
    let LogsArgs { deployed: Deployed { name, namespace, cell }, run, follow, tail, output } = args;
    block_on(async {
        let client = connect(global).await?;
        let namespace = cells::locate(&client, cell.as_deref(), namespace.as_deref()).await?;
        let mut events = logs::read(&client, Request { namespace, name, run, follow, tail }).await?;
        while let Some(event) = events.try_next().await? {
            match event {
                Event::Remark(text) => report::message(global, &text),
                Event::Skipped(why) => report::complain(&format!("warning: {why}")),
                Event::Line { pod, line, is_mixed } => report::print(&match output.output {
                    Output::Json => printable::json(&json!({"pod": pod, "line": line}).to_string()),
                    Output::Text if is_mixed => format!("[{pod}] {}", printable(&line)),
                    Output::Text => printable(&line),
                })?,
            }
        }
        Ok(())
    })
}
