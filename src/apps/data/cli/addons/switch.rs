//! Moves the app to another add-on: `pg restore --switch`, and the question of a deploy. Shell.

use std::time::Duration;

use bko_apps_core::bindings::AddonKind;
use bko_engine::cli::exit::Failure;

use super::{disagreement, shown};
use crate::api::Backend;
use crate::cli::session::Cli;
use crate::data::ops::backups::restore::DatabaseRestore;
use crate::data::ops::switches;
use crate::deploy::cli::follow::ChangeArgs;
use crate::deploy::ops::deploy::Deploy;
use crate::deploy::ops::order::Order;
use crate::ops::{Outcome, instant, refused};
use crate::processes::cli::terminal;
use crate::projects::api::projects::LIST_RELEASES;

/// The app is not touched until the new database holds the backup.
pub(crate) async fn restore(
    cli: &Cli,
    app: &Backend,
    (kind, old): (AddonKind, &str),
    restore: DatabaseRestore,
    allows_earlier: bool,
    limit: Duration,
) -> Outcome {
    let (start, name) = (instant(), restore.name.clone());
    refuse_what_cannot_move(app, kind, old, &name).await?;
    app.restore_database(kind, old, restore).await?;
    let rest = format!("once {name} is ready, `bko-install app attach {name} --replace {old}` switches the app to it");
    cli.say(&format!("The app stays on {old} while {name} is restored. If this command is stopped: {rest}"));
    let stays = |failure: Failure| {
        let hint = failure.hint.as_ref().map(|hint| format!("{hint}; ")).unwrap_or_default();
        failure.hint(format!("{hint}the app stays on {old}, and {rest}"))
    };
    let restored = app.until_ready(kind, &name, limit).await.map_err(stays)?;
    shown::origin(&restored).iter().for_each(|origin| cli.say(&format!("Restored {name}: {origin}")));
    if let Some(why) = restored.shortfall().filter(|_| !allows_earlier) {
        let hint = format!(
            "{name} has the data of that earlier time; to switch to it, run `bko-install app attach {name} --replace \
             {old}`, or pass --allow-earlier to the next restore"
        );
        return Err(refused(format!("{why}, so the app stays on {old}")).hint(hint));
    }
    let order = Order::Replace { kind, name: name.clone(), old: old.into() };
    let said = disagreement::after(app, &order, format!("Attached {kind} {name} in place of {old}, {KEPT}"));
    ChangeArgs::default().submit(cli, app, order, start, Some(&said)).await
}

/// What becomes of the add-on that the app leaves.
pub(super) const KEPT: &str = "which keeps running and keeps its data";

/// A restore may take hours, so what would stop the move is found out before it.
async fn refuse_what_cannot_move(app: &Backend, kind: AddonKind, old: &str, new: &str) -> Outcome {
    if !app.addons().await?.iter().any(|one| one.attached && one.kind == kind && one.name == old) {
        let old = bko_base::printable::line(old, 64);
        let hint = format!("restore without --switch, and run `bko-install app attach {new} --replace OLD`");
        let why = format!("{kind} {old} is not attached to {}, so nothing was restored", app.name());
        return Err(refused(why).hint(hint));
    }
    let (info, releases) = tokio::try_join!(app.info(), app.call(LIST_RELEASES, &[]).send())?;
    let base = releases.iter().find(|release| Some(release.spec.number) == info.status.base_release());
    switches::refuse_failed_code(info.live.as_ref(), base)
}

/// At a terminal, asks whether a deploy may move variables to other add-ons. Elsewhere the deploy is refused later.
pub(crate) async fn ask(app: &Backend, deploy: &mut Deploy) -> Outcome {
    if !terminal::can_ask() {
        return Ok(());
    }
    // Any other failure comes again, from the deploy itself.
    let Err(failure) = app.check(deploy).await else { return Ok(()) };
    let wanted = failure.cause().map(|problem| problem.names.clone()).unwrap_or_default();
    let Some(what) = failure.error.as_ref().filter(|_| !wanted.is_empty()) else { return Ok(()) };
    if !terminal::agrees(&format!("warning: {what}\nSwitch to {}?", wanted.join(" and ")))? {
        return Err(failure);
    }
    deploy.switch_to.extend(wanted);
    Ok(())
}
