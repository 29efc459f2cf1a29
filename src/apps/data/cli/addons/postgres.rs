//! `app pg`. Shell.

use std::path::PathBuf;

use bko_apps_core::api::{Backups, PostgresSpec, PostgresStatus};
use bko_apps_core::bindings::AddonKind::{self, Postgres};
use clap::{Args, Subcommand};
use serde_json::Value;

use super::export::{self, ExportArgs};
use super::import::{self, ImportArgs};
use super::switch::{self, SwitchArgs};
use super::upgrade::{self, UpgradeArgs};
use super::{ClientArgs, ServerArgs, SharedVerb, WaitArgs, shown};
use crate::cli::session::Cli;
use crate::data::api::addons::{BackupRequest, LIST_DATABASE_BACKUPS};
use crate::data::cli::backups::show_finished;
use crate::data::ops::addons::backups::{Restore, with_extensions};
use crate::data::ops::addons::spec::Wanted;
use crate::deploy::cli::file;
use crate::ops::{Outcome, usage};

#[derive(Subcommand)]
pub(crate) enum PostgresVerb {
    /// Create a database, and wait until it is ready
    #[command(disable_version_flag = true, arg = super::short_version_flag())]
    Create {
        #[command(flatten)]
        settings: Settings,
        /// The major version of PostgreSQL [default: 17]
        #[arg(long, value_name = "N")]
        version: Option<String>,
        /// What runs the database [default: auto, which is builtin for one instance and cnpg for more]
        #[arg(long, value_parser = ["auto", "builtin", "cnpg"], conflicts_with = "url_stdin")]
        provider: Option<String>,
    },
    /// Change a database's size, extensions or backups, or enlarge its disk
    Update {
        #[command(flatten)]
        settings: Settings,
        /// Remove this extension from the settings, without dropping it from the database
        #[arg(long, value_name = "NAME")]
        remove_extension: Vec<String>,
        /// For an external database: a file with a URL that only backups use, such as one that bypasses the pooler. An
        /// empty file removes the URL
        #[arg(long, value_name = "FILE")]
        backup_url_file: Option<PathBuf>,
        /// For an external database: a PEM file with its certificate authority, used for backups. An empty file removes
        /// the authority
        #[arg(long, value_name = "FILE")]
        backup_ca_file: Option<PathBuf>,
    },
    /// Upgrade a database to a new major version, and keep the old data. The database is unavailable during the copy
    #[command(disable_version_flag = true, arg = super::short_version_flag())]
    Upgrade(UpgradeArgs),
    /// Run psql in the database's pod, and exit with psql's exit code
    Psql(ClientArgs),
    /// List a database's newest backups
    Backups {
        /// The database's name
        name: String,
    },
    /// Back up a database now, and wait until the backup is verified
    Backup {
        /// The database's name
        name: String,
        #[command(flatten)]
        wait: WaitArgs,
    },
    /// Create a new database from a backup
    #[command(disable_version_flag = true, arg = super::short_version_flag())]
    Restore(RestoreArgs),
    /// Load a dump, in one transaction
    Import(ImportArgs),
    /// Write a dump of a database to a file
    Export(ExportArgs),
    #[command(flatten)]
    Shared(SharedVerb),
}

#[derive(Args)]
pub(crate) struct Settings {
    #[command(flatten)]
    server: ServerArgs,
    /// The size of the disk [default: 5Gi]
    #[arg(long, value_name = "SIZE")]
    storage: Option<String>,
    /// The number of servers. More than one requires CloudNativePG
    #[arg(long, value_name = "N")]
    instances: Option<i32>,
    /// An extension that needs a superuser, such as vector; may be repeated. Adding one restarts the server
    #[arg(long, value_name = "NAME")]
    extension: Vec<String>,
    /// The backup schedule, as a cron expression in UTC [default: "0 2 * * *"]
    #[arg(long, value_name = "CRON")]
    schedule: Option<String>,
    /// How long backups are kept, in h, d or w [default: 14d]
    #[arg(long, value_name = "AGE")]
    retention: Option<String>,
    /// How much of a node's disk a dump can use, and its verification as well [default: twice the database's disk, and
    /// at least 20Gi]
    #[arg(long, value_name = "SIZE")]
    backup_disk_space: Option<String>,
    /// What happens to the data when the database is deleted [default: FinalBackup if one can be taken, else Retain]
    #[arg(long, value_name = "POLICY", value_parser = ["FinalBackup", "Retain", "Delete"])]
    deletion_policy: Option<String>,
    /// Use an externally hosted database, and read its URL from standard input
    #[arg(long, conflicts_with_all = ["size", "storage", "instances"])]
    url_stdin: bool,
    #[command(flatten)]
    wait: WaitArgs,
}

#[derive(Args)]
pub(crate) struct RestoreArgs {
    /// The database that was backed up. It may have been deleted since
    name: String,
    /// The name of the new database
    #[arg(long = "as", value_name = "NEW")]
    new: String,
    /// Restore to this time, such as 2026-03-01T14:30:00Z or "10 minutes ago". Without point-in-time recovery, use the
    /// newest verified dump up to that time
    #[arg(long, value_name = "TIME", conflicts_with = "backup")]
    to: Option<String>,
    /// The backup to restore [default: the newest verified backup]
    #[arg(long, value_name = "NAME")]
    backup: Option<String>,
    /// Skip and list whatever cannot be restored. The default is then the newest backup, verified or not
    #[arg(long)]
    skip_errors: bool,
    /// The new database's major version [default: same as the original]
    #[arg(long, value_name = "N")]
    version: Option<String>,
    /// The size of the new database's disk [default: same as the original]
    #[arg(long, value_name = "SIZE")]
    storage: Option<String>,
    /// An extension to add to those of the original database; may be repeated
    #[arg(long, value_name = "NAME")]
    extension: Vec<String>,
    #[command(flatten)]
    switch: SwitchArgs,
    #[command(flatten)]
    wait: WaitArgs,
}

impl Settings {
    fn wanted(&self, spec: PostgresSpec) -> Outcome<Wanted> {
        let backups = Backups {
            schedule: self.schedule.clone(),
            retention: self.retention.clone(),
            disk_space: self.backup_disk_space.clone(),
        };
        let spec = PostgresSpec {
            backups: Some(backups).filter(|backups| *backups != Backups::default()),
            size: self.server.size.clone(),
            storage: self.storage.clone(),
            instances: self.instances,
            deletion_policy: self.deletion_policy.clone(),
            ..spec
        };
        let url = self.url_stdin.then(|| file::text(std::io::stdin())).transpose();
        let url = url.map_err(|error| usage(format!("cannot read standard input: {error}")))?;
        Ok(Wanted { url: url.map(|url| url.trim().into()), ..Wanted::from_spec(&spec) })
    }
}

impl PostgresVerb {
    pub(crate) async fn run(self, cli: &Cli) -> Outcome<u8> {
        match self {
            Self::Create { settings, version, provider } => {
                let extensions = with_extensions(Vec::new(), &settings.extension);
                let wanted = settings.wanted(PostgresSpec { version, provider, extensions, ..Default::default() })?;
                settings.wait.create(cli, Postgres, &settings.server.name, wanted).await
            }
            Self::Update { settings, remove_extension, backup_url_file, backup_ca_file } => {
                let (backup_url, backup_ca) = (text_of(backup_url_file)?, text_of(backup_ca_file)?);
                let mut wanted = Wanted { backup_url, backup_ca, ..settings.wanted(PostgresSpec::default())? };
                if !settings.extension.is_empty() || !remove_extension.is_empty() {
                    wanted.spec.insert("extensions".into(), extensions(cli, &settings, &remove_extension).await?);
                }
                settings.wait.update(cli, Postgres, &settings.server.name, wanted).await
            }
            Self::Upgrade(args) => upgrade::run(cli, args).await,
            Self::Psql(args) => return args.run(cli, Postgres).await,
            Self::Backups { name } => backups(cli, Postgres, &name).await,
            Self::Backup { name, wait } => back_up(cli, Postgres, &name, &wait).await,
            Self::Restore(args) => {
                let RestoreArgs { name, new, to, backup, skip_errors, version, storage, extension, switch, wait } =
                    args;
                let skip_errors = skip_errors.then_some(true);
                let restore = Restore { name: new, to, backup, version, storage, skip_errors, extensions: extension };
                run_restore(cli, (Postgres, &name), restore, switch, &wait).await
            }
            Self::Import(args) => import::run(cli, Postgres, args).await,
            Self::Export(args) => export::run(cli, args).await,
            Self::Shared(SharedVerb::Info { name }) => info(cli, &name).await,
            Self::Shared(verb) => verb.run(cli, Postgres).await,
        }
        .map(|()| 0)
    }
}

/// The whole list after a change, or `null` for an empty one.
async fn extensions(cli: &Cli, settings: &Settings, removed: &[String]) -> Outcome<Value> {
    let name = &settings.server.name;
    let mut all = cli.open().await?.addon(Postgres, name).await?.spec_as::<PostgresSpec>().extensions;
    if let Some(unknown) = removed.iter().find(|one| !all.contains(one)) {
        let hint = format!("see `bko-install app pg info {name}`");
        return Err(usage(format!("the extension {unknown:?} is not in the settings of Postgres {name}")).hint(hint));
    }
    all.retain(|one| !removed.contains(one));
    Ok(Some(with_extensions(all, &settings.extension)).filter(|all| !all.is_empty()).into())
}

/// The end of a log that is being stored moves on, so the location is read again.
async fn info(cli: &Cli, name: &str) -> Outcome {
    let app = cli.open().await?;
    let mut database = app.addon(Postgres, name).await?;
    let is_streaming = database.status_as::<PostgresStatus>().log.is_some_and(|log| log.streaming_since.is_some());
    if is_streaming && app.call(LIST_DATABASE_BACKUPS, &[Postgres.name(), name]).send().await.is_ok() {
        database = app.addon(Postgres, name).await?;
    }
    cli.print(&database, &shown::one(&database))
}

fn text_of(path: Option<PathBuf>) -> Outcome<Option<String>> {
    let Some(path) = path else { return Ok(None) };
    // The argument is not repeated, since it may be the URL itself.
    let text = file::text_at(&path).map_err(|error| {
        usage(format!("cannot read the file with the URL or the certificate authority for backups: {error}"))
    })?;
    Ok(Some(text.trim().into()))
}

/// Restores a backup of a database, and with `--switch` moves the app to the new one.
pub(super) async fn run_restore(
    cli: &Cli,
    (kind, name): (AddonKind, &str),
    restore: Restore,
    flags: SwitchArgs,
    wait: &WaitArgs,
) -> Outcome {
    let app = &cli.open().await?;
    // Under its own name, the app has it already.
    if flags.switch && restore.name != name {
        switch::restore(cli, app, (kind, name), restore, flags.allow_earlier, wait.timeout).await
    } else {
        wait.show_ready(cli, app, app.restore(kind, name, restore).await?).await
    }
}

pub(super) async fn backups(cli: &Cli, kind: AddonKind, name: &str) -> Outcome {
    let app = cli.open().await?;
    let all = app.call(LIST_DATABASE_BACKUPS, &[kind.name(), name]).send().await?;
    // A deleted database has backups and no status.
    if let Ok(database) = app.addon(kind, name).await {
        shown::schedule(&database).iter().for_each(|schedule| cli.say(&format!("Note: {schedule}")));
        shown::warning(&database).iter().for_each(|warning| cli.say(&format!("Warning: {warning}")));
    }
    cli.print(&all, &shown::backups(&all))
}

pub(super) async fn back_up(cli: &Cli, kind: AddonKind, name: &str, wait: &WaitArgs) -> Outcome {
    let app = &cli.open().await?;
    let request = app.back_up(kind, name).await?;
    if wait.no_wait {
        return cli.print(
            &BackupRequest { request },
            &format!("Requested. See `bko-install app {} backups {name}`.", kind.verb()),
        );
    }
    let backup = app.until_dumped(kind, name, &request, wait.timeout).await?;
    show_finished(cli, name, backup)
}
