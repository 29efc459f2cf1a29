//! The faults in an app's status, and the result of its scheduled update. Each fault has its own key, so that none
//! hides another. Pure.

#[cfg(test)]
mod tests;

use bko_apps_core::api::{
    AppPhase, AppStatus, HeadState, READY, RunResult, ScheduleStatus, UpdateStage, WAITING_FOR_ACCEPTANCE,
};
use bko_apps_core::backup_stop::STOPPED_FOR_BACKUP;
use bko_apps_core::claims::STOPPED_FOR_DISK;
use bko_apps_core::connection::SOURCE;
use bko_apps_core::disk::Stop;
use bko_base::condition;

use crate::faults::App;
use crate::notice::Notice;
use crate::sight::{Fault, Sight, Sights};

pub(crate) fn judge(app: &App) -> Sights {
    let (Some(name), status) = (app.name(), &app.status) else { return Sights::new() };
    let mut sights =
        Sights::from([(format!("app/{name}"), deploy(name, status)), (instances_key(name), instances(name, status))]);
    for (process, state) in &status.processes {
        if let Some(schedule) = &state.schedule {
            sights.insert(format!("cron/{name}/{process}"), cron(name, process, schedule));
        }
    }
    // Processes that need a database are not ready while a backup has stopped it.
    if condition::find(&status.conditions, READY).is_some_and(|it| it.reason == STOPPED_FOR_BACKUP) {
        sights.values_mut().for_each(|sight| *sight = Sight::Unsure);
    }
    // The stop has its own message, and says nothing about how the processes would run. The status lags behind it.
    let is_shown_as_stopped =
        condition::find(&status.conditions, READY).is_some_and(|it| it.reason == STOPPED_FOR_DISK);
    if is_shown_as_stopped || Stop::of(&app.metadata).is_some() {
        sights.values_mut().for_each(|sight| *sight = Sight::Unsure);
    }
    let source = source(name, status);
    sights.insert(format!("forge/{name}"), if source == Sight::Well { forge(name, status) } else { Sight::Unsure });
    sights.insert(format!("source/{name}"), source);
    sights
}

pub(crate) fn instances_key(app: &str) -> String {
    format!("instances/{app}")
}

fn fault(kind: &'static str, app: &str, title: String, detail: String) -> Fault {
    let command = format!("bko-install app info --app {app}");
    Fault { kind, app: Some(app.into()), title, detail, command, ..Fault::default() }
}

/// Whether the condition `Ready` has this reason because of running instances, and not because of a deploy.
fn is_about_instances(status: &AppStatus, reason: &str) -> bool {
    let failure = status.failure.as_ref().filter(|failure| Some(failure.release) == status.latest_release);
    failure.is_none_or(|failure| failure.reason != reason)
        && status.processes.values().any(|process| process.reason.as_deref() == Some(reason))
}

/// Whether the condition `Ready` has this reason because the release of a scheduled update has failed.
fn is_about_scheduled_update(status: &AppStatus, reason: &str) -> bool {
    let release = status.update.as_ref().filter(|update| update.scheduled).and_then(|update| update.release);
    status.failure.as_ref().is_some_and(|failure| Some(failure.release) == release && failure.reason == reason)
}

/// The result of the last update, if the schedule has started it. Whoever runs `app update` sees the result there.
pub(crate) fn update_result(app: &App) -> Option<Notice> {
    let (name, update) = (app.name()?, app.status.update.as_ref().filter(|it| it.scheduled && it.is_result())?);
    let outcome = match update.stage {
        UpdateStage::Live => "is live",
        UpdateStage::Returned => "failed, and was undone",
        UpdateStage::Skipped => "was skipped",
        _ => "failed",
    };
    Some(Notice {
        key: format!("update/{name}"),
        time: update.since.0,
        kind: "update",
        app: Some(name.into()),
        title: format!("The scheduled update of the app {name} {outcome}"),
        detail: update.message.clone(),
        command: format!("bko-install app info --app {name}"),
    })
}

fn deploy(app: &str, status: &AppStatus) -> Sight {
    match (status.phase, condition::find(&status.conditions, READY)) {
        (Some(AppPhase::Running | AppPhase::Sleeping), _) => Sight::Well,
        (_, Some(ready)) if ready.reason == WAITING_FOR_ACCEPTANCE => Sight::Well,
        // The volume is reported.
        (_, Some(ready)) if ready.reason == bko_apps_core::data_loss::DATA_LOST => Sight::Unsure,
        // The update's result is reported.
        (_, Some(ready)) if is_about_scheduled_update(status, &ready.reason) => Sight::Unsure,
        // Whoever has cancelled a deploy knows of it.
        (Some(AppPhase::Failed), Some(ready))
            if ready.reason != "Cancelled" && !is_about_instances(status, &ready.reason) =>
        {
            let (title, detail) =
                (format!("A deploy of the app {app} failed"), format!("{}: {}", ready.reason, ready.message));
            let occurrence = format!("b{}v{}", status.latest_build.unwrap_or(0), status.latest_release.unwrap_or(0));
            Sight::Failing(Fault { occurrence, ..fault("deploy", app, title, detail) })
        }
        _ => Sight::Unsure,
    }
}

/// The health of the live release, whatever a build or a later release is doing.
fn instances(app: &str, status: &AppStatus) -> Sight {
    let incomplete = Vec::from_iter(status.processes.iter().filter(|(_, process)| process.ready < process.desired));
    if incomplete.is_empty() || status.live_release.is_none() || status.phase == Some(AppPhase::Sleeping) {
        return Sight::Well;
    }
    let title = format!("Instances of the app {app} are failing");
    // A process's `reason` is about the target release, while `ready` counts the instances of every release.
    if status.target_release == status.live_release
        && let Some((name, process)) = incomplete.iter().find(|(_, process)| process.reason.is_some())
    {
        let reason = process.reason.as_deref().unwrap_or_default();
        let detail = match condition::find(&status.conditions, READY) {
            Some(ready) if is_about_instances(status, &ready.reason) => format!("{}: {}", ready.reason, ready.message),
            _ => format!("{reason}: {} of {} instances of {name} are ready", process.ready, process.desired),
        };
        return Sight::Failing(Fault { may_pass: true, ..fault("app", app, title, detail) });
    }
    incomplete.iter().find(|(_, process)| process.ready == 0).map_or(Sight::Unsure, |(name, _)| {
        Sight::Failing(Fault { is_slow: true, ..fault("app", app, title, format!("no instance of {name} is ready")) })
    })
}

/// A series of failed runs is one fault, which ends with a run that succeeds.
fn cron(app: &str, process: &str, schedule: &ScheduleStatus) -> Sight {
    match schedule.failure_message(process) {
        Some(detail) => {
            let title = format!("The cron job {process} of the app {app} failed");
            let command = format!("bko-install app schedules --app {app}");
            Sight::Failing(Fault { command, ..fault("cron", app, title, detail) })
        }
        None if schedule.last.as_ref().is_some_and(|run| run.result == Some(RunResult::Succeeded)) => Sight::Well,
        None => Sight::Unsure,
    }
}

fn source(app: &str, status: &AppStatus) -> Sight {
    let stalled = |detail: &str| {
        fault("source", app, format!("New commits of the app {app} are not being deployed"), detail.into())
    };
    let is_unavailable = condition::find(&status.conditions, READY).is_some_and(|it| it.reason == "SourceUnavailable");
    let unread = status.connection.as_ref().filter(|connection| connection.state == HeadState::Unknown);
    match (condition::find(&status.conditions, SOURCE), unread.and_then(|connection| connection.message.as_ref())) {
        (Some(refusal), _) => Sight::Failing(Fault { may_pass: true, ..stalled(&refusal.message) }),
        // The failed deploy is reported.
        _ if is_unavailable && status.phase == Some(AppPhase::Failed) => Sight::Unsure,
        (None, Some(outage)) => Sight::Failing(Fault { is_slow: true, ..stalled(outage) }),
        (None, None) => Sight::Well,
    }
}

/// Commit statuses and previews, which can fail while the branch is still deployed.
fn forge(app: &str, status: &AppStatus) -> Sight {
    let previews = status.previews.as_ref().and_then(|previews| previews.problem.clone());
    let statuses = status.connection.as_ref().and_then(|connection| connection.trouble.clone());
    let (title, detail) = match (previews, statuses) {
        (Some(detail), _) => (format!("The previews of the app {app} are not being updated"), detail),
        (None, Some(detail)) => (format!("Commit statuses of the app {app} cannot be posted to the Git host"), detail),
        (None, None) => return Sight::Well,
    };
    Sight::Failing(Fault { is_slow: true, may_pass: true, ..fault("source", app, title, detail) })
}
