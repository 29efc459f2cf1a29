//! `app previews`. Shell.

mod data;

use std::path::PathBuf;

use bko_apps_core::api::{Access, PreviewState};
use bko_base::table;
use clap::builder::{NonEmptyStringValueParser, PossibleValuesParser, TypedValueParser as _};
use clap::{Args, Subcommand};

use self::data::DataVerb;
use super::ops::{Preview, PreviewApproval, PreviewSettings, PreviewVars, Previews};
use crate::api::Backend;
use crate::cli::session::{Cli, cell};
use crate::deploy::api::bodies::ConfigChange;
use crate::ops::Outcome;
use crate::previews::api::{APPROVE_PREVIEW, CHANGE_PREVIEW_VARS, LIST_PREVIEW_VARS, LIST_PREVIEWS, SET_PREVIEWS};
use crate::projects::cli::inspect::short;
use crate::settings::cli::{assignments, removals};

#[derive(Args)]
pub(crate) struct PreviewArgs {
    #[command(subcommand)]
    verb: Option<PreviewVerb>,
}

#[derive(Subcommand)]
enum PreviewVerb {
    /// List the open pull requests with their previews
    List,
    /// Create a preview for each open pull request, or change the preview settings
    On {
        /// The maximum number of previews [default: unchanged, initially 5]
        #[arg(long, value_name = "N")]
        max: Option<i32>,
        /// How long a preview is kept after its last new commit [default: unchanged, initially 120h]
        #[arg(long, value_name = "DURATION")]
        ttl: Option<String>,
        /// Who can open the previews; never more people than the parent app [default: unchanged, initially
        /// authenticated]
        #[arg(long, value_parser = PossibleValuesParser::new(["public", "authenticated", "identified"]).try_map(|name| name.parse::<Access>()))]
        access: Option<Access>,
        /// How long a preview can go without requests before it sleeps [default: unchanged, initially 30m]
        #[arg(long, value_name = "DURATION")]
        sleep_after: Option<String>,
        /// The app whose scrubbed data new previews start with, once its admin has allowed that [default: unchanged]
        #[arg(long, value_name = "APP", value_parser = NonEmptyStringValueParser::new())]
        data_from: Option<String>,
        /// Start new previews with empty databases again
        #[arg(long, conflicts_with = "data_from")]
        no_data: bool,
    },
    /// Turn previews off, and remove all of them with their data
    Off,
    /// Allow one commit of a fork's pull request to be built and run, or bring back an expired preview
    Approve {
        /// The pull request's number
        #[arg(value_name = "N")]
        number: u32,
        /// The full hash of the commit that you reviewed
        #[arg(long, value_name = "HASH")]
        commit: String,
    },
    /// List, set and unset the config vars of previews. Previews of forks get no config vars
    Config {
        #[command(subcommand)]
        verb: Option<VarVerb>,
    },
    /// Manage which apps' previews can start with a scrubbed copy of this app's data
    Data {
        #[command(subcommand)]
        verb: Option<DataVerb>,
    },
}

#[derive(Subcommand)]
enum VarVerb {
    /// List the names of the previews' config vars. Values are never shown
    List,
    /// Set config vars for previews, including the running ones
    Set {
        /// The variables to set
        #[arg(value_name = "NAME=VALUE", required_unless_present = "from_file")]
        pairs: Vec<String>,
        /// A .env file, or - for standard input
        #[arg(long, value_name = "FILE")]
        from_file: Option<PathBuf>,
    },
    /// Remove config vars from previews
    Unset {
        /// The names of the variables to remove
        #[arg(value_name = "NAME", required = true)]
        names: Vec<String>,
    },
}

pub(crate) async fn run(cli: &Cli, args: PreviewArgs) -> Outcome {
    let app = &cli.open().await?;
    let set = |settings: PreviewSettings| app.call(SET_PREVIEWS, &[]).json(&settings);
    let (call, done) = match args.verb.unwrap_or(PreviewVerb::List) {
        PreviewVerb::List => (app.call(LIST_PREVIEWS, &[]), None),
        PreviewVerb::On { max, ttl, access, sleep_after, data_from, no_data } => {
            let data_from = data_from.or(no_data.then(String::new));
            (set(PreviewSettings { enabled: Some(true), max, ttl, access, sleep_after, data_from }), None)
        }
        PreviewVerb::Off => {
            let done = format!("Previews of {} are off. Existing previews are removed with their data.", app.name());
            (set(PreviewSettings { enabled: Some(false), ..PreviewSettings::default() }), Some(done))
        }
        PreviewVerb::Approve { number, commit } => {
            let done = format!("Commit {} of pull request {number} is approved.", short(Some(&commit)));
            (app.call(APPROVE_PREVIEW, &[]).json(&PreviewApproval { number, commit }), Some(done))
        }
        PreviewVerb::Config { verb } => return configure(cli, app, verb.unwrap_or(VarVerb::List)).await,
        PreviewVerb::Data { verb } => return data::run(cli, app, verb.unwrap_or(DataVerb::List)).await,
    };
    let all = call.send().await?;
    cli.print(&all, &done.unwrap_or_else(|| text(app.name(), &all)))
}

async fn configure(cli: &Cli, app: &Backend, verb: VarVerb) -> Outcome {
    let changes = match verb {
        VarVerb::List => None,
        VarVerb::Set { pairs, from_file } => Some(assignments(cli, &pairs, from_file)?),
        VarVerb::Unset { names } => Some(removals(names)?),
    };
    let vars: PreviewVars = match changes {
        None => app.call(LIST_PREVIEW_VARS, &[]).send().await?,
        Some(changes) => {
            app.reported(app.call(CHANGE_PREVIEW_VARS, &[]).json(&ConfigChange::new(changes, None))).await?
        }
    };
    if vars.names.is_empty() && !cli.json {
        cli.say("No config vars are set for previews");
        return Ok(());
    }
    cli.print(&vars, &vars.names.join("\n"))
}

fn text(name: &str, all: &Previews) -> String {
    if !all.enabled {
        let verb = if all.connected { "previews on" } else { "connect URL --previews" };
        return format!("App {name} has no previews. Enable them with `bko-install app {verb} -a {name}`.");
    }
    let mut lines = vec![format!(
        "App {name} has up to {} previews, with the access {}. Each sleeps after {}, and is removed {} after \
             its last commit.",
        cell(all.max),
        cell(all.access.map(Access::as_str)),
        cell(all.sleep_after.as_ref()),
        cell(all.ttl.as_ref()),
    )];
    lines.extend(all.data_from.iter().map(|source| match &all.data_problem {
        None => format!("New previews start with the scrubbed data of {source}, except previews of forks."),
        Some(problem) => format!("New previews start with empty databases, because {problem}"),
    }));
    lines.extend(
        all.problem.iter().map(|problem| format!("Previews cannot be created or removed at the moment: {problem}")),
    );
    let row = |one: &Preview| {
        let state = match one.phase.filter(|_| one.state == PreviewState::Active) {
            Some(phase) => format!("{phase:?}"),
            None => format!("{:?}", one.state),
        };
        let (app, url) = (cell(one.app.as_ref()), cell(one.url.as_ref()));
        [one.number.to_string(), state, short(Some(&one.commit)), app, url, one.author.clone(), one.title.clone()]
    };
    lines.push(if all.previews.is_empty() {
        "No open pull requests were found.".into()
    } else {
        table::plain(["NUMBER", "STATE", "COMMIT", "APP", "URL", "AUTHOR", "TITLE"], all.previews.iter().map(row))
    });
    for Preview { number, commit, state, message, not_copied, .. } in &all.previews {
        lines.extend(message.iter().chain(not_copied).map(|text| format!("{number}: {text}")));
        let command = format!("bko-install app previews approve {number} --commit {commit} -a {name}");
        let needs_approval = *state == PreviewState::WaitingForApproval;
        lines.extend(needs_approval.then(|| format!("{number}: review the commit, then run `{command}`")));
    }
    lines.join("\n")
}
