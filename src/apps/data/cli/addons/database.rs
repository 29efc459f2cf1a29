//! The flags and verbs that the kinds of databases share. Shell.

use bko_apps_core::bindings::AddonKind;
use clap::{Args, Subcommand};
use serde::Serialize;

use super::{ServerArgs, WaitArgs};
use crate::cli::session::Cli;
use crate::data::cli::backups;
use crate::ops::Outcome;

#[derive(Subcommand)]
pub(crate) enum BackupVerb {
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
}

/// The name of a database, and the sizes of its server and its disk.
#[derive(Args, Serialize)]
pub(super) struct SizeArgs {
    #[command(flatten)]
    #[serde(flatten)]
    pub(super) server: ServerArgs,
    /// The size of the disk [default: 5Gi]
    #[arg(long, value_name = "SIZE")]
    storage: Option<String>,
}

/// How the data of a database is protected.
#[derive(Args, Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct ProtectionArgs {
    #[command(flatten)]
    backups: DumpArgs,
    /// What happens to the data when the database is deleted [default: FinalBackup if one can be taken, else Retain]
    #[arg(long, value_name = "POLICY", value_parser = ["FinalBackup", "Retain", "Delete"])]
    deletion_policy: Option<String>,
}

#[derive(Args, Serialize)]
struct DumpArgs {
    /// The backup schedule, as a cron expression in UTC [default: "0 2 * * *"]
    #[arg(long, value_name = "CRON")]
    schedule: Option<String>,
    /// How long backups are kept, in h, d or w [default: 14d]
    #[arg(long, value_name = "AGE")]
    retention: Option<String>,
    /// How much of a node's disk a dump can use, and its verification as well [default: twice the database's disk, and
    /// at least 20Gi]
    #[arg(long, value_name = "SIZE")]
    #[serde(rename = "diskSpace")]
    backup_disk_space: Option<String>,
}

impl BackupVerb {
    pub(super) async fn run(self, cli: &Cli, kind: AddonKind) -> Outcome {
        match self {
            Self::Backups { name } => backups::list(cli, kind.into(), &name).await,
            Self::Backup { name, wait } => backups::back_up(cli, kind.into(), &name, &wait).await,
        }
    }
}
