//! Stops the app for the last backup before an update, so that the backup holds every acknowledged write.
//!
//! It does so only if a new image may convert data: a volume that it writes to, a database, or the volume of a process
//! that it starts `after`. Otherwise the old instances keep serving, and return by the ordinary rollback.

use std::collections::BTreeSet;

use bko_base::condition;
use bko_workload::fields::MetadataExt as _;

use super::{copies, enter, in_progress, processes};
use crate::api::{AppPhase, OnFailure, Release, ReleaseSpec, RolloutFailure, UpdateStage, UpdateStatus};
use crate::backup_source::BackupSource;
use crate::data_kind::DataKind;
use crate::reconcile::context::{POLL_INTERVAL, Pass, State, Step, Stop};
use crate::reconcile::{attempts, new_images, quota, rollout};
use crate::validate::order;

/// The app is not stopped if its last backups have taken longer than so many minutes together.
const LONGEST_EXPECTED_MINUTES: i64 = 5;
/// After so many minutes without the backups, the release fails and the app starts again.
const TIMEOUT_MINUTES: i64 = 15;
/// Why the data of a failed rollout stays if the App holds it.
pub(super) const IS_HELD: &str = "rollout.onFailure is hold";

/// Decides about the stop, and carries it out. Returns a state while the backups must not begin.
pub(in crate::reconcile) fn before_backup(pass: &mut Pass<'_>, release: &Release) -> Step<Option<State>> {
    let stage = in_progress(pass, release).map(|update| update.stage);
    let Some(stage @ (UpdateStage::Preparing | UpdateStage::Stopped)) = stage else { return Ok(None) };
    let (Some(live), Some(volumes)) = (pass.release(pass.status.live_release), new_images::at_risk(pass, release))
    else {
        return Err(enter(pass, UpdateStage::Rolling, "the app kept running during the update"));
    };
    let number = release.spec.number;
    let awaited = if stage == UpdateStage::Preparing {
        // A restored cluster may have the points of an earlier start, and writes that are later than them.
        if !release.restore_points().is_empty() {
            return Err(enter(pass, UpdateStage::Rolling, "the app ran again after the backup"));
        }
        let sources = sources(pass, &release.spec, &volumes);
        if let Some(why) = obstacle(pass, live, &release.spec, &sources) {
            return Err(enter(pass, UpdateStage::Rolling, &why));
        }
        match (processes::run(pass, &release.spec)?, sources.iter().find(|source| is_backing_up(source))) {
            (Some(run), _) if pass.age(run.metadata.creation_timestamp.as_ref()) > pass.rollout_deadline() => {
                let why = format!("the pod {} kept running during the update", run.metadata.name());
                return Err(enter(pass, UpdateStage::Rolling, &why));
            }
            (Some(run), _) => format!("the pod {} to end", run.metadata.name()),
            (None, Some(source)) => format!("an earlier backup of {} {}", source.kind, source.name()),
            (None, None) => return Err(enter(pass, UpdateStage::Stopped, "")),
        }
    } else if !release.restore_points().is_empty() {
        let converted = converted_volumes(&live.spec, &release.spec);
        let mut missing = release.restore_points().iter().filter(|point| point.time.is_none());
        let needed = missing.find(|point| point.data_kind().is_database() || converted.contains(&*point.database));
        return Err(match needed {
            Some(point) => enter(pass, UpdateStage::Rolling, &format!("{} {point}", point.data_kind())),
            None => enter(pass, UpdateStage::Starting, ""),
        });
    } else if processes::have_stopped(pass)? {
        return Ok(None);
    } else {
        "the app to stop for its last backup".to_owned()
    };
    pass.again(POLL_INTERVAL);
    Ok(Some(State::new(AppPhase::Pending, "WaitingForBackup", format!("v{number} is waiting for {awaited}"))))
}

/// Fails the release if the app has been stopped for too long.
pub(super) fn enforce_timeout(pass: &mut Pass<'_>, release: &Release, update: &UpdateStatus) -> Step {
    if pass.age(Some(&update.since)) < TIMEOUT_MINUTES * 60 || !release.restore_points().is_empty() {
        return Ok(());
    }
    let message = format!("the last backup did not finish within {TIMEOUT_MINUTES} minutes, so the app starts again");
    let (release, reason) = (release.spec.number, "RestorePointFailed".into());
    let failure = RolloutFailure { release, reason, message, ..RolloutFailure::default() };
    rollout::record(pass.app, &mut pass.status, failure, pass.now);
    Err(Stop::Commit)
}

/// The volumes that a new image writes to.
fn converted_volumes<'a>(live: &ReleaseSpec, new: &'a ReleaseSpec) -> BTreeSet<&'a str> {
    let changed = processes::changed(live, new).into_iter().filter_map(|name| new.processes.get(name));
    changed.flat_map(new_images::written).collect()
}

/// Whether a new image may migrate this data over the network as it starts. A cron job does not run during a rollout.
fn is_reached(live: &ReleaseSpec, new: &ReleaseSpec, source: &BackupSource) -> bool {
    let is_started = |name: &str| new.processes.get(name).is_some_and(|process| process.schedule.is_none());
    processes::changed(live, new).into_iter().filter(|name| is_started(name)).any(|name| {
        let servers = order::needed(&new.processes, name).into_iter().filter_map(|other| new.processes.get(other));
        source.kind.is_database() || servers.flat_map(new_images::written).any(|volume| volume == source.name())
    })
}

/// The data that gets restore points.
fn sources(pass: &Pass<'_>, new: &ReleaseSpec, volumes: &BTreeSet<&str>) -> Vec<BackupSource> {
    let addons = new.bindings.iter().filter_map(|one| Some((DataKind::from(one.addon_kind()?), one.name.as_str())));
    let volumes = volumes.iter().map(|name| (DataKind::Volume, *name));
    let all = addons.filter(|(kind, _)| kind.is_database()).chain(volumes);
    all.filter_map(|(kind, name)| BackupSource::read(kind, &copies::find(pass, kind, name)?).ok()).collect()
}

fn is_backing_up(source: &BackupSource) -> bool {
    source.data.backups.first().is_some_and(|backup| backup.phase == "Running")
}

/// The seconds that the last verified backup has taken. A database with a log needs none for its restore point.
fn expected_seconds(source: &BackupSource) -> Option<i64> {
    let last = source.data.backups.iter().find(|backup| backup.phase == "Proved")?;
    let seconds = last.ended_at.as_ref()?.0.as_second() - last.started_at.as_ref()?.0.as_second();
    (!condition::is_true(&source.conditions, "Log")).then_some(seconds)
}

/// Why the app is not stopped, so that a failure will return no data.
fn obstacle(pass: &Pass<'_>, live: &Release, new: &ReleaseSpec, sources: &[BackupSource]) -> Option<String> {
    let converted = converted_volumes(&live.spec, new);
    let is_converted = |source: &&BackupSource| source.kind == DataKind::Volume && converted.contains(source.name());
    let is_left_out = |source: &&BackupSource| {
        source.kind == DataKind::Volume && (!pass.config.backup.volumes || source.is_opted_out(Some(&pass.app.spec)))
    };
    let seconds: i64 = sources.iter().filter(|source| !is_left_out(source)).filter_map(expected_seconds).sum();
    let is_at_risk =
        |source: &BackupSource| is_converted(&source) || (!is_left_out(&source) && is_reached(&live.spec, new, source));
    let why = if !sources.iter().any(is_at_risk) {
        "the old instances kept accepting writes after the backup".into()
    } else if let Some(volume) = sources.iter().filter(is_converted).find(is_left_out) {
        format!("the backups of volume {} are off", volume.name())
    } else if let Some(database) = sources.iter().find(|source| source.database().is_external()) {
        format!("{} {} is external, and others may write to it", database.kind, database.name())
    } else if pass.app.spec.rollout.on_failure == Some(OnFailure::Hold) {
        IS_HELD.into()
    } else if !attempts::running(pass, live).has_images_of(&live.spec) {
        "an image of an earlier failed release had already used it".into()
    } else if quota::check(pass, &live.spec.processes).is_err() {
        "the app exceeds its quota, so it could not be stopped for the backup".into()
    } else if seconds > LONGEST_EXPECTED_MINUTES * 60 {
        format!("its backups take more than {LONGEST_EXPECTED_MINUTES} minutes, so the app kept running during them")
    } else {
        return None;
    };
    Some(why)
}
