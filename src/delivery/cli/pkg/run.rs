//! `bko-install pkg run`.

use std::time::Duration;

use bko_base::printable::printable;
use bko_delivery_core::api::{Run, RunStatus};
use bko_delivery_core::reconcile::history;
use bko_engine::cli::connect::connect;
use bko_engine::cli::{Global, OutputArgs};
use clap::Args;
use serde::Serialize;

use super::deployed::Deployed;
use crate::cli::{block_on, notifier, print};
use crate::ops::{Code, Failure, cells, runs};

/// Options of `pkg run`.
#[derive(Debug, Args)]
pub struct RunArgs {
    #[command(flatten)]
    deployed: Deployed,
    /// Wait until the run has finished, and fail if the run fails
    #[arg(long)]
    wait: bool,
    /// How long to wait; the run continues after a timeout
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = humantime::parse_duration, requires = "wait")]
    timeout: Duration,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Serialize)]
struct Requested<'a> {
    name: &'a str,
    namespace: &'a str,
    request: &'a str,
    run: Option<&'a Run>,
}

pub(super) fn run(args: RunArgs, global: &Global) -> Result<(), Failure> {
    block_on(async {
        let client = connect(global).await?;
        let Deployed { name, namespace, cell } = &args.deployed;
        let namespace = &cells::locate(&client, cell.as_deref(), namespace.as_deref()).await?;
        let request = &runs::start(&client, namespace, name).await?;
        let (mut run, mut text) = (None, format!("requested a run of {namespace}/{name}"));
        if args.wait {
            let ended = runs::wait(&client, namespace, name, request, args.timeout, &notifier(global)).await?;
            text = printable(&history::tell(run.insert(ended)).1);
        }
        print(args.output, &Requested { name, namespace, request, run: run.as_ref() }, &text)?;
        match run.filter(|run| run.status != RunStatus::Succeeded) {
            Some(Run { id, .. }) => Err(Failure::silent(Code::Failed)
                .hint(format!("see `bko-install pkg logs {name} -n {namespace} --run {id}`"))),
            None => Ok(()),
        }
    })
}
