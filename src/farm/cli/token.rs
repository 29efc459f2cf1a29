//! `bko-install token`.

use bko_engine::cli::connect::connect;
use bko_engine::cli::exit::Failure;
use bko_engine::cli::{Global, OutputArgs, block_on};
use clap::{Args, Subcommand};
use serde_json::json;

use super::credentials::Place;
use super::print;
use crate::ops::token::{Rotated, rotate};

/// Replace the token of the routing API.
#[derive(Debug, Subcommand)]
pub enum TokenCommand {
    /// Create a new token; the old one also stays valid
    ///
    /// The old token is valid until the next rotation, or until `token rotate --drop-previous`. The server reads both
    /// without a restart, within a minute or two: after that, distribute the new one with `bko-install credentials`,
    /// then drop the old one.
    Rotate(RotateArgs),
}

/// Which token.
#[derive(Debug, Args)]
pub struct RotateArgs {
    /// Revoke the previous token instead of creating a new one
    #[arg(long)]
    drop_previous: bool,
    #[command(flatten)]
    place: Place,
    /// How to print.
    #[command(flatten)]
    output: OutputArgs,
}

/// Runs the command.
pub fn run(command: TokenCommand, global: &Global) -> Result<(), Failure> {
    let TokenCommand::Rotate(args) = command;
    let (place, drop_previous) = (&args.place, args.drop_previous);
    let Rotated { secret, changed } = block_on(async {
        rotate(&connect(global).await?, &place.operator_namespace, place.token_secret.as_deref(), drop_previous).await
    })?;
    let text = match (changed, drop_previous) {
        (false, _) => &format!("Secret \"{secret}\" has no previous token: nothing to do"),
        (true, true) => DROPPED,
        (true, false) => ROTATED,
    };
    let document = json!({"secret": secret, "changed": changed, "previousIsValid": !drop_previous});
    print::result(args.output, global, &document, text)
}

const DROPPED: &str = "the previous token is no longer valid";
const ROTATED: &str = "created a new token; the previous one also stays valid\ndistribute the new one:   bko-install \
     credentials\nthen revoke the old one:  bko-install token rotate --drop-previous";
