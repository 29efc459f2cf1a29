//! The restore point of a volume, which is a backup that is taken before a new image gets the files.

use bko_workload::fields::MetadataExt as _;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::MicroTime;

use super::Write;
use super::context::Pass;
use crate::api::{RestorePoint, Volume, VolumePhase, annotation};

/// Why data lacks the restore point that it should have.
pub(super) enum Lack {
    BackingUp,
    NotReady,
    Failed(String),
}

/// A point without a time, which says why the release may go on without one.
pub(super) fn missing(why: &str) -> RestorePoint {
    RestorePoint { missing: Some(why.into()), ..RestorePoint::default() }
}

/// Whether the installation, the volume or its app has switched its backups off.
pub(super) fn are_backups_off(pass: &Pass<'_>, volume: &Volume) -> bool {
    let own = volume.spec.backups.as_ref().and_then(|backups| backups.enabled);
    let of_app = pass.app.spec.volumes.get(volume.metadata.name()).and_then(|request| request.backups);
    !pass.config.backup.volumes || own.or(of_app) == Some(false)
}

/// Asks for a backup under the name `request`, and returns its point once it is verified.
pub(super) fn point(pass: &mut Pass<'_>, name: &str, request: &str, is_wanted: bool) -> Result<RestorePoint, Lack> {
    let Some(volume) = pass.observed.volumes.iter().find(|volume| volume.metadata.name() == name) else {
        return Ok(missing("the volume was not found"));
    };
    let status = volume.status.clone().unwrap_or_default();
    if are_backups_off(pass, volume) {
        return Ok(missing("its backups are off"));
    }
    let asked = volume.metadata.annotation(annotation::BACKUP_AT);
    let is_unanswered = asked.is_some() && asked != status.data.observed_backup_request.as_deref();
    match status.data.backups.iter().find(|backup| backup.request.as_deref() == Some(request)) {
        Some(backup) if backup.phase == "Proved" => {
            let time = backup.started_at.as_ref().map(|time| MicroTime(time.0));
            Ok(RestorePoint { time, backup: Some(backup.name.clone()), ..RestorePoint::default() })
        }
        _ if !is_wanted => Ok(missing("rollout.backup is false")),
        Some(backup) if backup.phase == "Running" => Err(Lack::BackingUp),
        Some(backup) => {
            let why = backup.message.as_deref().unwrap_or(&backup.phase);
            Err(Lack::Failed(format!("its backup {} is not verified: {why}", backup.name)))
        }
        None if status.phase != Some(VolumePhase::Bound) => Ok(missing("the volume has no disk")),
        // Somebody else may wait for the answer to that request.
        None if is_unanswered => Err(Lack::BackingUp),
        None if asked == Some(request) => Err(Lack::Failed("its backup is no longer listed".into())),
        None => {
            let mut volume = (**volume).clone();
            volume.metadata.set_annotation(annotation::BACKUP_AT, request);
            pass.write(Write::update(&volume));
            Err(Lack::BackingUp)
        }
    }
}
