//! `app access`. Shell.

use bko_apps_core::api::Access;
use clap::Args;
use clap::builder::{PossibleValuesParser, TypedValueParser as _};
use serde_json::json;

use super::domains::edge_follows;
use crate::api::Wait;
use crate::cli::session::Cli;
use crate::ops::Outcome;
use crate::routing::api::hosts::{AccessMode, GET_ACCESS, SET_ACCESS};

#[derive(Args)]
pub(crate) struct AccessArgs {
    /// Who can open the app [default: show the current setting]
    #[arg(value_parser = PossibleValuesParser::new(["public", "authenticated", "identified"]).try_map(|name| name.parse::<Access>()))]
    mode: Option<Access>,
    /// Do not wait for the controller
    #[arg(long, requires = "mode")]
    no_wait: bool,
}

pub(crate) async fn run(cli: &Cli, args: AccessArgs) -> Outcome {
    let app = &cli.open().await?;
    let call = match args.mode {
        Some(access) => app.call(SET_ACCESS, &[]).query(&Wait { wait: !args.no_wait }).json(&AccessMode { access }),
        None => app.call(GET_ACCESS, &[]),
    };
    let AccessMode { access } = call.send().await?;
    let effect = match access {
        Access::Public => "Anybody can open the app.",
        Access::Authenticated => "Only people who sign in and have a role in the app can open it.",
        Access::Identified => "Anybody can open the app, and it receives the identity of visitors who are signed in.",
    };
    let mut text = format!("Access to {} is {}. {effect}", app.name(), access.as_str());
    if args.mode.is_some() {
        text = format!("{text} {} Until then, the previous access setting applies.", edge_follows(args.no_wait));
    }
    // Sites are an addition to the answer, so a failure to read them does not fail this verb.
    let sites = app.info().await.map(|info| info.status.sites).unwrap_or_default();
    for (name, site) in sites.iter().filter(|(_, site)| !args.no_wait && site.access != access) {
        text += &format!("\nThe site {name} has its own access, and is {}.", site.access.as_str());
    }
    cli.show(&json!({"app": app.name(), "access": access}), &text)
}
