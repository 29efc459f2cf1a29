//! `app pg`. Shell.

use std::path::PathBuf;

use bko_apps_core::api::{PostgresSpec, PostgresStatus};
use bko_apps_core::bindings::AddonKind::Postgres;
use clap::{Args, Subcommand};
use serde::Serialize;
use serde_json::{Value, json};

use super::database::{BackupVerb, ProtectionArgs, SizeArgs};
use super::export::{self, ExportArgs};
use super::import::{self, ImportArgs};
use super::upgrade::{self, UpgradeArgs};
use super::{ClientArgs, SharedVerb, WaitArgs, shown, spec_fields};
use crate::cli::session::Cli;
use crate::data::cli::restore::{DatabaseArgs, SwitchArgs, database_help};
use crate::data::ops::addons::spec::{NewResource, ResourceSettings};
use crate::data::ops::backups::restore::with_extensions;
use crate::deploy::cli::file;
use crate::ops::{Outcome, usage};

const TO_HELP: &str = "Restore to this time, such as 2026-03-01T14:30:00Z or \"10 minutes ago\". Without point-in-time \
                       recovery, use the newest verified dump up to that time";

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
    #[command(flatten)]
    Dumps(BackupVerb),
    /// Create a new database from a backup
    #[command(disable_version_flag = true, arg = super::short_version_flag(), mut_args = database_help(TO_HELP))]
    Restore {
        #[command(flatten)]
        args: DatabaseArgs,
        /// An extension to add to those of the original database; may be repeated
        #[arg(long, value_name = "NAME")]
        extension: Vec<String>,
        #[command(flatten)]
        then: SwitchArgs,
    },
    /// Load a dump, in one transaction
    Import(ImportArgs),
    /// Write a dump of a database to a file
    Export(ExportArgs),
    #[command(flatten)]
    Shared(SharedVerb),
}

#[derive(Args, Serialize)]
pub(crate) struct Settings {
    #[command(flatten)]
    #[serde(flatten)]
    sizes: SizeArgs,
    /// The number of servers. More than one requires CloudNativePG
    #[arg(long, value_name = "N")]
    instances: Option<i32>,
    /// An extension that needs a superuser, such as vector; may be repeated. Adding one restarts the server
    #[arg(long, value_name = "NAME")]
    #[serde(skip)]
    extension: Vec<String>,
    #[command(flatten)]
    #[serde(flatten)]
    protection: ProtectionArgs,
    /// Use an externally hosted database, and read its URL from standard input
    #[arg(long, conflicts_with_all = ["size", "storage", "instances"])]
    #[serde(skip)]
    url_stdin: bool,
    #[command(flatten)]
    #[serde(skip)]
    wait: WaitArgs,
}

impl Settings {
    fn name(&self) -> &str {
        &self.sizes.server.name
    }

    fn url(&self) -> Outcome<Option<String>> {
        let url = self.url_stdin.then(|| file::text(std::io::stdin())).transpose();
        let url = url.map_err(|error| usage(format!("cannot read standard input: {error}")))?;
        Ok(url.map(|url| url.trim().into()))
    }
}

impl PostgresVerb {
    pub(crate) async fn run(self, cli: &Cli) -> Outcome<u8> {
        match self {
            Self::Create { settings, version, provider } => {
                let (mut spec, extensions) = (spec_fields(&settings), with_extensions(Vec::new(), &settings.extension));
                spec.extend(spec_fields(&json!({"version": version, "provider": provider, "extensions": extensions})));
                let new = NewResource { kind: Postgres, name: settings.name().into(), spec, url: settings.url()? };
                settings.wait.create(cli, new).await
            }
            Self::Update { settings, remove_extension, backup_url_file, backup_ca_file } => {
                let (backup_url, backup_ca) = (text_of(backup_url_file)?, text_of(backup_ca_file)?);
                let (mut spec, url) = (spec_fields(&settings), settings.url()?);
                if !settings.extension.is_empty() || !remove_extension.is_empty() {
                    spec.insert("extensions".into(), extensions(cli, &settings, &remove_extension).await?);
                }
                let change = ResourceSettings { spec, url, backup_url, backup_ca };
                settings.wait.update(cli, Postgres, settings.name(), change).await
            }
            Self::Upgrade(args) => upgrade::run(cli, args).await,
            Self::Psql(args) => return args.run(cli, Postgres).await,
            Self::Dumps(verb) => verb.run(cli, Postgres).await,
            Self::Restore { args, extension, then } => args.run(cli, Postgres, extension, then).await,
            Self::Import(args) => import::run(cli, Postgres, args).await,
            Self::Export(args) => export::run(cli, args).await,
            Self::Shared(SharedVerb::Info { name }) => info(cli, &name).await,
            Self::Shared(verb) => verb.run(cli, Postgres).await,
        }
        .map(|()| 0)
    }
}

/// The database's extensions after the requested additions and removals, or `null` if none remain.
async fn extensions(cli: &Cli, settings: &Settings, removed: &[String]) -> Outcome<Value> {
    let name = settings.name();
    let mut all = cli.open().await?.addon(Postgres, name).await?.spec_as::<PostgresSpec>().extensions;
    if let Some(unknown) = removed.iter().find(|one| !all.contains(one)) {
        let hint = format!("see `bko-install app pg info {name}`");
        return Err(usage(format!("the extension {unknown:?} is not in the settings of Postgres {name}")).hint(hint));
    }
    all.retain(|one| !removed.contains(one));
    Ok(Some(with_extensions(all, &settings.extension)).filter(|all| !all.is_empty()).into())
}

/// Prints a database's details. While its write-ahead log is being stored, the latest restorable time advances, so the
/// backup location is listed again first.
async fn info(cli: &Cli, name: &str) -> Outcome {
    let app = cli.open().await?;
    let mut database = app.addon(Postgres, name).await?;
    let is_streaming = database.status_as::<PostgresStatus>().log.is_some_and(|log| log.streaming_since.is_some());
    if is_streaming && app.backups(Postgres.into(), name).await.is_ok() {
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

#[cfg(test)]
mod tests {
    use clap::FromArgMatches as _;

    use super::*;

    #[test]
    fn the_flags_that_are_given_become_fields_of_the_spec() {
        let spec = |flags: &str| {
            let matches = Settings::augment_args(clap::Command::new("create")).get_matches_from(flags.split(' '));
            Value::from(spec_fields(&Settings::from_arg_matches(&matches).unwrap()))
        };
        assert_eq!(spec("create db --no-wait"), json!({}));
        let all = spec(
            "create db --size small --storage 9Gi --instances 2 --schedule @daily --retention 7d \
             --backup-disk-space 30Gi --deletion-policy Retain",
        );
        let backups = json!({"schedule": "@daily", "retention": "7d", "diskSpace": "30Gi"});
        let want =
            json!({"size": "small", "storage": "9Gi", "instances": 2, "backups": backups, "deletionPolicy": "Retain"});
        assert_eq!(all, want);
        assert!(bko_base::value::strict::read::<PostgresSpec>(&all).is_ok());
    }
}
