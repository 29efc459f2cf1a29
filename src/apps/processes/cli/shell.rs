//! `app shell` and `app volumes shell`: a shell or a command in a running instance, or in a volume. Shell.

use clap::Args;
use serde_json::json;

use super::{remote, terminal};
use crate::cli::session::Cli;
use crate::ops::Outcome;
use crate::processes::api::sockets::{CommandStart, OPEN_SHELL, OPEN_VOLUME_SHELL};

#[derive(Args)]
pub(crate) struct ShellArgs {
    /// An instance, such as web.2, or a process type [default: an instance of web, or else any]
    #[arg(value_name = "INSTANCE")]
    instance: Option<String>,
    /// A command and its arguments [default: bash, or else sh]
    #[arg(value_name = "COMMAND", last = true)]
    command: Vec<String>,
}

#[derive(Args)]
pub(crate) struct VolumeShellArgs {
    /// The volume's name
    name: String,
    /// A command and its arguments, run in the volume's folder [default: sh]
    #[arg(value_name = "COMMAND", last = true)]
    command: Vec<String>,
}

pub(crate) async fn in_volume(cli: &Cli, VolumeShellArgs { name, command }: VolumeShellArgs) -> Outcome<u8> {
    let app = cli.open().await?;
    let start = CommandStart { command, input: terminal::detect(!cli.json), ..CommandStart::default() };
    let end = remote::run(cli, app.call(OPEN_VOLUME_SHELL, &[&name]), start, None).await?;
    remote::conclude(cli, &end, json!({"app": app.name(), "volume": name}))
}

pub(crate) async fn run(cli: &Cli, ShellArgs { instance, command }: ShellArgs) -> Outcome<u8> {
    let app = cli.open().await?;
    let start = CommandStart { command, input: terminal::detect(!cli.json), instance, ..CommandStart::default() };
    let end = remote::run(cli, app.call(OPEN_SHELL, &[]), start, None).await?;
    remote::conclude(cli, &end, json!({"app": app.name(), "instance": end.instance}))
}
