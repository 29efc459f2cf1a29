//! `app mariadb`. Shell.

use std::path::{Path, PathBuf};

use bko_apps_core::bindings::AddonKind::MariaDb;
use clap::{Arg, Args, Subcommand};
use serde::Serialize;

use super::database::{BackupVerb, ProtectionArgs, SizeArgs};
use super::import::{self, ImportArgs};
use super::{ClientArgs, SharedVerb, WaitArgs, export, spec_fields};
use crate::cli::session::Cli;
use crate::data::api::sockets::DumpFormat;
use crate::data::cli::download;
use crate::data::cli::restore::{DatabaseArgs, SwitchArgs, database_help};
use crate::data::ops::addons::spec::{NewResource, ResourceSettings};
use crate::ops::{Outcome, usage};

#[derive(Subcommand)]
pub(crate) enum MariaDbVerb {
    /// Create a database, and wait until it is ready
    #[command(disable_version_flag = true, arg = super::short_version_flag(), mut_args = settings_help)]
    Create {
        #[command(flatten)]
        settings: Settings,
        /// The release series of MariaDB [default: 11.8]
        #[arg(long, value_name = "SERIES")]
        version: Option<String>,
    },
    /// Change a database's size or backups, or enlarge its disk
    #[command(mut_args = settings_help)]
    Update(Settings),
    /// Run the client mariadb in the database's pod, and exit with the client's exit code
    Shell(ClientArgs),
    #[command(flatten)]
    Dumps(BackupVerb),
    /// Create a new database from a backup
    #[command(disable_version_flag = true, arg = super::short_version_flag(), mut_args = restore_help)]
    Restore {
        #[command(flatten)]
        args: DatabaseArgs,
        #[command(flatten)]
        then: SwitchArgs,
    },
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

#[derive(Args, Serialize)]
pub(crate) struct Settings {
    #[command(flatten)]
    #[serde(flatten)]
    sizes: SizeArgs,
    #[command(flatten)]
    #[serde(flatten)]
    protection: ProtectionArgs,
    #[command(flatten)]
    #[serde(skip)]
    wait: WaitArgs,
}

fn settings_help(arg: Arg) -> Arg {
    match arg.get_id().as_str() {
        "schedule" => arg.help("The backup schedule, as a cron expression in UTC [default: daily]"),
        _ => arg,
    }
}

fn restore_help(arg: Arg) -> Arg {
    let to = "Restore the newest verified backup up to this time, such as 2026-03-01T14:30:00Z or \"10 minutes ago\"";
    match arg.get_id().as_str() {
        "skip_errors" => {
            arg.help("Skip the statements that fail. The default is then the newest backup, verified or not")
        }
        "version" => arg.value_name("SERIES").help("The new database's release series [default: same as the original]"),
        _ => database_help(to)(arg),
    }
}

impl MariaDbVerb {
    pub(crate) async fn run(self, cli: &Cli) -> Outcome<u8> {
        match self {
            Self::Create { settings, version } => {
                let mut spec = spec_fields(&settings);
                spec.extend(version.map(|version| ("version".to_owned(), version.into())));
                let new = NewResource { kind: MariaDb, name: settings.sizes.server.name, spec, url: None };
                settings.wait.create(cli, new).await
            }
            Self::Update(settings) => {
                let change = ResourceSettings { spec: spec_fields(&settings), ..ResourceSettings::default() };
                settings.wait.update(cli, MariaDb, &settings.sizes.server.name, change).await
            }
            Self::Shell(args) => return args.run(cli, MariaDb).await,
            Self::Dumps(verb) => verb.run(cli, MariaDb).await,
            Self::Restore { args, then } => args.run(cli, MariaDb, Vec::new(), then).await,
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
