//! The verb `restore` of every kind of data. Shell.

use bko_apps_core::bindings::AddonKind;
use bko_apps_core::data_kind::DataKind;
use clap::{Arg, Args};

use super::addons::{WaitArgs, switch};
use crate::api::Backend;
use crate::cli::session::Cli;
use crate::data::api::backups::RESTORE_DATA;
use crate::data::api::predictions::CHECK_RESTORE;
use crate::data::ops::backups::restore::target::RestoreQuery;
use crate::data::ops::backups::restore::{DataRestore, DatabaseRestore};
use crate::ops::Outcome;

/// Which backup is restored, and under which name.
#[derive(Args)]
struct SourceArgs {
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
}

/// The flags for a volume, a bucket or a Redis.
#[derive(Args)]
pub(crate) struct RestoreArgs {
    #[command(flatten)]
    source: SourceArgs,
    /// The size of the new disk; not for buckets [default: same as the original]
    #[arg(long, value_name = "SIZE")]
    storage: Option<String>,
    #[command(flatten)]
    wait: WaitArgs,
}

/// The flags for a database.
#[derive(Args)]
pub(crate) struct DatabaseArgs {
    #[command(flatten)]
    source: SourceArgs,
    /// Skip and list whatever cannot be restored. The default is then the newest backup, verified or not
    #[arg(long)]
    skip_errors: bool,
    /// The new database's major version [default: same as the original]
    #[arg(long, value_name = "N")]
    version: Option<String>,
    /// The size of the new database's disk [default: same as the original]
    #[arg(long, value_name = "SIZE")]
    storage: Option<String>,
}

/// What follows the restore of a database.
#[derive(Args)]
pub(crate) struct SwitchArgs {
    /// Then switch the app to the new database, in one release. The original database is kept
    #[arg(long, conflicts_with = "no_wait")]
    switch: bool,
    /// Switch even if the restore falls short of --to, or of the newest backed-up data
    #[arg(long, requires = "switch")]
    allow_earlier: bool,
    #[command(flatten)]
    wait: WaitArgs,
}

/// Adapts the help text of the shared arguments to a database. `to` is the help text of `--to`.
pub(super) fn database_help(to: &'static str) -> impl FnMut(Arg) -> Arg {
    move |arg| match arg.get_id().as_str() {
        "name" => arg.help("The database that was backed up. It may have been deleted since"),
        "new" => arg.help("The name of the new database"),
        "to" => arg.help(to),
        _ => arg,
    }
}

/// What the restore of `from` as `name` keeps and loses. If it would be refused, the restore itself says why.
async fn predict(app: &Backend, kind: DataKind, from: &str, name: &str) -> Option<String> {
    let query = RestoreQuery { name: Some(name.into()), backup: None };
    let plan = app.call(CHECK_RESTORE, &[kind.name(), from]).query(&query).send().await.ok()?;
    Some(plan.consequences.to_string().trim_start().into())
}

impl DatabaseArgs {
    /// Restores the backup, and with `--switch` moves the app to the new database.
    pub(super) async fn run(self, cli: &Cli, kind: AddonKind, extensions: Vec<String>, then: SwitchArgs) -> Outcome {
        let Self { source: SourceArgs { name, new, to, backup }, skip_errors, version, storage } = self;
        let (app, skip_errors) = (&cli.open().await?, skip_errors.then_some(true));
        let restore = DatabaseRestore { name: new, to, backup, version, storage, skip_errors, extensions };
        // Under its own name, the app has it already.
        if then.switch && restore.name != name {
            switch::restore(cli, app, (kind, &name), restore, then.allow_earlier, then.wait.timeout).await
        } else {
            let consequences = predict(app, kind.into(), &name, &restore.name).await;
            let made = app.restore_database(kind, &name, restore).await?;
            consequences.iter().for_each(|text| cli.say(text));
            then.wait.show_ready(cli, app, made).await
        }
    }
}

impl RestoreArgs {
    /// Restores a volume, a bucket or a Redis. `engine` and `version` choose the server of a Redis.
    pub(super) async fn run(
        self,
        cli: &Cli,
        kind: DataKind,
        engine: Option<String>,
        version: Option<String>,
    ) -> Outcome {
        let (Self { source: SourceArgs { name, new, to, backup }, storage, wait }, app) = (self, cli.open().await?);
        let restore = DataRestore { name: new.clone(), to, backup, storage, engine, version };
        let consequences = predict(&app, kind, &name, &new).await;
        let made = app.call(RESTORE_DATA, &[kind.name(), &name]).json(&restore).send().await?;
        consequences.iter().for_each(|text| cli.say(text));
        if wait.no_wait {
            return cli.print(&made, "Requested. `bko-install app backups` shows when it is restored.");
        }
        let data = app.until_restored(kind, &new, wait.timeout).await?;
        let switch = match kind.addon() {
            None => format!("run `bko-install app volumes switch {new}`"),
            Some(_) => format!("run `bko-install app attach {new} --replace {name}`"),
        };
        let origin = data.restored.as_deref().unwrap_or_default();
        if new == name {
            return cli.print(&data, &format!("{kind} {name} has its data again: {origin}."));
        }
        cli.print(&data, &format!("Created {kind} {new}: {origin}.\nTo switch the app to it, {switch}."))
    }
}
