//! The claim of each Volume. It outlives the Volume, unless that says otherwise.

use std::borrow::Borrow;
use std::collections::BTreeMap;

use bko_base::condition;
use bko_workload::fields::MetadataExt as _;
use bko_workload::{job, parts};
use jiff::Timestamp;
use k8s_openapi::api::batch::v1::Job;
use k8s_openapi::api::core::v1::{
    PersistentVolumeClaim, PersistentVolumeClaimSpec, PodSpec, TypedLocalObjectReference,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{Condition, ObjectMeta};

use super::context::{Pass, State, owns};
use super::{Write, status};
use crate::api::{
    AccessMode, AppPhase, DeletionPolicy, Mount, Process, READY, RESTORED, RESTORING, Release, Volume, VolumePhase,
    VolumeStatus, annotation, label,
};
use crate::mounts::inherited;
use crate::quantity::millis;
use crate::validate::Problem;
use crate::{claims, deletion, project, quota_refusal, render};

const REFUSED: &str = "ClaimRefused";
/// Before a claim that was refused is written again.
const REFUSED_SECONDS: u32 = 300;

fn find<'a>(pass: &Pass<'a>, name: &str) -> Option<&'a Volume> {
    find_among(&pass.observed.volumes, name)
}

fn find_among<'a, V: Borrow<Volume>>(volumes: &'a [V], name: &str) -> Option<&'a Volume> {
    let mut all = volumes.iter().map(<V as Borrow<Volume>>::borrow);
    all.find(|volume| volume.metadata.deletion_timestamp.is_none() && volume.metadata.name.as_deref() == Some(name))
}

/// The name of the first volume that limits a process to one instance. A volume that does not exist yet counts.
pub fn unshared_volume<'a, V: Borrow<Volume>>(process: &'a Process, volumes: &[V]) -> Option<&'a str> {
    process.volumes.iter().map(|mount| mount.name.as_str()).find(|name| is_on_one_node(volumes, name))
}

/// Whether a process mounts a volume that takes one instance.
pub(super) fn is_single(pass: &Pass<'_>, process: &Process) -> bool {
    unshared_volume(process, &pass.observed.volumes).is_some()
}

fn is_on_one_node<V: Borrow<Volume>>(volumes: &[V], name: &str) -> bool {
    find_among(volumes, name).is_none_or(|volume| volume.spec.access_mode == AccessMode::ReadWriteOnce)
}

/// Keeps the pod of a process beside those with which it shares a volume that only one node can mount. Among several
/// nodes, a release command or a cron job can follow only the first of the processes whose volumes it has.
pub(super) fn colocate(pass: &Pass<'_>, pod: Option<&mut PodSpec>, release: &Release, name: &str) {
    let (Some(pod), Some(process)) = (pod, release.spec.processes.get(name)) else { return };
    let mounts = inherited::of_process(&release.spec, name, process);
    let (mut neighbours, distant) =
        render::neighbours(&release.spec, &mounts, |volume| is_on_one_node(&pass.observed.volumes, volume));
    neighbours.insert(name);
    if neighbours.len() > 1 {
        render::beside(pod, &neighbours);
    }
    if pass.observed.nodes > 1 {
        distant.into_iter().for_each(|volume| render::withhold(pod, volume));
    }
}

fn mounted_by(processes: &BTreeMap<String, Process>, volume: &str) -> Vec<String> {
    let mounting = processes.iter().filter(|(_, process)| process.volumes.iter().any(|mount| mount.name == volume));
    mounting.map(|(name, _)| name.clone()).collect()
}

/// Whether the volumes of these processes exist.
pub(super) fn check(pass: &Pass<'_>, processes: &BTreeMap<String, Process>) -> Result<(), Problem> {
    for (user, process) in processes {
        if let Some(Mount { name, .. }) = process.volumes.iter().find(|mount| find(pass, &mount.name).is_none()) {
            let fix = format!("run `app volumes create {name} --size 1Gi`");
            let message = format!("{user} mounts volume \"{name}\", which does not exist: {fix}");
            return Err(Problem::new("VolumeMissing", message));
        }
    }
    Ok(())
}

fn conditions(volume: &Volume) -> &[Condition] {
    volume.status.as_ref().map_or(&[], |status| &status.conditions)
}

/// Its conditions with a new `Ready`. The others are those of its backups.
fn with_ready(volume: &Volume, ready: Vec<Condition>) -> Vec<Condition> {
    ready.into_iter().chain(conditions(volume).iter().filter(|other| other.type_ != READY).cloned()).collect()
}

/// Phase, reason and message of a volume that does not hold its `spec.recovery` yet.
fn unfilled(volume: &Volume) -> Option<(VolumePhase, &str, &str)> {
    volume.spec.recovery.as_ref()?;
    match condition::find(conditions(volume), RESTORED) {
        Some(told) if told.status == "True" => None,
        Some(told) if told.reason == RESTORING => Some((VolumePhase::Restoring, RESTORING, told.message.as_str())),
        Some(told) => Some((VolumePhase::Failed, told.reason.as_str(), told.message.as_str())),
        None => Some((VolumePhase::Restoring, RESTORING, "about to be restored from a backup")),
    }
}

/// The state of an app while these processes, which are called `who`, mount a volume that lacks its data.
pub(super) fn awaited(pass: &Pass<'_>, processes: &BTreeMap<String, Process>, who: &str) -> Option<State> {
    let mounts = processes.values().flat_map(|process| &process.volumes);
    let open = mounts.filter_map(|mount| Some((&mount.name, unfilled(find(pass, &mount.name)?)?)));
    let (name, (phase, _, why)) = open.min_by_key(|(_, (phase, ..))| *phase != VolumePhase::Failed)?;
    let message = format!("{who} is waiting for volume {name}: {why}");
    Some(match phase {
        VolumePhase::Failed => State::new(AppPhase::Failed, "DataMissing", message),
        _ => State::new(AppPhase::Pending, "WaitingForData", message),
    })
}

/// Whether the claim for this spec was refused a short while ago.
fn is_refused(pass: &Pass<'_>, volume: &Volume) -> bool {
    let current = volume.status.iter().filter(|status| status.observed_generation == volume.metadata.generation);
    let mut refusals = current.flat_map(|status| &status.conditions).filter(|ready| ready.reason == REFUSED);
    refusals.any(|ready| pass.age(Some(&ready.last_transition_time)) < REFUSED_SECONDS.into())
}

/// The write for a Volume whose claim the API server refuses. Passes then leave the claim alone for a while, so that
/// it holds nothing else back.
pub fn claim_refused(volume: &Volume, message: &str, now: Timestamp) -> Write {
    let excess = quota_refusal::describe(message);
    let message = excess.as_deref().unwrap_or(message);
    let status = VolumeStatus {
        phase: Some(VolumePhase::Failed),
        conditions: with_ready(volume, status::ready(&[], false, REFUSED, message, now)),
        observed_generation: volume.metadata.generation,
        ..volume.status.clone().unwrap_or_default()
    };
    Write::status(&Volume { status: Some(status), ..volume.clone() })
}

fn claims_of(run: &Job) -> impl Iterator<Item = &str> {
    let pod = run.spec.as_ref().and_then(|spec| spec.template.spec.as_ref());
    let volumes = pod.into_iter().flat_map(|pod| pod.volumes.iter().flatten());
    volumes.filter_map(|volume| Some(volume.persistent_volume_claim.as_ref()?.claim_name.as_str()))
}

fn is_being_deleted(pass: &Pass<'_>, claim: &str) -> bool {
    pass.observed.claims.iter().any(|live| live.metadata.name() == claim && live.metadata.deletion_timestamp.is_some())
}

/// Whether a Job would mount a volume that is losing its disk, or has not got its data back.
pub(super) fn lacks_data(pass: &Pass<'_>, run: &Job) -> bool {
    claims_of(run).any(|claim| {
        let volume = claim.strip_prefix(&project::claim("")).and_then(|name| find(pass, name));
        is_being_deleted(pass, claim) || volume.and_then(super::lost_volumes::awaited).is_some()
    })
}

/// Deletes the ended runs that have mounted a claim which is being deleted, since even their pods keep it. A process
/// with `once` runs again when the volume is back.
fn free_deleted_claims(pass: &mut Pass<'_>) {
    let observed = pass.observed;
    // This Job is the only record that the release command has run.
    let coming = pass.coming_release().and_then(|release| pass.job_of(&release.metadata));
    for run in observed.jobs.iter().filter(|run| job::end(run).is_some()) {
        let is_record = coming.is_some_and(|own| own.metadata.uid == run.metadata.uid);
        let is_run = run.metadata.label(label::PROCESS).is_some() && !is_record;
        if is_run && claims_of(run).any(|claim| is_being_deleted(pass, claim)) {
            pass.delete(run);
        }
    }
}

/// Whether somebody has asked to delete the data of a volume.
fn is_to_be_erased(pass: &Pass<'_>, volume: &Volume) -> bool {
    volume.metadata.annotation(deletion::ERASE).is_some_and(|request| request == deletion::erase_request(pass.app))
}

/// Whether the App mounts a volume, or a release that runs, is rolling out or would return after a failure.
fn is_in_use(pass: &Pass<'_>, volume: &str) -> bool {
    let releases = [pass.status.target_release, pass.status.live_release].map(|number| pass.release(number));
    let mut all =
        releases.into_iter().flatten().map(|release| &release.spec.processes).chain([&pass.app.spec.processes]);
    all.any(|processes| !mounted_by(processes, volume).is_empty())
}

/// Removes the request for a volume that is in use, so that it cannot later delete what the app writes now.
fn withdraw_erasure(pass: &mut Pass<'_>, volume: &Volume) {
    let mut kept = volume.clone();
    kept.metadata.annotations.get_or_insert_default().remove(deletion::ERASE);
    pass.write(Write::update(&kept));
}

/// Deletes the claim, and then says so in the status. The caller that waits for this deletes the Volume.
fn erase(pass: &mut Pass<'_>, volume: &Volume, claim: Option<&PersistentVolumeClaim>) {
    if let Some(claim) = claim.filter(|claim| claim.metadata.deletion_timestamp.is_none()) {
        pass.delete(claim);
        return;
    }
    let message = "the volume's data was deleted on request, and the volume can be deleted";
    let status = Some(VolumeStatus {
        phase: Some(VolumePhase::Pending),
        conditions: with_ready(volume, status::ready(conditions(volume), false, deletion::ERASED, message, pass.now)),
        observed_generation: volume.metadata.generation,
        ..volume.status.clone().unwrap_or_default()
    });
    if status != volume.status {
        pass.write(Write::status(&Volume { status, ..volume.clone() }));
    }
}

pub(super) fn keep(pass: &mut Pass<'_>) {
    free_deleted_claims(pass);
    for volume in pass.observed.volumes.iter().filter(|volume| volume.metadata.deletion_timestamp.is_none()) {
        let name = volume.metadata.name.as_deref().unwrap_or_default();
        let live = pass.observed.claims.iter().find(|claim| claim.metadata.name == Some(project::claim(name)));
        if is_to_be_erased(pass, volume) {
            if is_in_use(pass, name) {
                withdraw_erasure(pass, volume);
            } else {
                erase(pass, volume, live.map(AsRef::as_ref));
            }
            continue;
        }
        if is_refused(pass, volume) {
            pass.again(REFUSED_SECONDS.into());
            continue;
        }
        if let Some(leftover) = live.filter(|claim| claims::is_leftover(claim, &volume.metadata)) {
            // This deletion fails if the claim has been bound since it was read.
            if leftover.metadata.deletion_timestamp.is_none() {
                pass.write(Write::delete(leftover.as_ref()));
            }
            continue;
        }
        if super::lost_volumes::keep(pass, volume, live.map(AsRef::as_ref)) {
            continue;
        }
        let wanted = claim(pass, volume, name);
        match live.map(|live| changed(live, volume, &wanted.metadata)) {
            None => pass.write(Write::create(&wanted)),
            Some(Some(claim)) => pass.write(Write::update(&claim)),
            Some(None) => {}
        }
        let (phase, message) = match live.and_then(|claim| claim.status.as_ref()?.phase.as_deref()) {
            Some("Bound") => (VolumePhase::Bound, ""),
            _ if volume.spec.from_snapshot.is_some() => (VolumePhase::Restoring, ""),
            _ => (VolumePhase::Pending, "most storage classes create the disk when a process first mounts the volume"),
        };
        let plain = format!("{phase:?}");
        let (phase, reason, message) = unfilled(volume).unwrap_or((phase, plain.as_str(), message));
        let ready = status::ready(conditions(volume), phase == VolumePhase::Bound, reason, message, pass.now);
        let running = pass.release(pass.status.target_release);
        let status = Some(VolumeStatus {
            phase: Some(phase),
            conditions: with_ready(volume, ready),
            observed_generation: volume.metadata.generation,
            mounted_by: running.map(|release| mounted_by(&release.spec.processes, name)).unwrap_or_default(),
            data: volume.status.as_ref().map(|status| status.data.clone()).unwrap_or_default(),
        });
        if status != volume.status {
            pass.write(Write::status(&Volume { status, ..Volume::clone(volume) }));
        }
    }
}

fn claim(pass: &Pass<'_>, volume: &Volume, name: &str) -> PersistentVolumeClaim {
    let spec = &volume.spec;
    let mut metadata = render::labelled(render::owned_by(volume, pass.name, project::claim(name)), label::VOLUME, name);
    metadata.owner_references.take_if(|_| spec.deletion_policy == DeletionPolicy::Retain);
    metadata.annotations = unfilled(volume).map(|_| [(annotation::UNFILLED.into(), "true".into())].into());
    let api_group = Some("snapshot.storage.k8s.io".into());
    let snapshot = |name| TypedLocalObjectReference { api_group, kind: "VolumeSnapshot".into(), name };
    let spec = PersistentVolumeClaimSpec {
        access_modes: Some(vec![format!("{:?}", spec.access_mode)]),
        data_source: spec.from_snapshot.clone().map(snapshot),
        ..parts::claim_spec(&spec.size, spec.storage_class.as_deref())
    };
    PersistentVolumeClaim { metadata, spec: Some(spec), status: None }
}

/// The live claim with the Volume's size and policy, unless it has them. Only a bound claim can grow.
fn changed(live: &PersistentVolumeClaim, volume: &Volume, wanted: &ObjectMeta) -> Option<PersistentVolumeClaim> {
    let mut new = live.clone();
    if owns(&volume.metadata, &live.metadata) != wanted.owner_references.is_some() {
        new.metadata.owner_references.clone_from(&wanted.owner_references);
    }
    // It is never put on a claim that is there, whose data a backup would then replace.
    if let Some(notes) = new.metadata.annotations.as_mut().filter(|_| unfilled(volume).is_none()) {
        notes.remove(annotation::UNFILLED);
    }
    let is_bound = live.status.as_ref().is_some_and(|status| status.phase.as_deref() == Some("Bound"));
    let size = new.spec.as_mut().and_then(|spec| spec.resources.as_mut()?.requests.as_mut()?.get_mut("storage"));
    let can_grow = is_bound && !claims::is_folder(live);
    if let Some(size) = size.filter(|size| can_grow && millis(&size.0) < millis(&volume.spec.size)) {
        size.0.clone_from(&volume.spec.size);
    }
    (new != *live && live.metadata.deletion_timestamp.is_none()).then_some(new)
}
