//! `app pg upgrade`. Shell.

use std::time::Duration;

use bko_apps_core::bindings::AddonKind::Postgres;
use bko_base::json::to_value;
use clap::Args;

use super::WaitArgs;
use crate::api::Backend;
use crate::cli::session::Cli;
use crate::data::api::addons::UPGRADE_DATABASE;
use crate::data::ops::addons::upgrade::DatabaseUpgrade;
use crate::deploy::cli::wait::requested;
use crate::deploy::ops::follow::awaited::Awaited;
use crate::ops::{Outcome, refused, usage};
use crate::processes::cli::terminal;

#[derive(Args)]
pub(crate) struct UpgradeArgs {
    /// The database's name [default: the project's only database]
    name: Option<String>,
    /// The major version to run
    #[arg(long, value_name = "N", required_unless_present_any = ["delete_kept", "cancel"])]
    version: Option<u32>,
    /// Revert to the data that was kept from that version. It does not contain any later writes
    #[arg(long)]
    revert: bool,
    /// Delete the data that the last upgrade or revert kept
    #[arg(long, conflicts_with_all = ["version", "revert", "cancel"])]
    delete_kept: bool,
    /// Cancel an upgrade that is in progress, and reopen the database
    #[arg(long, conflicts_with_all = ["version", "revert"])]
    cancel: bool,
    /// Repeat the database's name to confirm --revert or --delete-kept
    #[arg(long, value_name = "NAME")]
    confirm: Option<String>,
    #[command(flatten)]
    wait: WaitArgs,
}

pub(super) async fn run(cli: &Cli, args: UpgradeArgs) -> Outcome {
    let UpgradeArgs { name, version, revert, delete_kept, cancel, confirm, wait } = args;
    let app = &cli.open().await?;
    let name = match name {
        Some(name) => name,
        None => only_database(app).await?,
    };
    if delete_kept {
        terminal::confirm("deleting data", &format!("the kept data of Postgres {name}"), &name, confirm.as_deref())?;
    } else if revert && confirm.as_ref() != Some(&name) {
        let why =
            format!("the kept data of Postgres {name} does not contain any writes made since the last version change");
        return Err(refused(why).hint(format!("to revert to that data anyway, pass --confirm {name}")));
    }
    let wanted = DatabaseUpgrade { version: version.map(|major| major.to_string()), revert, delete_kept, cancel };
    let asked = app.call(UPGRADE_DATABASE, &[Postgres.name(), &name]).json(&wanted).send().await?;
    let Some(request) = &asked.request else {
        // The description names the way back from the last upgrade.
        let database = app.addon(Postgres, &name).await?;
        let text = format!("{name} already runs {}.\n\n{}", version.unwrap_or_default(), super::shown::one(&database));
        return if wait.no_wait { cli.print(&asked, &text) } else { cli.print(&database, &text) };
    };
    if wait.no_wait {
        return requested(cli, app, &Awaited::Upgrade { name, request: request.clone() }, to_value(&asked));
    }
    cli.say("Requested. The work continues if this command is stopped.");
    follow(cli, app, &name, request, wait.timeout).await
}

/// Waits for the upgrade of a request, and shows the database.
pub(crate) async fn follow(cli: &Cli, app: &Backend, name: &str, request: &str, limit: Duration) -> Outcome {
    let database = app.until_upgraded(name, request, limit).await?;
    super::show(cli, &database)
}

async fn only_database(app: &Backend) -> Outcome<String> {
    let mut all = app.addons().await?;
    all.retain(|addon| addon.kind == Postgres && addon.exists());
    match &all[..] {
        [only] => Ok(only.name.clone()),
        _ => Err(usage(format!("{} has {} databases", app.name(), all.len()))
            .hint("specify one of the databases that `bko-install app pg list` shows")),
    }
}
