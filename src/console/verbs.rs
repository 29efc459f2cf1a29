//! The console's verbs below `cluster`, with `cluster database`. IO: a file, and that database.

use std::path::{Path, PathBuf};
use std::process::ExitCode;

use anyhow::{Context as _, anyhow};
use bko_api::Problem;
use bko_api_store::{Database, Loaded, Rehearsed, Summary};
use bko_engine::cli::exit::{self, Code, Failure};
use bko_engine::cli::platform::Run;
use bko_engine::cli::{Global, Output, OutputArgs, block_on, connect, report};
use clap::{Args, Subcommand};
use tokio::fs::File;

use super::tunnel;

#[derive(Subcommand)]
pub(super) enum Verb {
    #[command(flatten)]
    Client(bko_api_client::ClusterVerb),
    /// Dump or load the console's database, or rehearse or revert its migrations
    Database(DatabaseArgs),
}

#[derive(Args)]
#[command(mut_args = OutputArgs::inherited)]
pub(super) struct DatabaseArgs {
    #[command(subcommand)]
    action: Action,
    #[command(flatten)]
    output: OutputArgs,
}

#[derive(Subcommand)]
enum Action {
    /// Write people, roles and the audit trail to a new file, which is not encrypted
    Dump {
        /// The file
        file: PathBuf,
    },
    /// Replace the database's contents with a dump
    Load {
        /// The file
        file: PathBuf,
        /// Load the dump even if the database already has people
        #[arg(long)]
        replace: bool,
    },
    /// Try this executable's pending migrations on a copy of the database, and change nothing
    Rehearse,
    /// Restore the dump that a later release saved before its migration, and lose all changes since
    Revert,
}

impl Run for Verb {
    fn run(self, global: &Global) -> ExitCode {
        let DatabaseArgs { action, output: OutputArgs { output } } = match self {
            Self::Client(verb) => return verb.run(global),
            Self::Database(args) => args,
        };
        exit::finish(block_on(run(&action, output, global)))
    }
}

async fn run(action: &Action, output: Output, global: &Global) -> Result<(), Failure> {
    let client = connect::connect(global).await?;
    let secret = tunnel::mounted(&client).await?;
    if secret.is_none() && matches!(action, Action::Rehearse) {
        return print_rehearsal(&Rehearsed { version: 0, migrations: Vec::new() }, output);
    }
    let reached = tunnel::reach(&client, &secret.context("this cluster has no console with a database")?).await?;
    let database = &reached.database;
    let (done, summary) = match action {
        Action::Dump { file } => ("Dumped", dump(database, file).await?),
        Action::Load { file, replace } => {
            let dump = File::open(file).await.with_context(|| format!("cannot read {}", file.display()))?;
            ("Loaded", replaced(database.load(dump, *replace).await)?)
        }
        Action::Rehearse => return print_rehearsal(&database.rehearse().await?, output),
        Action::Revert => ("Returned to", replaced(database.revert().await)?),
    };
    if output == Output::Json {
        return report::print_json(&summary);
    }
    let Summary { version, taken_at, people, audit_entries, .. } = summary;
    report::print(&format!(
        "{done} the database of {taken_at:.0}: version {version}, people: {people}, audit entries: {audit_entries}."
    ))
}

fn print_rehearsal(rehearsed: &Rehearsed, output: Output) -> Result<(), Failure> {
    match (output, rehearsed.migrations.as_slice()) {
        (Output::Json, _) => report::print_json(rehearsed),
        (Output::Text, []) => report::print("No migration is pending."),
        (Output::Text, passed) => {
            report::print(&format!("These migrations succeed on a copy of the database: {}.", passed.join(", ")))
        }
    }
}

/// The file gets its name when it is whole, and only its owner may read it.
async fn dump(database: &Database, path: &Path) -> Result<Summary, Failure> {
    let unwritten = || format!("cannot write {}", path.display());
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let (file, temporary) = tempfile::NamedTempFile::new_in(folder).with_context(unwritten)?.into_parts();
    let mut file = File::from_std(file);
    let summary = database.dump(&mut file).await?;
    file.sync_all().await.with_context(unwritten)?;
    temporary.persist_noclobber(path).map_err(|error| error.error).with_context(unwritten)?;
    Ok(summary)
}

fn replaced(loaded: Result<Loaded, Problem>) -> Result<Summary, Failure> {
    match loaded? {
        Loaded::Replaced { summary, foreign } => {
            warn_of(&foreign);
            report::complain(&format!(
                "warning: everybody is signed out, and people and roles are back in their state of {:.0}; repeat each \
                 later `bko-install people remove`, `people password`, `people reset-two-factor`, `members remove` and \
                 `teams remove`, and if this is another database than the dumped one, `tokens revoke` and `people disable`",
                summary.taken_at
            ));
            Ok(summary)
        }
        Loaded::Kept { people, .. } => {
            let error = anyhow!("the console's database has people ({people}), and was not changed");
            Err(Failure::new(Code::Refused, error).hint("dump it, and then load with --replace"))
        }
    }
}

/// Names the tables that a load has left out.
pub(super) fn warn_of(foreign: &[String]) {
    for table in foreign {
        report::complain(&format!(
            "warning: the dump's table {table:?} does not belong to the console, and was not loaded"
        ));
    }
}
