//! Starts and stops the runs of a schedule, and pauses and resumes it. Shell.
//!
//! A request is an annotation of the App, so neither a developer nor the console needs a right on Jobs.

use bko_apps_core::api::{App, ScheduleStatus, ScheduledRun};
use bko_apps_core::schedule::{self, PAUSED, START, STOP};
use bko_apps_core::validate;
use bko_base::value::did_you_mean;
use kube::ResourceExt as _;

use crate::data::ops::addons::wake::wake;
use crate::deploy::ops::change::write;
use crate::ops::context::{Context, Outcome, Reason, because, until, usage, uuid};

/// Starts a run beside those of the schedule, and returns it once it exists.
pub(crate) async fn start(ctx: &Context, process: &str) -> Outcome<ScheduledRun> {
    let (key, request) = (format!("{START}{process}"), uuid()?);
    let busy = || {
        because(Reason::Refused, format!("a run of {process} is already in progress, and runs cannot overlap"))
            .hint(format!("wait for that run to finish, or stop it with `bko-install app schedules stop {process}`"))
    };
    let is_free = |app: &mut App| {
        if let Some(why) = super::instances::stopped(app) {
            return Err(because(Reason::Refused, why));
        }
        let is_busy = status(app, process)?.running.is_some() || app.annotations().contains_key(&key);
        if is_busy { Err(busy()) } else { Ok(()) }
    };
    wake(ctx).await?;
    write(ctx, &[(&key, Some(request.clone()))], &is_free).await?;
    let is_answered = |app: &App| app.annotations().get(&key) != Some(&request);
    let answered = until(|| async { Ok(Some(ctx.app().await?).filter(is_answered)) }).await;
    if answered.is_err() {
        // Nobody expects that run any more.
        write(ctx, &[(&key, None)], &|_| Ok(())).await?;
    }
    let app = answered.map_err(|failure| failure.hint("the request was withdrawn; see `bko-install app info`"))?;
    status(&app, process)?.run(&schedule::requested_run(&ctx.name, process, &request)).cloned().ok_or_else(busy)
}

/// Ends the run that is under way, and returns it once it is told to stop.
pub(crate) async fn stop(ctx: &Context, process: &str) -> Outcome<ScheduledRun> {
    let (app, start) = (ctx.app().await?, format!("{START}{process}"));
    let Some(run) = &status(&app, process)?.running else {
        if app.annotations().contains_key(&start) {
            write(ctx, &[(&start, None)], &|_| Ok(())).await?;
        }
        return Err(because(Reason::Refused, format!("no run of {process} is in progress"))
            .hint("`bko-install app schedules` shows the result of the last run"));
    };
    write(ctx, &[(&format!("{STOP}{process}"), Some(run.name.clone()))], &|_| Ok(())).await?;
    until(|| async {
        Ok(match status(&ctx.app().await?, process)?.run(&run.name) {
            Some(found) => found.result.map(|_| found.clone()),
            None => Some(run.clone()),
        })
    })
    .await
}

/// Pauses or resumes a schedule, and returns its status once the controller has done so. A run that is under way goes on.
pub(crate) async fn set_paused(ctx: &Context, process: &str, is_paused: bool) -> Outcome<ScheduleStatus> {
    let (key, value) = (format!("{PAUSED}{process}"), is_paused.then(|| "true".to_owned()));
    write(ctx, &[(&key, value)], &|app| status(app, process).map(drop)).await?;
    let is_done = |found: &ScheduleStatus| found.paused == is_paused;
    let done = until(|| async { Ok(Some(status(&ctx.app().await?, process)?.clone()).filter(is_done)) }).await;
    done.map_err(|failure| {
        failure.hint("the request is saved; check with `bko-install app schedules` that it took effect")
    })
}

fn status<'a>(app: &'a App, process: &str) -> Outcome<&'a ScheduleStatus> {
    validate::process_type(process).map_err(usage)?;
    let processes = app.status.iter().flat_map(|status| &status.processes);
    let all = Vec::from_iter(processes.filter_map(|(name, one)| Some((name.as_str(), one.schedule.as_ref()?))));
    all.iter().find(|(name, _)| *name == process).map(|(_, status)| *status).ok_or_else(|| {
        let names = Vec::from_iter(all.iter().map(|(name, _)| *name));
        let hint = if names.is_empty() {
            "add a `schedule` to a process type, and deploy; to run a command once, use `bko-install app run`".into()
        } else {
            format!("available: {}", names.join(", "))
        };
        let near = did_you_mean(process, names.iter().copied());
        because(Reason::NotFound, format!("schedule \"{process}\" does not exist{near}")).hint(hint)
    })
}
