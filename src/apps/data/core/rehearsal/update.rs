//! The rehearsal of an update of images: all processes of the new release start on copies of the volumes and databases.
//!
//! In: the state of one pass. Out: its writes and findings. IO: none.
//!
//! The steps, the scratch servers and the isolation are those of any rehearsal. The live release is not started, and a
//! person may accept every objection, since an app may be unable to become healthy without the outside.
//!
//! | Module | Purpose |
//! |---|---|
//! | `volumes` | the copies of the volumes |
//! | `files` | the counts of their files, and whether most of them are lost |
//! | `processes` | starts the processes in their order, and judges their health |
//! | `names` | the name server by which they find each other |

mod files;
mod names;
mod processes;
mod volumes;

use bko_apps_core::api::RehearsalStep;
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::backup_stop;
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::render::rehearsal::mounted_volumes;
use bko_apps_core::validate::RELEASE;
use bko_workload::fields::MetadataExt as _;

pub(super) use self::names::{connect, start_name_server};
use self::processes::{Health, Scope};
pub(super) use self::volumes::copy_name;
use super::planner::{Planner, StepResult, StepState};
use super::{copies, migration, servers};

/// Advances one step.
pub(super) fn follow(planner: &mut Planner<'_>, step: RehearsalStep) -> StepResult<StepState> {
    match step {
        RehearsalStep::Backup => back_up(planner),
        RehearsalStep::Restore => restore(planner),
        RehearsalStep::Migrate => migrate(planner),
        _ => check(planner),
    }
}

/// The step that follows `Restore` or `Migrate`. It creates its Jobs itself, as their turns come.
pub(super) fn step_after(planner: &Planner<'_>, finished: RehearsalStep) -> RehearsalStep {
    let must_migrate = finished == RehearsalStep::Restore && planner.new.spec.processes.contains_key(RELEASE);
    if must_migrate { RehearsalStep::Migrate } else { RehearsalStep::Check }
}

/// Turns the failure of an update's rehearsal into a hold, unless it was cancelled, or the release command of a
/// deployer has failed.
pub(super) fn allow_acceptance(planner: &mut Planner<'_>) {
    if planner.is_update() && !planner.rehearsal.is_cancelled() {
        let is_limited = planner.rehearsal.spec.limited;
        for objection in &mut planner.status.report.objections {
            objection.fatal &= is_limited && objection.reason == migration::FAILED;
        }
    }
}

/// Whether the rehearsal copies this data. Data whose backups are off starts empty.
fn is_copied(planner: &Planner<'_>, data: &BackupSource) -> bool {
    let app = planner.observed.project.app.as_ref().map(|app| &app.spec);
    let has_disk = planner.config.backup.volumes && data.phase.as_deref() == Some("Bound");
    !data.is_opted_out(app) && (data.kind != DataKind::Volume || has_disk)
}

fn database(planner: &Planner<'_>, kind: AddonKind, name: &str) -> Option<BackupSource> {
    let observed = planner.observed;
    match kind {
        AddonKind::Postgres => {
            observed.databases.iter().find(|one| one.metadata.name() == name).map(BackupSource::from)
        }
        AddonKind::MariaDb => observed.mariadbs.iter().find(|one| one.metadata.name() == name).map(BackupSource::from),
        AddonKind::Redis | AddonKind::ObjectBucket => None,
    }
}

/// Whether a dump is restored into the scratch server of an add-on.
pub(super) fn has_dump(planner: &Planner<'_>, kind: AddonKind, name: &str) -> bool {
    database(planner, kind, name).is_some_and(|data| is_copied(planner, &data))
}

/// Waits for a new backup of all data. A volume whose backup would stop production uses its last one.
fn back_up(planner: &mut Planner<'_>) -> StepResult<StepState> {
    let (observed, mounted) = (planner.observed, mounted_volumes(&planner.new.spec));
    let volumes = observed.volumes.iter().filter(|volume| mounted.contains(volume.metadata.name()));
    let databases = planner.addons().into_iter().filter_map(|(kind, name)| database(planner, kind, name));
    let all = Vec::from_iter(volumes.map(BackupSource::from).chain(databases).filter(|data| is_copied(planner, data)));
    let (created, mut progress) = (planner.rehearsal.metadata.creation_timestamp.as_ref().map(|time| time.0), None);
    for data in &all {
        let app = observed.project.app.as_ref().filter(|_| data.kind == DataKind::Volume);
        let stops_app = app.is_some_and(|app| backup_stop::is_wanted(&app.spec, data.name(), &data.conditions));
        if !copies::ensure_backup(planner, data, created.filter(|_| !stops_app))? {
            progress = Some(format!("backing up the {} {} first", copies::noun(data), data.name()));
        }
    }
    Ok(copies::await_earlier_pods(planner, progress))
}

fn restore(planner: &mut Planner<'_>) -> StepResult<StepState> {
    let (volumes, databases) = (volumes::restore(planner)?, copies::restore(planner)?);
    let has_name_server = names::address(planner)?.is_some();
    Ok(match (volumes, databases) {
        (waiting @ StepState::Waiting(_), _) | (_, waiting @ StepState::Waiting(_)) => waiting,
        _ if has_name_server => StepState::Done,
        _ => StepState::Waiting("starting the temporary name server".into()),
    })
}

/// Starts the processes that the release command needs, and then that command.
fn migrate(planner: &mut Planner<'_>) -> StepResult<StepState> {
    if planner.job(migration::JOB).is_some() || planner.status.report.migration.is_some() {
        return migration::follow(planner);
    }
    Ok(match processes::advance(planner, Scope::BeforeCommand)? {
        Health::Waiting(progress) => StepState::Waiting(progress),
        Health::Failed => StepState::Done,
        Health::Healthy(_) => {
            migration::start(planner, None)?;
            StepState::Waiting("starting the release command".into())
        }
    })
}

/// Starts all processes. Once they have stayed healthy, it compares the files while they still run.
fn check(planner: &mut Planner<'_>) -> StepResult<StepState> {
    // The servers are checked first, so that an image that lost its server is not blamed.
    servers::all(planner)?;
    match processes::advance(planner, Scope::All)? {
        Health::Waiting(progress) => Ok(StepState::Waiting(progress)),
        Health::Failed => Ok(StepState::Done),
        Health::Healthy(checks) => {
            let state = files::compare(planner)?;
            if matches!(state, StepState::Done) {
                planner.status.report.checks = checks;
            }
            Ok(state)
        }
    }
}
