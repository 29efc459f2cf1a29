//! The verbs and roles of apps.

pub(crate) mod agent;
pub(crate) mod cluster;
pub(crate) mod session;
pub(crate) mod topics;
pub(crate) mod verb;

use std::process::ExitCode;

use bko_apps_install as install;
use bko_engine::cli::exit;
use bko_engine::cli::platform::{Extension, Roles, Run, Verbs};
use bko_engine::cli::screen::TerminalArgs;
use bko_engine::cli::{Global, Output, OutputArgs, block_on};
use clap::{Args, Subcommand};

use self::agent::Agent;
use self::session::Cli;
use self::topics::GroupVerbs as _;
use self::verb::Verb;

/// Apps, as a part of an executable.
pub const APPS: Extension = Extension {
    verbs: Some(Verbs::of::<Command>()),
    cluster_verbs: Some(Verbs::of::<cluster::Verb>()),
    roles: Some(Roles::of::<bko_apps_controller::ServerArgs>(&[bko_apps_controller::ROLE])),
    health: |cluster, rendered| {
        Box::pin(async {
            let (parts, data) =
                (install::health(cluster, rendered).await?, crate::data::cli::safety::health(cluster, rendered).await);
            Ok([parts, data, cluster::notifications(cluster).await?].concat())
        })
    },
    next_steps: |cluster, rendered, _| Box::pin(install::checked_next_steps(cluster, rendered)),
    ..Extension::new(install::FAMILY)
};

#[derive(Subcommand)]
#[command(defer = true)]
enum Command {
    #[command(about = ABOUT)]
    App(Box<AppArgs>),
    /// Serve tools for coding agents over the Model Context Protocol, on standard input and output
    ///
    /// The tools use SHPYRD_URL and SHPYRD_TOKEN or the saved sign-in, and never a kubeconfig. They deploy only the
    /// current folder and folders below it.
    Mcp,
    /// Internal commands that run in the pods of apps
    #[command(subcommand, hide = true)]
    AppAgent(Box<Agent>),
}

const ABOUT: &str = "Build, release and run apps";

// These arguments are added after the verb has its description, which a flattened struct's comment would replace.
#[derive(Args)]
#[command(about = ABOUT)]
#[command(mut_args = OutputArgs::inherited, mut_subcommands = hide_console_verb, after_long_help = CONSOLE_VERBS)]
#[command(group_verbs())]
struct AppArgs {
    /// The app [default: `name` of shpyrd.yaml or app.yaml in the current folder]
    #[arg(long, short, global = true, value_name = "NAME")]
    app: Option<String>,
    #[command(flatten)]
    output: OutputArgs,
    #[command(flatten)]
    terminal: TerminalArgs,
    #[command(subcommand)]
    verb: Verb,
}

/// The footnote of `app --help`. By it, tests/released finds the hidden verbs, and checks their defaults.
const CONSOLE_VERBS: &str = "Also accepted here, although they are top-level commands:
  login
  logout
  whoami
  tokens
  members
  teams
  people
  audit";

fn hide_console_verb(verb: clap::Command) -> clap::Command {
    if bko_api_client::Verb::has_subcommand(verb.get_name()) { verb.hide(true) } else { verb }
}

impl Run for Command {
    fn run(self, global: &Global) -> ExitCode {
        match self {
            Self::App(args) => args.run(global),
            Self::Mcp => exit::finish(crate::mcp::serve(global)),
            Self::AppAgent(agent) => agent.run(global),
        }
    }
}

impl Run for AppArgs {
    fn run(self, global: &Global) -> ExitCode {
        let json = self.output.output == Output::Json;
        let cli = Cli { global: global.clone(), app: self.app, json, terminal: self.terminal, tool: None };
        let result = block_on(Box::pin(self.verb.run(&cli)));
        result.map_or_else(|failure| exit::finish(Err(failure)), ExitCode::from)
    }
}
