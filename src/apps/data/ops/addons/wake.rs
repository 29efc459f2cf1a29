//! Wakes the add-ons of a preview for a command, and keeps them awake for an hour. Shell.

use std::time::Duration;

use bko_apps_core::api::App;
use bko_apps_core::preview::{self, sleep};

use super::{Resource, list};
use crate::ops::Event;
use crate::ops::context::{Context, Outcome, Reason, because, instant, timestamp};
use crate::ops::update::annotate_app;

const TIMEOUT: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Returns once each server of a preview runs or has failed. It does nothing for any other app.
pub(crate) async fn wake(ctx: &Context) -> Outcome {
    if ctx.get::<App>(&ctx.name).await?.is_none_or(|app| preview::parent(&app.metadata).is_none()) {
        return Ok(());
    }
    annotate_app(&ctx.api(), &ctx.name, &[(sleep::USED_AT, Some(timestamp().to_string()))]).await?;
    let (start, mut is_announced) = (instant(), false);
    while let Some(Resource { kind, name, message, .. }) = awaited(ctx).await? {
        if start.elapsed() > TIMEOUT {
            let hint = format!("see `bko-install app {} info {name} -a {}`, and try again", kind.verb(), ctx.name);
            return Err(because(Reason::Unavailable, format!("{kind} {name} did not wake up: {message}")).hint(hint));
        }
        if !std::mem::replace(&mut is_announced, true) {
            ctx.emit(Event::Notice(format!("Waking {kind} {name}")));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    Ok(())
}

/// An add-on that sleeps, starts, or may be about to stop. The App must be read first.
async fn awaited(ctx: &Context) -> Outcome<Option<Resource>> {
    let is_idle = sleep::is_idle(&ctx.app().await?);
    let mut servers = list(ctx).await?.into_iter().filter(|addon| addon.kind.has_server());
    Ok(servers.find(|addon| is_idle || addon.reason == sleep::SLEEPING || addon.phase == "Pending"))
}
