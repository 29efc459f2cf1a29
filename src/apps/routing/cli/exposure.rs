//! `app exposure`. Shell.

use bko_apps_core::api::{Access, Exposure};
use clap::{Args, ValueEnum};
use serde_json::json;

use crate::api::Wait;
use crate::cli::session::Cli;
use crate::ops::Outcome;
use crate::routing::api::hosts::{ExposureChange, GET_ACCESS, GET_EXPOSURE, SET_EXPOSURE};

#[derive(Clone, Copy, ValueEnum)]
enum Mode {
    Internal,
    External,
}

#[derive(Args)]
pub(crate) struct ExposureArgs {
    /// Whether the app can be reached from outside the cluster [default: show the current setting]
    mode: Option<Mode>,
    /// Do not wait for the controller
    #[arg(long, requires = "mode")]
    no_wait: bool,
}

pub(crate) async fn run(cli: &Cli, args: ExposureArgs) -> Outcome {
    let app = &cli.open().await?;
    let wait = Wait { wait: !args.no_wait };
    let set = |exposure| app.call(SET_EXPOSURE, &[]).query(&wait).json(&ExposureChange { exposure });
    let exposure = match args.mode {
        Some(Mode::Internal) => app.reported(set(Exposure::Internal)).await?.exposure,
        Some(Mode::External) => app.reported(set(Exposure::External)).await?.exposure,
        None => app.call(GET_EXPOSURE, &[]).send().await?.exposure,
    };
    let state = match (exposure, app.call(GET_ACCESS, &[]).send().await?.access) {
        (Exposure::Internal, _) => "internal. The app cannot be reached from outside the cluster.",
        (Exposure::External, Access::Authenticated) => "external. People who sign in and have a role can open it.",
        (Exposure::External, _) => "external. Anybody can open it.",
    };
    cli.show(&json!({"app": app.name(), "exposure": exposure}), &format!("The exposure of {} is {state}", app.name()))
}
