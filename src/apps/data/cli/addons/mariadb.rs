//! `app mariadb`. Shell.

use std::path::{Path, PathBuf};

use bko_apps_core::api::{Backups, MariaDbSpec};
use bko_apps_core::bindings::AddonKind::MariaDb;
use clap::{Args, Subcommand};

use super::import::{self, ImportArgs};
use super::postgres::{back_up, backups, run_restore};
use super::switch::SwitchArgs;
use super::{ClientArgs, ServerArgs, SharedVerb, WaitArgs, export};
use crate::cli::session::Cli;
use crate::data::api::sockets::DumpFormat;
use crate::data::cli::download;
use crate::data::ops::addons::backups::Restore;
use crate::data::ops::addons::spec::Wanted;
use crate::ops::{Outcome, usage};

#[derive(Subcommand)]
pub(crate) enum MariaDbVerb {
    /// Create a database, and wait until it is ready
    #[command(disable_version_flag = true, arg = super::short_version_flag())]
    Create {
        #[command(flatten)]
        settings: Settings,
        /// The release series of MariaDB [default: 11.8]
        #[arg(long, value_name = "SERIES")]
        version: Option<String>,
    },
    /// Change a database's size or backups, or enlarge its disk
    Update(Settings),
    /// Run the client mariadb in the database's pod, and exit with the client's exit code
    Shell(ClientArgs),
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
    /// Load a dump of MariaDB or MySQL
    #[command(mut_arg("file", |file| file.help("SQL, with or without gzip; - for standard input")))]
    Import(ImportArgs),
    /// Write a dump of a database to a file, as SQL
    Export {
        /// The database's name
        name: String,
        /// The file to write, or - for standard output. An existing file is replaced only when the dump is complete
        file: PathBuf,
    },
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
    /// The backup schedule, as a cron expression in UTC [default: daily]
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
    /// Restore the newest verified backup up to this time, such as 2026-03-01T14:30:00Z or "10 minutes ago"
    #[arg(long, value_name = "TIME", conflicts_with = "backup")]
    to: Option<String>,
    /// The backup to restore [default: the newest verified backup]
    #[arg(long, value_name = "NAME")]
    backup: Option<String>,
    /// Skip the statements that fail. The default is then the newest backup, verified or not
    #[arg(long)]
    skip_errors: bool,
    /// The new database's release series [default: same as the original]
    #[arg(long, value_name = "SERIES")]
    version: Option<String>,
    /// The size of the new database's disk [default: same as the original]
    #[arg(long, value_name = "SIZE")]
    storage: Option<String>,
    #[command(flatten)]
    switch: SwitchArgs,
    #[command(flatten)]
    wait: WaitArgs,
}

impl Settings {
    fn wanted(&self, version: Option<String>) -> Wanted {
        let backups = Backups {
            schedule: self.schedule.clone(),
            retention: self.retention.clone(),
            disk_space: self.backup_disk_space.clone(),
        };
        Wanted::from_spec(&MariaDbSpec {
            version,
            size: self.server.size.clone(),
            storage: self.storage.clone(),
            backups: Some(backups).filter(|backups| *backups != Backups::default()),
            recovery: None,
            deletion_policy: self.deletion_policy.clone(),
        })
    }
}

impl MariaDbVerb {
    pub(crate) async fn run(self, cli: &Cli) -> Outcome<u8> {
        match self {
            Self::Create { settings, version } => {
                settings.wait.create(cli, MariaDb, &settings.server.name, settings.wanted(version)).await
            }
            Self::Update(settings) => {
                settings.wait.update(cli, MariaDb, &settings.server.name, settings.wanted(None)).await
            }
            Self::Shell(args) => return args.run(cli, MariaDb).await,
            Self::Backups { name } => backups(cli, MariaDb, &name).await,
            Self::Backup { name, wait } => back_up(cli, MariaDb, &name, &wait).await,
            Self::Restore(RestoreArgs { name, new, to, backup, skip_errors, version, storage, switch, wait }) => {
                let skip_errors = skip_errors.then_some(true);
                let restore = Restore { name: new, to, backup, version, storage, skip_errors, extensions: Vec::new() };
                run_restore(cli, (MariaDb, &name), restore, switch, &wait).await
            }
            Self::Import(args) => import::run(cli, MariaDb, args).await,
            Self::Export { name, file } => export_sql(cli, &name, &file).await,
            Self::Shared(verb) => verb.run(cli, MariaDb).await,
        }
        .map(|()| 0)
    }
}

async fn export_sql(cli: &Cli, name: &str, file: &Path) -> Outcome {
    download::refuse_terminal(cli, file, "a dump", "db.sql")?;
    if export::is_named_compressed(file) {
        let hint = "use a file name such as db.sql, or write to - and pipe the output to a compressor";
        return Err(usage(format!("{} would not be compressed", file.display())).hint(hint));
    }
    export::save(cli, (MariaDb, name), file, DumpFormat::Plain).await
}
