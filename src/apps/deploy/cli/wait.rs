//! `app wait`, and the answer of `--no-wait` that names it. Shell.

use std::time::Duration;

use bko_base::error::not_ready;
use bko_runtime::duration::at_most_an_hour;
use clap::Args;
use serde_json::Value;

use super::follow;
use crate::api::Backend;
use crate::cli::session::Cli;
use crate::data::cli::{addons, backups};
use crate::deploy::ops::follow::awaited::Awaited;
use crate::ops::{Outcome, instant};
use crate::rehearsals::cli::rehearse;

/// How long a backup or an upgrade may make no progress, as by default in their own verbs.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);

#[derive(Args)]
pub(crate) struct WaitArgs {
    /// The handle that --no-wait has printed, or the request's id [default: the app's newest change or rehearsal]
    request: Option<String>,
    /// Stop waiting after this time, at most 1h, and exit with 4. The request continues [default: no limit]
    #[arg(long, value_name = "DURATION", value_parser = at_most_an_hour)]
    timeout: Option<Duration>,
}

pub(crate) async fn run(cli: &Cli, WaitArgs { request, timeout }: WaitArgs) -> Outcome {
    let (start, app) = (instant(), &cli.open().await?);
    let awaited = Awaited::find(request.as_deref(), &app.info().await?)?;
    let idle = timeout.unwrap_or(IDLE_TIMEOUT);
    let following = Box::pin(async {
        match &awaited {
            Awaited::Change(submitted) => follow::resume(cli, app, submitted, start).await,
            Awaited::Rehearsal(request) => rehearse::follow(cli, app, request).await,
            Awaited::Backup { kind, name, request } => {
                backups::follow(cli, app, (*kind, name.as_str()), request, idle).await
            }
            Awaited::Upgrade { name, request } => addons::upgrade::follow(cli, app, name, request, idle).await,
        }
    });
    let Some(timeout) = timeout else { return following.await };
    tokio::time::timeout(timeout, following).await.unwrap_or_else(|_| {
        let failure = not_ready(format!("the request has not ended after {timeout:?}, and continues in the cluster"));
        Err(failure.hint(format!("keep waiting with {}", command(app, &awaited))))
    })
}

/// Prints the answer of `--no-wait`: the object `json` with the request's handle, or the command that follows it.
pub(crate) fn requested(cli: &Cli, app: &Backend, awaited: &Awaited, mut json: Value) -> Outcome {
    let text = format!("Requested. Follow it with {}.", command(app, awaited));
    json["handle"] = awaited.handle().into();
    cli.show(&json, &text)
}

fn command(app: &Backend, awaited: &Awaited) -> String {
    format!("`bko-install app wait -a {} {}`", app.name(), awaited.handle())
}
