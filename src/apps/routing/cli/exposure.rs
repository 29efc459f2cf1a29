//! `app exposure`. Shell.

use bko_apps_core::api::{Access, Exposure};
use clap::{Args, ValueEnum};
use serde_json::json;

use crate::cli::session::Cli;
use crate::ops::Outcome;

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
    let exposure = match args.mode {
        Some(Mode::Internal) => app.set_exposure(Exposure::Internal, !args.no_wait).await?.exposure,
        Some(Mode::External) => app.set_exposure(Exposure::External, !args.no_wait).await?.exposure,
        None => app.exposure().await?,
    };
    let state = match (exposure, app.access().await?) {
        (Exposure::Internal, _) => "internal. The app cannot be reached from outside the cluster.",
        (Exposure::External, Access::Authenticated) => "external. People who sign in and have a role can open it.",
        (Exposure::External, _) => "external. Anybody can open it.",
    };
    cli.show(&json!({"app": app.name(), "exposure": exposure}), &format!("The exposure of {} is {state}", app.name()))
}
