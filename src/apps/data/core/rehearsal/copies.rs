//! The steps `Backup` and `Restore` of a rehearsal, which make a copy of each of the app's databases.
//!
//! In: the databases with their backups, the app's releases, and the restore Jobs. Out: a request for a backup where
//! the newest dump predates the last migration, and a Job that restores each dump into its scratch server. IO: none.

use bko_apps_core::api::{DatabaseReport, MariaDb, RehearsalStep, Release, ReleasePhase, Volume, annotation};
use bko_apps_core::backup_source::{BackupSource, Details};
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::validate::RELEASE;
use bko_base::json;
use bko_base::write::Write;
use bko_workload::fields::MetadataExt as _;
use jiff::Timestamp;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;

use super::planner::{Planner, StepResult, StepState, fail, is_database, no_copy};
use super::servers::{self, Readiness, Server};
use super::{log_tail, update};
use crate::backups::dump::{DatabaseToCopy, Load, load_mariadb};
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
        // An older dump may lack the column or the rows that a deployer's migration destroys.
        let created = planner.rehearsal.metadata.creation_timestamp.as_ref().map(|time| time.0);
        let since = created.filter(|_| planner.rehearsal.spec.limited).or_else(|| last_migration(planner));
        if to_copy.source.is_none() && !ensure_backup(planner, &BackupSource::from(to_copy.database), since)? {
            progress = Some(format!("backing up the database {name} first"));
        }
    }
    Ok(await_earlier_pods(planner, progress))
}

/// The state of the step `Backup`, given the `progress` of its backups.
pub(super) fn await_earlier_pods(planner: &Planner<'_>, mut progress: Option<String>) -> StepState {
    let may_wait = planner.age(planner.status.step_since.as_ref()) <= planner.step_timeout(RehearsalStep::Clear);
    if planner.observed.has_earlier_pods && may_wait {
        progress.get_or_insert_with(|| "waiting for the previous rehearsal's pods to stop".into());
    }
    progress.map_or(StepState::Done, StepState::Waiting)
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

/// Returns whether data has a backup to restore, and requests one if none was taken `since` that time. If that backup
/// fails, an older one is accepted, except for the release of a deployer.
pub(super) fn ensure_backup(
    planner: &mut Planner<'_>,
    data: &BackupSource,
    since: Option<Timestamp>,
) -> StepResult<bool> {
    let (backups, request) = (&data.data.backups, format!("rehearsal {}", planner.uid()));
    let newest = data.data.last_good_backup.as_ref().map(|time| time.0);
    if newest.is_some() && newest >= since {
        return Ok(true);
    }
    let (name, noun) = (data.name(), noun(data));
    let why = match backups.iter().find(|backup| backup.request.as_ref() == Some(&request)) {
        Some(answer) if answer.phase == PROVED => return Ok(true),
        Some(answer) if answer.ended_at.is_none() => return Ok(false),
        Some(answer) => format!("the backup {} is {}", answer.name, answer.phase.to_lowercase()),
        None if !matches!(data.phase.as_deref(), Some("Ready" | "Bound")) => format!("the {noun} is not ready"),
        None => {
            // Somebody else's pending request must not be overwritten, and a running backup may be enough.
            if data.unanswered_request().is_none() && backups.first().is_none_or(|backup| backup.ended_at.is_some()) {
                request_backup(planner, data, request)?;
            }
            return Ok(false);
        }
    };
    let message = format!("the {noun} {name} has no verified backup to copy: {why}");
    let hint = format!("run `bko-install app {} backups {name}` for details", data.kind.verb());
    let older = newest.filter(|_| !planner.rehearsal.spec.limited);
    older.map(|_| true).ok_or_else(|| fail("NoCopy", &message, Some(&hint)))
}

/// What messages call a database or a volume.
pub(super) fn noun(data: &BackupSource) -> &'static str {
    if data.kind.is_database() { "database" } else { "volume" }
}

fn request_backup(planner: &mut Planner<'_>, data: &BackupSource, request: String) -> StepResult {
    let mut metadata = data.metadata.clone();
    metadata.set_annotation(annotation::BACKUP_AT, &request);
    match &data.details {
        Details::Volume(volume) => {
            planner.plan.writes.push(Write::update(&Volume { metadata, ..Volume::clone(volume) }))
        }
        _ if data.kind == DataKind::MariaDb => {
            let database = MariaDb { metadata, ..planner.mariadb(data.name())?.clone() };
            planner.plan.writes.push(Write::update(&database));
        }
        _ => planner.plan.backups.push((data.metadata.clone(), request)),
    }
    Ok(())
}

/// Waits until the temporary servers that replace the app's add-ons are ready, and each database's dump is restored.
pub(super) fn restore(planner: &mut Planner<'_>) -> StepResult<StepState> {
    let mut progress = None;
    for (kind, name) in planner.addons() {
        let has_dump = if planner.is_update() { update::has_dump(planner, kind, name) } else { is_database(kind) };
        let needs_dump = has_dump && !is_restored(planner, &report_name(kind, name));
        match servers::find(planner, kind, name)? {
            Readiness::Starting(waiting) if needs_dump && is_database(kind) => {
                progress = restore_early(planner, kind, name)?.or(progress).or(Some(waiting));
            }
            Readiness::Starting(waiting) => progress = progress.or(Some(waiting)),
            Readiness::Ready(_) if !needs_dump => {}
            Readiness::Ready(server) => progress = restore_dump(planner, &server)?.or(progress),
        }
    }
    Ok(progress.map_or(StepState::Done, StepState::Waiting))
}

/// The name of a database in the report. A MariaDB may have the name of a PostgreSQL database.
pub(crate) fn report_name(kind: AddonKind, name: &str) -> String {
    if is_database(kind) { name.into() } else { format!("{name} ({kind})") }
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
    let (mut pass, jobs, url) = (planner.addon_pass(server.kind, name), &planner.observed.loads, server.url(planner));
    let outcome = if is_database(server.kind) {
        planner.database_to_copy(name)?.0.load(&mut pass, jobs, url, servers::have_gates(planner))
    } else {
        load_mariadb(planner.mariadb(name)?, &mut pass, jobs, url)
    };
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
            let copy =
                DatabaseReport { name: report_name(server.kind, name), taken_at, backup: Some(backup), findings: None };
            planner.status.report.databases.push(copy);
            Ok(None)
        }
        Load::Failed(failure) => {
            let redact = |text: &str| log_tail::without_rows(text).replace(&planner.password(), "***");
            Err(no_copy(name, &redact(&failure.message), failure.hint.as_deref().map(redact).as_deref()))
        }
    }
}
