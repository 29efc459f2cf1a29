//! Fails a Volume whose data has vanished, and gives up its disk once a person has answered. See [`data_loss`].

use bko_workload::fields::MetadataExt as _;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;

use super::context::{Pass, State};
use super::{Write, status};
use crate::api::{AppPhase, READY, RESTORED, Volume, VolumePhase, VolumeStatus};
use crate::data_kind::DataKind;
use crate::data_loss::{self, Cause, DATA_LOST, FOLDER_LOST, FOLDER_SEEN, REPLACING_DISK};

fn conditions(volume: &Volume) -> &[Condition] {
    volume.status.as_ref().map_or(&[], |status| &status.conditions)
}

/// Takes over the Volume's claim and status while its data is lost. Returns whether it has done so.
pub(super) fn keep(pass: &mut Pass<'_>, volume: &Volume, claim: Option<&PersistentVolumeClaim>) -> bool {
    let was_bound = volume.status.as_ref().is_some_and(|status| status.phase == Some(VolumePhase::Bound));
    let (mut all, name) = (conditions(volume).to_vec(), volume.metadata.name());
    let loss = data_loss::find(conditions(volume));
    // Nothing shows what a claim holds that somebody has put in the place of a deleted one.
    let was_deleted = loss.is_some_and(|loss| loss.reason == Cause::ClaimDeleted.reason());
    let cause = match claim {
        Some(claim) if !was_deleted && (loss.is_none() || !is_terminating(claim)) => damage(pass, volume, claim),
        _ => (was_bound || loss.is_some()).then_some(Cause::ClaimDeleted),
    };
    let (phase, reason, message) = match cause {
        // The claim of an earlier Volume of this name must not count as this one's disk.
        None if loss.is_none() => return !was_bound && claim.is_some_and(is_terminating),
        None => {
            all.retain(|condition| condition.type_ != DATA_LOST);
            (VolumePhase::Pending, "Pending", "the volume's disk is back".to_owned())
        }
        Some(_) if data_loss::is_answered(&volume.metadata, &all) => {
            if give_up(pass, volume, claim) {
                data_loss::start_over(&mut all);
            }
            (VolumePhase::Pending, REPLACING_DISK, "the volume's old disk is being given up".to_owned())
        }
        Some(cause) => {
            let loss = cause.condition(DataKind::Volume, pass.name, name, pass.now);
            let message = loss.message.clone();
            bko_base::condition::set(&mut all, loss);
            (VolumePhase::Failed, DATA_LOST, message)
        }
    };
    let ready = status::ready(&all, false, reason, &message, pass.now);
    let status = Some(VolumeStatus {
        phase: Some(phase),
        conditions: ready.into_iter().chain(all.into_iter().filter(|other| other.type_ != READY)).collect(),
        observed_generation: volume.metadata.generation,
        ..volume.status.clone().unwrap_or_default()
    });
    if status != volume.status {
        pass.write(Write::status(&Volume { status, ..volume.clone() }));
    }
    true
}

fn is_terminating(claim: &PersistentVolumeClaim) -> bool {
    claim.metadata.deletion_timestamp.is_some()
}

fn has_lost_its_disk(claim: &PersistentVolumeClaim) -> bool {
    claim.status.as_ref().is_some_and(|status| status.phase.as_deref() == Some("Lost"))
}

/// What is wrong with a claim that exists. A volume without backups is scratch space, which its app may wipe.
fn damage(pass: &Pass<'_>, volume: &Volume, claim: &PersistentVolumeClaim) -> Option<Cause> {
    if has_lost_its_disk(claim) {
        return Some(Cause::ClaimDeleted);
    }
    let own = volume.spec.backups.as_ref().and_then(|backups| backups.enabled);
    let requested = pass.app.spec.volumes.get(volume.metadata.name()).and_then(|request| request.backups);
    let is_scratch = own.or(requested) == Some(false);
    Cause::of_claim(&claim.metadata).filter(|cause| *cause != Cause::Wiped || !is_scratch)
}

/// Deletes the claim, and returns whether it is gone. Without a restore, a disk that works stays with its new files.
fn give_up(pass: &mut Pass<'_>, volume: &Volume, claim: Option<&PersistentVolumeClaim>) -> bool {
    let Some(claim) = claim else { return true };
    if is_terminating(claim) {
        return false;
    }
    let is_broken = has_lost_its_disk(claim) || Cause::of_claim(&claim.metadata) == Some(Cause::FolderMissing);
    if volume.spec.recovery.is_some() || is_broken {
        pass.write(Write::delete(claim));
        return false;
    }
    let mut accepted = claim.clone();
    if let Some(annotations) = &mut accepted.metadata.annotations {
        annotations.retain(|key, _| ![FOLDER_SEEN, FOLDER_LOST].contains(&key.as_str()));
    }
    if accepted != *claim {
        pass.write(Write::update(&accepted));
    }
    accepted == *claim
}

/// The state of an app that mounts this volume, from the loss of its data until the end of its restore.
pub(super) fn awaited(volume: &Volume) -> Option<State> {
    let conditions = conditions(volume);
    let is_being_refilled = volume.metadata.annotation(data_loss::ANSWER).is_some()
        && volume.spec.recovery.is_some()
        && !bko_base::condition::is_true(conditions, RESTORED);
    if data_loss::find(conditions).is_none() && !is_being_refilled {
        return None;
    }
    let why = bko_base::condition::find(conditions, READY).map_or("", |ready| ready.message.as_str());
    let message = format!("the processes that mount volume {} are stopped: {why}", volume.metadata.name());
    Some(match volume.status.as_ref().and_then(|status| status.phase) {
        Some(VolumePhase::Failed) => State::new(AppPhase::Failed, DATA_LOST, message),
        _ => State::new(AppPhase::Pending, "WaitingForData", message),
    })
}
