//! Copies the volumes for the rehearsal of an update.
//!
//! In: the project's Volumes. Out: a Volume for each that the new release mounts. IO: none.
//!
//! A copy is an ordinary Volume with `spec.recovery`, so the usual restore fills it, and no pod of the rehearsal comes
//! near the backups. It belongs to the Rehearsal, and its data is deleted with it.

use bko_apps_core::api::{
    DataBackups, DataRecovery, DeletionPolicy, READY, RESTORED, Volume, VolumePhase, VolumeReport, VolumeSpec,
};
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::facts::VERIFIED_ORIGIN;
use bko_apps_core::render::rehearsal::mounted_volumes;
use bko_base::condition;
use bko_base::write::Write;
use bko_workload::fields::MetadataExt as _;

use super::{files, is_copied};
use crate::pass::hash;
use crate::rehearsal::planner::{Planner, StepResult, StepState, Stop, fail};

/// The name of a volume's copy. No other attempt has it, so the copy never gets a disk that exists.
pub(in crate::rehearsal) fn copy_name(planner: &Planner<'_>, volume: &str) -> String {
    let attempt = planner.status.started_at.as_ref().map_or(0, |time| time.0.as_second());
    format!("rehearsal-{}", hash(&format!("{} {attempt} {volume}", planner.uid())))
}

/// Creates the copies, and waits until each is restored and its files are counted.
pub(super) fn restore(planner: &mut Planner<'_>) -> StepResult<StepState> {
    let (new, mut progress) = (planner.new, None);
    for name in mounted_volumes(&new.spec) {
        if planner.status.report.volumes.iter().all(|copied| copied.name != name) {
            progress = advance(planner, name)?.or(progress);
        }
    }
    Ok(progress.map_or(StepState::Done, StepState::Waiting))
}

/// Returns the progress of one copy, or `None` once it can be used.
fn advance(planner: &mut Planner<'_>, name: &str) -> StepResult<Option<String>> {
    let observed = planner.observed;
    let find = |name: &str| observed.volumes.iter().find(|volume| volume.metadata.name() == name);
    let restoring = format!("restoring the backup of the volume {name} into a copy");
    let Some(copy) = find(&copy_name(planner, name)) else {
        let copy = new_copy(planner, find(name).ok_or_else(|| no_copy(name, "it does not exist"))?);
        planner.plan.writes.push(Write::create(&copy));
        return Ok(Some(restoring));
    };
    let Some(status) = &copy.status else { return Ok(Some(restoring)) };
    let message = |type_: &str| condition::find(&status.conditions, type_).map_or("", |found| found.message.as_str());
    if status.phase == Some(VolumePhase::Failed) {
        return Err(no_copy(name, message(READY)));
    } else if copy.spec.recovery.is_none() {
        return Ok(None);
    } else if !condition::is_true(&status.conditions, RESTORED) {
        return Ok(Some(restoring));
    }
    let Some(census) = files::count_before(planner, name)? else {
        return Ok(Some(format!("counting the files in the copy of the volume {name}")));
    };
    planner.status.report.volumes.push(VolumeReport {
        name: name.into(),
        backup: message(VERIFIED_ORIGIN).into(),
        files_before: files::signed(census.files),
        bytes_before: files::signed(census.bytes),
        ..VolumeReport::default()
    });
    Ok(None)
}

/// A Volume like the original, which begins from its newest verified backup, or else empty.
fn new_copy(planner: &Planner<'_>, original: &Volume) -> Volume {
    let name = original.metadata.name();
    let recovery = DataRecovery { from: name.into(), ..DataRecovery::default() };
    let spec = VolumeSpec {
        from_snapshot: None,
        deletion_policy: DeletionPolicy::Delete,
        backups: Some(DataBackups { enabled: Some(false), ..DataBackups::default() }),
        recovery: is_copied(planner, &BackupSource::from(original)).then_some(recovery),
        ..original.spec.clone()
    };
    let mut metadata = planner.metadata("");
    metadata.name = Some(copy_name(planner, name));
    Volume { metadata, spec, status: None }
}

fn no_copy(volume: &str, why: &str) -> Stop {
    // The rest of a Volume's message is advice for one that stays.
    let why = ["; the restore will be retried", "; to start empty"]
        .into_iter()
        .fold(why, |why, advice| why.split_once(advice).map_or(why, |(cause, _)| cause));
    let hint = "a copy needs as much disk space and storage quota as its volume";
    fail("NoCopy", &format!("the volume {volume} cannot be copied: {why}"), Some(hint))
}
