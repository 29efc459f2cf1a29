//! The verbs about people. They stand at the top level, and a family may offer them below its own. Shell.

mod account;
mod admin_token;
mod audit;
mod cluster;
mod dashboard;
mod forward;
mod login;
mod members;
mod owner_link;
mod people;
mod prompt;
mod session;
mod teams;
mod tokens;
mod two_factor;

use std::process::ExitCode;

use bko_engine::cli::platform::{Run, Verbs};
use bko_engine::cli::{Examples as _, Global, Output, OutputArgs, block_on, exit};
use clap::{Arg, ArgMatches, Args as _, Command, FromArgMatches, Subcommand};

pub use cluster::Verb as ClusterVerb;
pub use forward::Forward;
pub use login::browse;
pub use owner_link::{has_owner, owner_link};
pub use prompt::secret as read_secret;
pub use session::Invocation;

use crate::Outcome;

/// The verbs of the top level.
pub const VERBS: Verbs = Verbs::of::<Top>();

#[expect(missing_docs, reason = "clap would make it the description of the command above")]
#[derive(Subcommand)]
pub enum Verb {
    /// Sign in to a console, so that no kubeconfig is needed
    #[command(examples = [
        "login https://console.example.org  # Sign in with a browser",
        "login https://console.example.org --token-stdin  # Sign in with the token on standard input",
    ])]
    Login(login::LoginArgs),
    /// Sign out, and delete the saved sign-in
    Logout,
    /// Show who you are signed in as, and your roles
    Whoami,
    /// Create, list and revoke your tokens
    #[command(subcommand)]
    Tokens(tokens::TokenVerb),
    /// List, grant and revoke roles
    Members(members::MembersArgs),
    /// List, create, change and delete teams
    #[command(subcommand)]
    Teams(teams::TeamVerb),
    /// List, add, disable and remove people, and set their passwords
    #[command(subcommand)]
    People(people::PersonVerb),
    /// List the audit trail, or verify that it has not been altered
    Audit(audit::AuditArgs),
}

impl Verb {
    /// Carries it out.
    ///
    /// # Errors
    /// The verb's own.
    pub async fn run(self, cli: &Invocation<'_>) -> Outcome {
        cli.names_no_cluster()?;
        match self {
            Self::Login(args) => login::login(cli, args).await,
            Self::Logout => login::logout(cli).await,
            Self::Whoami => login::whoami(cli).await,
            Self::Tokens(verb) => tokens::run(cli, verb).await,
            Self::Members(args) => members::run(cli, args).await,
            Self::Teams(verb) => teams::run(cli, verb).await,
            Self::People(verb) => people::run(cli, verb).await,
            Self::Audit(args) => audit::run(cli, args).await,
        }
    }
}

/// A verb with the flags that, below a family's verb, it has from there.
struct Top {
    verb: Verb,
    project: Option<String>,
    output: Output,
}

fn with_flags(verb: Command) -> Command {
    if !Verb::has_subcommand(verb.get_name()) {
        return verb;
    }
    let verb = OutputArgs::augment_args(verb).mut_args(OutputArgs::inherited);
    let project = Arg::new("app").long("app").short('a').value_name("NAME").help("The project");
    match verb.get_name() {
        "tokens" | "members" | "audit" => verb.arg(project.global(true)),
        _ => verb,
    }
}

impl Subcommand for Top {
    fn augment_subcommands(root: Command) -> Command {
        Verb::augment_subcommands(root).mut_subcommands(with_flags)
    }

    fn augment_subcommands_for_update(root: Command) -> Command {
        Self::augment_subcommands(root)
    }

    fn has_subcommand(name: &str) -> bool {
        Verb::has_subcommand(name)
    }
}

impl FromArgMatches for Top {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let flags = matches.subcommand().map(|(_, flags)| flags);
        Ok(Self {
            verb: Verb::from_arg_matches(matches)?,
            project: flags.and_then(|flags| flags.try_get_one::<String>("app").ok()?.cloned()),
            output: flags.map(OutputArgs::from_arg_matches).transpose()?.map_or(Output::Text, |it| it.output),
        })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        Self::from_arg_matches(matches).map(|read| *self = read)
    }
}

impl Run for Top {
    fn run(self, global: &Global) -> ExitCode {
        let cli =
            Invocation { global, json: self.output == Output::Json, project: self.project, of_folder: || Ok(None) };
        exit::finish(block_on(self.verb.run(&cli)))
    }
}
