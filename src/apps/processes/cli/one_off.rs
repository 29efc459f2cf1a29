//! `app run`: one command in a pod of the live release. Shell.

use std::io::IsTerminal as _;

use bko_engine::cli::screen::TerminalArgs;
use clap::Args;
use serde_json::json;

use super::{remote, terminal};
use crate::cli::session::Cli;
use crate::logs::colour;
use crate::ops::Outcome;
use crate::processes::api::sockets::{CommandStart, RUN_COMMAND};
use crate::processes::ops::one_off::Input;

#[derive(Args)]
pub(crate) struct RunArgs {
    /// Run the command without standard input or a terminal
    #[arg(long)]
    no_input: bool,
    /// Run the command with standard input, but without a terminal
    #[arg(long)]
    no_tty: bool,
    /// Use the image, variables, user and files of this process type [default: the app's image and variables; web, if
    /// every process has its own image]
    #[arg(long, value_name = "TYPE")]
    process: Option<String>,
    #[command(flatten)]
    terminal: TerminalArgs,
    /// The command and its arguments
    #[arg(value_name = "COMMAND", required = true, trailing_var_arg = true)]
    command: Vec<String>,
}

pub(crate) async fn run(cli: &Cli, args: RunArgs) -> Outcome<u8> {
    let app = cli.open().await?;
    let input = if args.no_input { Input::None } else { terminal::detect(!cli.json && !args.no_tty) };
    let has_colour = !cli.json && std::io::stdout().is_terminal() && args.terminal.colour(&cli.global);
    let lines = if has_colour { colour::coloured } else { colour::plain };
    let start = CommandStart { command: args.command, input, process: args.process, ..CommandStart::default() };
    let end = remote::run(cli, app.call(RUN_COMMAND, &[]), start, Some(lines)).await?;
    remote::conclude(cli, &end, json!({"app": app.name(), "release": end.release}))
}
