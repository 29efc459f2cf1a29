//! The verbs for the backups of volumes, buckets and key-value stores, and `accept-empty`. Shell.

use std::path::PathBuf;

use bko_apps_core::api::DatabaseBackup;
use bko_apps_core::data_kind::DataKind;
use bko_base::quantity::size;
use clap::{Args, Subcommand};
use serde::Serialize;
use serde_json::json;

use super::addons::{WaitArgs, shown};
use super::download;
use crate::cli::session::Cli;
use crate::data::api::addons::BackupRequest;
use crate::data::api::backups::{ACCEPT_EMPTY, BACK_UP_DATA, FETCH_FILE, GET_DATA, LIST_DATA_BACKUPS, RESTORE_DATA};
use crate::data::ops::addons::spec::Wanted;
use crate::data::ops::backups::fetch::Fetch;
use crate::data::ops::backups::restore::Restore;
use crate::data::ops::backups::{BackupSettings, Data};
use crate::ops::{Outcome, failed, refused};
use crate::processes::cli::terminal;

#[derive(Subcommand)]
pub(crate) enum DataVerb {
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
pub(crate) struct RestoreArgs {
    /// The volume or add-on that was backed up. It may have been deleted since
    name: String,
    /// The name of the new volume or add-on, or the same name if its disk was wiped or replaced
    #[arg(long = "as", value_name = "NEW")]
    new: String,
    /// Restore the newest verified backup up to this time, such as 2026-03-01T14:30:00Z or "2 days ago"
    #[arg(long, value_name = "TIME", conflicts_with = "backup")]
    to: Option<String>,
    /// The backup to restore [default: the newest verified backup]
    #[arg(long, value_name = "NAME")]
    backup: Option<String>,
    /// The size of the new disk; not for buckets [default: same as the original]
    #[arg(long, value_name = "SIZE")]
    storage: Option<String>,
    #[command(flatten)]
    wait: WaitArgs,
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
    /// `None` without any of them.
    pub(crate) fn settings(&self) -> Option<BackupSettings> {
        let enabled = (self.backups || self.no_backups).then_some(self.backups);
        let settings = BackupSettings { enabled, schedule: self.schedule.clone(), retention: self.retention.clone() };
        (settings != BackupSettings::default()).then_some(settings)
    }

    /// The settings of an add-on: the fields of `spec` that are set, and these flags as its `backups`.
    pub(crate) fn with_spec(&self, spec: &impl Serialize) -> Wanted {
        let mut wanted = Wanted::from_spec(spec);
        wanted.spec.extend(self.settings().map(|settings| ("backups".to_owned(), settings.patch())));
        wanted
    }
}

impl DataVerb {
    pub(crate) async fn run(self, cli: &Cli, kind: DataKind) -> Outcome {
        match self {
            Self::Backups { name } => backups(cli, kind, &name).await,
            Self::Backup { name, wait } => back_up(cli, kind, &name, &wait).await,
        }
    }
}

async fn backups(cli: &Cli, kind: DataKind, name: &str) -> Outcome {
    let app = cli.open().await?;
    let all = app.call(LIST_DATA_BACKUPS, &[kind.name(), name]).send().await?;
    // One that was deleted has backups and no status.
    if let Ok(Data { piece, schedule, warning, .. }) = app.call(GET_DATA, &[kind.name(), name]).send().await {
        let note = Some(piece.detail).filter(|detail| !detail.is_empty()).or(schedule);
        note.iter().for_each(|note| cli.say(&format!("Note: {note}")));
        warning.iter().for_each(|warning| cli.say(&format!("Warning: {warning}")));
    }
    cli.print(&all, &shown::backups(&all))
}

async fn back_up(cli: &Cli, kind: DataKind, name: &str, wait: &WaitArgs) -> Outcome {
    let app = cli.open().await?;
    let BackupRequest { request } = app.call(BACK_UP_DATA, &[kind.name(), name]).send().await?;
    if wait.no_wait {
        let text = format!("Requested. See `bko-install app {} backups {name}`.", kind.verb());
        return cli.print(&BackupRequest { request }, &text);
    }
    let backup = app.until_data_is_backed_up((kind, name), &request, wait.timeout).await?;
    show_finished(cli, name, backup)
}

/// Prints a finished backup of `name`, or fails if it was not verified.
pub(crate) fn show_finished(cli: &Cli, name: &str, backup: DatabaseBackup) -> Outcome {
    if backup.phase != "Proved" {
        let how = if backup.phase == "Unproved" { "could not be verified" } else { "has failed" };
        return Err(failed(format!("the backup of {name} {how}: {}", backup.message.unwrap_or_default())));
    }
    cli.print(&backup, &shown::backups(std::slice::from_ref(&backup)))
}

impl RestoreArgs {
    pub(crate) async fn run(self, cli: &Cli, kind: DataKind) -> Outcome {
        self.run_on(cli, kind, None, None).await
    }

    /// The same on another server of a key-value store.
    pub(crate) async fn run_on(
        self,
        cli: &Cli,
        kind: DataKind,
        engine: Option<String>,
        version: Option<String>,
    ) -> Outcome {
        let (Self { name, new, to, backup, storage, wait }, app) = (self, cli.open().await?);
        let restore = Restore { name: new.clone(), to, backup, storage, engine, version };
        let made = app.call(RESTORE_DATA, &[kind.name(), &name]).json(&restore).send().await?;
        if wait.no_wait {
            return cli.print(&made, "Requested. `bko-install app backups` shows when it is restored.");
        }
        let data = app.until_restored(kind, &new, wait.timeout).await?;
        let switch = match kind {
            DataKind::Volume => format!("mount {new} in place of {name} in shpyrd.yaml, and deploy"),
            DataKind::Postgres | DataKind::MariaDb | DataKind::Redis | DataKind::ObjectBucket => {
                format!("run `bko-install app attach {new} --replace {name}`")
            }
        };
        let origin = data.restored.as_deref().unwrap_or_default();
        if new == name {
            return cli.print(&data, &format!("{kind} {name} has its data again: {origin}."));
        }
        cli.print(&data, &format!("Created {kind} {new}: {origin}.\nTo switch the app to it, {switch}."))
    }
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
