//! `app pg import` and `app mariadb import`, and the backups before and after it. Shell.

use std::path::{Path, PathBuf};
use std::time::Duration;

use bko_api_client::{Received, Session};
use bko_apps_core::bindings::AddonKind;
use clap::Args;
use futures::TryStreamExt as _;
use serde_json::json;

use crate::api::Backend;
use crate::cli::session::Cli;
use crate::data::api::sockets::{DumpFormat, IMPORT_DATABASE, ImportEnd, ImportStart};
use crate::data::ops::addons::import::{ALL_OR_NOTHING, Dump};
use crate::ops::{Outcome, refused, usage};
use crate::processes::cli::remote;

/// How long the backup before an import may take to begin.
const BACKUP_TIMEOUT: Duration = Duration::from_secs(600);

#[derive(Args)]
pub(crate) struct ImportArgs {
    /// The database's name
    name: String,
    /// An archive of `pg_dump -Fc` or SQL, with or without gzip; - for standard input
    file: PathBuf,
    /// Back up the database, and replace all of its contents. Without this flag, the database must have no tables
    #[arg(long)]
    replace: bool,
    /// Skip the backups before and after the import. With --replace, this needs the role admin
    #[arg(long)]
    no_backup: bool,
}

pub(super) async fn run(cli: &Cli, kind: AddonKind, args: ImportArgs) -> Outcome {
    let (name, replace, no_backup) = (args.name, args.replace, args.no_backup);
    let (app, dump) = (&cli.open().await?, open(kind, &args.file)?);
    let format = if dump.is_archive() { DumpFormat::Custom } else { DumpFormat::Plain };
    let mut session =
        app.call(IMPORT_DATABASE, &[kind.name(), &name]).connect(&ImportStart { format, replace }).await?;
    // A database that cannot take the dump is not backed up for it.
    while !matches!(remote::next(cli, &mut session).await?, Received::Ready(_)) {}
    let database = if no_backup { None } else { Some(app.addon(kind, &name).await?) };
    let (backs_up, is_attached) = database.map_or((false, false), |it| (it.has_backup_location(), it.attached));
    if replace && !backs_up && !no_backup {
        let why = format!("the installation has no backup location, so {name} was not replaced");
        return Err(refused(why).hint("export the database, and pass --no-backup"));
    }
    let before = if replace && backs_up { Some(back_up(cli, app, kind, &name).await?) } else { None };
    if let Some(backup) = &before {
        let command = restore_command(app.name(), (kind, &name), backup, is_attached);
        cli.say(&format!("Backup {backup} contains the current data of {name}. To restore it, run `{command}`"));
    }
    let imported = remote::attend(session, async |session| send(cli, session, dump).await).await?;
    let after = if backs_up { ask_for_backup(cli, app, kind, &name).await } else { None };
    let size = bko_base::quantity::size(imported.bytes);
    let json = json!({
        "name": name, "bytes": imported.bytes, "warnings": imported.warnings,
        "backupBefore": before, "backupRequest": after,
    });
    cli.show(&json, &format!("Imported {size} into {name}. All imported objects belong to the app's database user."))
}

/// The command that restores a backup of a database, and gives the result to the app if that uses the database.
fn restore_command(app: &str, (kind, name): (AddonKind, &str), backup: &str, is_attached: bool) -> String {
    let (verb, switch) = (kind.verb(), if is_attached { " --switch" } else { "" });
    format!("bko-install app {verb} restore {name} --backup {backup} --as {name}-restored{switch} --app {app}")
}

/// The dump is read, unpacked and checked on this machine, so the console holds no more of it than it passes on.
async fn send(cli: &Cli, session: &mut Session<ImportEnd>, dump: Dump) -> Outcome<ImportEnd> {
    let (input, mut chunks) = (session.input(), dump.chunks());
    let sent = async {
        while let Some(chunk) = chunks.try_next().await? {
            if !input.send(chunk).await {
                return Ok(());
            }
        }
        input.end().await;
        Outcome::Ok(())
    };
    let ended = async {
        loop {
            if let Received::End(end) = remote::next(cli, session).await? {
                return Outcome::Ok(end);
            }
        }
    };
    tokio::select! {
        Err(fault) = sent => Err(fault.hint("nothing was changed")),
        ended = ended => ended.map_err(|failure| {
            if failure.hint.is_some() { failure } else { failure.hint(ALL_OR_NOTHING) }
        }),
    }
}

fn open(kind: AddonKind, path: &Path) -> Outcome<Dump> {
    let input: Box<dyn std::io::Read + Send> = if path == Path::new("-") {
        Box::new(std::io::stdin())
    } else {
        Box::new(std::fs::File::open(path).map_err(|error| usage(format!("cannot read {}: {error}", path.display())))?)
    };
    if kind == AddonKind::MariaDb { Dump::open_mysql(input) } else { Dump::open(input) }
}

/// Returns the name of a backup that is known to restore.
async fn back_up(cli: &Cli, app: &Backend, kind: AddonKind, name: &str) -> Outcome<String> {
    cli.say(&format!("Backing up {name} before it is replaced"));
    let hint = "nothing was imported; fix the backup, or pass --no-backup to replace the data without one";
    let backup = app.back_up(kind.into(), name, BACKUP_TIMEOUT).await.map_err(|failure| failure.hint(hint))?;
    if backup.phase != "Proved" {
        let why = backup.message.unwrap_or_default();
        return Err(refused(format!(
            "the backup of {name} could not be verified, so the database was not replaced: {why}"
        ))
        .hint(hint));
    }
    Ok(backup.name)
}

/// Returns its request. The import is committed by now, so nothing here may fail it.
async fn ask_for_backup(cli: &Cli, app: &Backend, kind: AddonKind, name: &str) -> Option<String> {
    let (verb, request) = (kind.verb(), app.request_backup(kind.into(), name).await.ok().map(|it| it.request));
    cli.say(&match request {
        Some(_) => {
            format!("A backup of the imported data has been requested. See `bko-install app {verb} backups {name}`")
        }
        None => format!(
            "warning: no backup of the imported data could be requested; run `bko-install app {verb} backup {name}`"
        ),
    });
    request
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_way_back_switches_only_an_attached_database() {
        let command = |is_attached| restore_command("shop", (AddonKind::MariaDb, "db"), "20260301-020000", is_attached);
        let restore = "bko-install app mariadb restore db --backup 20260301-020000 --as db-restored";
        assert_eq!(command(true), format!("{restore} --switch --app shop"));
        assert_eq!(command(false), format!("{restore} --app shop"));
    }
}
