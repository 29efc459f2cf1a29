//! The steps `Backup` and `Restore` of a rehearsal, which make a copy of each of the app's databases.
//!
//! In: the databases with their backups, the app's releases, and the restore Jobs. Out: a request for a backup where
//! the newest dump predates the last migration, and a Job that restores each dump into its scratch server. IO: none.

use bko_apps_core::api::{DatabaseReport, Postgres, RehearsalStep, Release, ReleasePhase, annotation};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::validate::RELEASE;
use bko_base::json;
use bko_base::write::Write;
use jiff::Timestamp;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::log_tail;
use super::planner::{Planner, StepResult, StepState, fail, is_database, no_copy};
use super::servers::{self, Readiness, Server};
use crate::backups::dump::{DatabaseToCopy, Load};
use crate::dump::{self, PROVED};
use crate::jobs::state::ObservedJob;
use crate::jobs::{self, Progress};

/// Waits until each database has a verified dump that is recent enough. A pull request's preview that copies another
/// app's database uses the dumps of that database.
///
/// Also waits for the pods of an earlier rehearsal, since the network policy would let them reach the new copies.
pub(super) fn back_up(planner: &mut Planner<'_>) -> StepResult<StepState> {
    if planner.config.backup.url.is_empty() {
        let message = "a rehearsal needs a database backup, but no backup location is configured";
        return Err(fail("NoPlace", message, Some(crate::location::NO_LOCATION_HINT)));
    } else if planner.databases().is_empty() {
        return Err(fail("NoDatabase", "no database is attached to the app", None));
    }
    let mut progress = None;
    for name in planner.databases() {
        let (to_copy, _) = planner.database_to_copy(name)?;
        if to_copy.source.is_none() && !ensure_dump(planner, name, to_copy.database)? {
            progress = Some(format!("backing up the database {name} first"));
        }
    }
    let may_wait = planner.age(planner.status.step_since.as_ref()) <= planner.step_timeout(RehearsalStep::Clear);
    if planner.observed.has_earlier_pods && may_wait {
        progress.get_or_insert_with(|| "waiting for the previous rehearsal's pods to stop".into());
    }
    Ok(progress.map_or(StepState::Done, StepState::Waiting))
}

/// Whether two releases have the same image and release command.
pub(super) fn have_same_migration(one: &Release, other: &Release) -> bool {
    let [first, second] = [one, other].map(|Release { spec, .. }| {
        (
            &spec.image_of(RELEASE).reference,
            spec.processes.get(RELEASE).map(|process| (&process.command, &process.args)),
        )
    });
    first == second
}

/// A time by which the app's last migration outside a rehearsal had finished. An earlier dump would lack that
/// migration, or what it left half done, and the rehearsal would judge it again.
///
/// Only a release that goes live records such a time. Until one has, the start of the rehearsal is used.
fn last_migration(planner: &Planner<'_>) -> Option<Timestamp> {
    let live_at = |release: &Release| Some(release.status.as_ref()?.live_at.as_ref()?.0);
    let has_run = |one: &&Release| {
        one.spec.processes.contains_key(RELEASE)
            && (live_at(one).is_some() || !one.restore_points().is_empty() || one.phase() == ReleasePhase::RolledBack)
    };
    let releases = &planner.observed.releases;
    let mut past = Vec::from_iter(releases.iter().filter(has_run));
    past.sort_by_key(|release| release.spec.number);
    past.dedup_by(|later, earlier| live_at(earlier).is_some() && have_same_migration(later, earlier));
    let last = past.last()?.spec.number;
    let since = releases.iter().filter(|release| release.spec.number >= last).filter_map(live_at).min();
    since.or(planner.status.started_at.as_ref().map(|time| time.0))
}

/// Returns whether a database has a dump to restore, and requests a backup if none was taken since the last migration.
/// If that backup fails, an older dump is accepted.
fn ensure_dump(planner: &mut Planner<'_>, name: &str, database: &Postgres) -> StepResult<bool> {
    let (status, request) = (database.status.clone().unwrap_or_default(), format!("rehearsal {}", planner.uid()));
    let newest = status.last_good_backup.as_ref().map(|time| time.0);
    if newest.is_some() && newest >= last_migration(planner) {
        return Ok(true);
    }
    let why = match status.backups.iter().find(|backup| backup.request.as_ref() == Some(&request)) {
        Some(answer) if answer.phase == PROVED => return Ok(true),
        Some(answer) if answer.ended_at.is_none() => return Ok(false),
        Some(answer) => format!("the backup {} is {}", answer.name, answer.phase.to_lowercase()),
        None if status.addon.phase.as_deref() != Some("Ready") => "the database is not ready".into(),
        None => {
            // Somebody else's pending request must not be overwritten, and a running backup may be enough.
            let asked = database.metadata.annotations.as_ref().and_then(|all| all.get(annotation::BACKUP_AT));
            let is_open = asked.is_some() && asked != status.observed_backup_request.as_ref();
            if !is_open && status.backups.first().is_none_or(|backup| backup.ended_at.is_some()) {
                planner.plan.backups.push((database.metadata.clone(), request));
            }
            return Ok(false);
        }
    };
    let message = format!("the database {name} has no verified backup to copy: {why}");
    let hint = format!("run `bko-install app pg backups {name}` for details");
    newest.map(|_| true).ok_or_else(|| fail("NoCopy", &message, Some(&hint)))
}

/// Waits until the temporary servers that replace the app's add-ons are ready, and each database's dump is restored.
pub(super) fn restore(planner: &mut Planner<'_>) -> StepResult<StepState> {
    let mut progress = None;
    for (kind, name) in planner.addons() {
        let needs_dump = is_database(kind) && !is_restored(planner, name);
        match servers::find(planner, kind, name)? {
            Readiness::Starting(waiting) if needs_dump => {
                progress = restore_early(planner, kind, name)?.or(progress).or(Some(waiting));
            }
            Readiness::Starting(waiting) => progress = progress.or(Some(waiting)),
            Readiness::Ready(_) if !needs_dump => {}
            Readiness::Ready(server) => progress = restore_dump(planner, &server)?.or(progress),
        }
    }
    Ok(progress.map_or(StepState::Done, StepState::Waiting))
}

/// Whether the report has the finished copy of a database.
pub(super) fn is_restored(planner: &Planner<'_>, name: &str) -> bool {
    planner.status.report.databases.iter().any(|copy| copy.name == name)
}

/// Advances the restore into a server that is still starting. The Job downloads the dump meanwhile, and then tries to
/// connect for two minutes. If the server is slow, the Job is deleted until it runs, which also frees the backup slot.
fn restore_early<'a>(planner: &mut Planner<'a>, kind: AddonKind, name: &'a str) -> StepResult<Option<String>> {
    if let Some(server) = servers::find_starting(planner, kind, name) {
        return restore_dump(planner, &server);
    }
    if let Some(observed) = restore_job(planner, name) {
        planner.plan.writes.push(jobs::pod::delete(observed.job));
    }
    Ok(None)
}

/// The Job that restores the dump of a database, unless it is being deleted.
pub(super) fn restore_job<'a>(planner: &Planner<'a>, name: &'a str) -> Option<ObservedJob<'a>> {
    let (_, pass) = planner.database_to_copy(name).ok()?;
    let found = DatabaseToCopy::job(&pass, &planner.observed.loads);
    found.filter(|observed| observed.job.metadata.deletion_timestamp.is_none())
}

/// Advances the restore into one server. Returns its progress, or `None` once the finished copy is in the report.
fn restore_dump<'a>(planner: &mut Planner<'a>, server: &Server<'a>) -> StepResult<Option<String>> {
    let name = server.name;
    let (to_copy, mut pass) = planner.database_to_copy(name)?;
    let outcome = to_copy.load(&mut pass, &planner.observed.loads, server.url(planner), servers::have_gates(planner));
    for write in pass.plan.writes {
        // The Job is an ordinary restore, which still needs the priority and the deadline of a rehearsal.
        if let Write::Create(object) = &write
            && let Ok(job) = json::from_value::<Job>(object)
        {
            planner.create_job(job, planner.step_timeout(RehearsalStep::Restore));
        } else {
            planner.plan.writes.push(write);
        }
    }
    match outcome {
        Load::Running(Progress::Waiting(why)) => {
            Ok(Some(format!("restoring the backup of {name} into a temporary server: {why}")))
        }
        Load::Running(_) => Ok(Some(format!("restoring the backup of {name} into a temporary server"))),
        Load::Done(backup) => {
            let taken_at = dump::begun(&backup).map(Time);
            let copy = DatabaseReport { name: name.into(), taken_at, backup: Some(backup), findings: None };
            planner.status.report.databases.push(copy);
            Ok(None)
        }
        Load::Failed(failure) => {
            let redact = |text: &str| log_tail::without_rows(text).replace(&planner.password(), "***");
            Err(no_copy(name, &redact(&failure.message), failure.hint.as_deref().map(redact).as_deref()))
        }
    }
}
