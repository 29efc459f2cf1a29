//! The verbs `backups`, `backup`, `fetch` and `accept-empty`, which the kinds of data share. Shell.

use std::path::PathBuf;
use std::time::Duration;

use bko_apps_core::data_kind::DataKind;
use bko_base::quantity::size;
use clap::{Args, Subcommand};
use serde_json::{Map, Value, json};

use super::addons::{WaitArgs, shown};
use super::download;
use crate::api::Backend;
use crate::cli::session::Cli;
use crate::data::api::backups::{ACCEPT_EMPTY, FETCH_FILE};
use crate::data::ops::backups::BackupSettings;
use crate::data::ops::backups::fetch::Fetch;
use crate::deploy::cli::wait::requested;
use crate::deploy::ops::follow::awaited::Awaited;
use crate::ops::{Outcome, failed, refused};
use crate::processes::cli::terminal;

#[derive(Subcommand)]
pub(crate) enum BackupVerb {
    /// List the backups
    Backups {
        /// The name of the volume or add-on. It may have been deleted since
        name: String,
    },
    /// Take a backup now, and wait until it is verified
    Backup {
        /// The name of the volume or add-on
        name: String,
        #[command(flatten)]
        wait: WaitArgs,
    },
}

#[derive(Args)]
pub(crate) struct FetchArgs {
    /// The name of the volume or add-on
    name: String,
    /// A path relative to the root of the volume, or the key of an object. A folder is downloaded as a tar file
    path: String,
    /// The file to write, or - for standard output. An existing file is replaced only when the download is complete
    file: PathBuf,
    /// The backup to download from [default: the newest verified backup]
    #[arg(long, value_name = "NAME")]
    backup: Option<String>,
}

#[derive(Args)]
pub(crate) struct AcceptArgs {
    /// The name of the volume or add-on
    name: String,
    /// Confirm by repeating the name, instead of at a prompt
    #[arg(long, value_name = "NAME")]
    confirm: Option<String>,
}

#[derive(Args)]
pub(crate) struct BackupFlags {
    /// Turn off scheduled backups, and back up only on request
    #[arg(long)]
    no_backups: bool,
    /// Turn scheduled backups back on
    #[arg(long, conflicts_with = "no_backups")]
    backups: bool,
    /// The backup schedule, as a cron expression in UTC [default: "0 2 * * *"]
    #[arg(long, value_name = "CRON")]
    schedule: Option<String>,
    /// How long backups are kept, in h, d or w [default: 14d]
    #[arg(long, value_name = "AGE")]
    retention: Option<String>,
}

impl BackupFlags {
    /// The backup settings that the flags specify, or `None` if no flag is given.
    pub(crate) fn settings(&self) -> Option<BackupSettings> {
        let enabled = (self.backups || self.no_backups).then_some(self.backups);
        let settings = BackupSettings { enabled, schedule: self.schedule.clone(), retention: self.retention.clone() };
        (settings != BackupSettings::default()).then_some(settings)
    }

    /// Adds these flags to the fields of an add-on's spec.
    pub(crate) fn add_to(&self, mut spec: Map<String, Value>) -> Map<String, Value> {
        spec.extend(self.settings().map(|settings| ("backups".to_owned(), settings.patch())));
        spec
    }
}

impl BackupVerb {
    pub(crate) async fn run(self, cli: &Cli, kind: DataKind) -> Outcome {
        match self {
            Self::Backups { name } => list(cli, kind, &name).await,
            Self::Backup { name, wait } => back_up(cli, kind, &name, &wait).await,
        }
    }
}

pub(super) async fn list(cli: &Cli, kind: DataKind, name: &str) -> Outcome {
    let app = cli.open().await?;
    let all = app.backups(kind, name).await?;
    // Deleted data has backups and no status.
    if let Ok(state) = app.backup_state(kind, name).await {
        state.note.iter().for_each(|note| cli.say(&format!("Note: {note}")));
        state.warning.iter().for_each(|warning| cli.say(&format!("Warning: {warning}")));
    }
    cli.print(&all, &shown::backups(&all))
}

pub(super) async fn back_up(cli: &Cli, kind: DataKind, name: &str, wait: &WaitArgs) -> Outcome {
    let app = cli.open().await?;
    let request = app.request_backup(kind, name).await?.request;
    if wait.no_wait {
        let json = json!({"request": request});
        return requested(cli, &app, &Awaited::Backup { kind, name: name.into(), request }, json);
    }
    follow(cli, &app, (kind, name), &request, wait.timeout).await
}

/// Waits for the backup of a request, and shows it. Fails unless it is verified.
pub(crate) async fn follow(
    cli: &Cli,
    app: &Backend,
    (kind, name): (DataKind, &str),
    request: &str,
    limit: Duration,
) -> Outcome {
    let backup = app.until_backed_up(kind, name, request, limit).await?;
    if backup.phase != "Proved" {
        let how = if backup.phase == "Unproved" { "could not be verified" } else { "has failed" };
        return Err(failed(format!("the backup of {name} {how}: {}", backup.message.unwrap_or_default())));
    }
    cli.print(&backup, &shown::backups(std::slice::from_ref(&backup)))
}

impl FetchArgs {
    pub(crate) async fn run(self, cli: &Cli, kind: DataKind) -> Outcome {
        let Self { name, path, file, backup } = self;
        download::refuse_terminal(cli, &file, "a file", "copy")?;
        let call = cli.open().await?.call(FETCH_FILE, &[kind.name(), &name]);
        let fetch = Fetch { path, backup };
        let Some(bytes) = download::save(cli, call, &fetch, &file).await? else { return Ok(()) };
        let text = format!("Fetched {} of {name} to {}, {}.", fetch.path, file.display(), size(bytes));
        cli.show(&json!({"name": name, "path": fetch.path, "file": file.to_string_lossy(), "bytes": bytes}), &text)
    }
}

impl AcceptArgs {
    pub(crate) async fn run(self, cli: &Cli, kind: DataKind) -> Outcome {
        let (Self { name, confirm }, app) = (self, cli.open().await?);
        let question = format!(
            "The app will start without the data of {kind} {name}. After a failed restore, a volume or a bucket \
                 loses everything that was written to it since that began. Continue?"
        );
        let is_confirmed = match confirm {
            Some(confirm) => confirm == name,
            None => terminal::can_ask() && terminal::agrees(&question)?,
        };
        if !is_confirmed {
            return Err(
                refused("starting with empty storage needs a confirmation").hint(format!("pass --confirm {name}"))
            );
        }
        app.call(ACCEPT_EMPTY, &[kind.name(), &name]).send().await?;
        let text = format!("The app starts without the data of {kind} {name}.");
        cli.show(&json!({"kind": kind.name(), "name": name}), &text)
    }
}
