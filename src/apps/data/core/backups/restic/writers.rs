//! Has the processes that write to a volume with `stopForBackup` or a database stopped while a backup reads its files.
//!
//! In: a pass over the volume, and the project's pods. Out: the condition that the App's controller obeys. IO: none.
//!
//! The stop is asked for only once the backup has its slot and its trusted Job listens. It is withdrawn by every pass
//! that does not renew it, so it ends before the verification, and with any failure.

use std::time::Duration;

use bko_apps_core::api::{AppPhase, READY, REHEARSING, label};
use bko_apps_core::backup_stop::{self, HOLDS_DATABASE, STOPPED_FOR_BACKUP, TIMEOUT};
use bko_base::condition;
use bko_workload::fields::MetadataExt as _;
use jiff::SignedDuration;
use k8s_openapi::api::core::v1::{Pod, PodSpec};

use super::pass::ResticPass;
use super::site::Site;
use crate::backups::history;
use crate::job_failure::Failure;
use crate::restic::Kind;

/// How long the writers may take to stop.
const STOP_TIMEOUT: SignedDuration = SignedDuration::from_mins(10);
/// How much later than the controller Kubernetes ends a Job that reads for too long.
const DEADLINE_MARGIN_SECONDS: i64 = 30;
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const RUN_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Whether the backups of this source stop its writers.
pub(super) fn must_stop(pass: &ResticPass<'_>) -> bool {
    let app = pass.method.observed.app.as_ref().filter(|_| pass.method.kind == Kind::Volume);
    has_found_database(pass)
        || app.is_some_and(|app| backup_stop::is_wanted(&app.spec, pass.source.name(), &pass.source.conditions))
}

/// Whether the first attempt of the running backup has found a database, which it could not read consistently.
pub(super) fn has_found_database(pass: &ResticPass<'_>) -> bool {
    condition::is_true(&pass.source.conditions, HOLDS_DATABASE)
}

/// Makes the next attempt of the running backup stop the writers.
pub(super) fn note_database(pass: &mut ResticPass<'_>, finding: &str) {
    let message = format!("{finding}, so the processes that write to it stop for its backup");
    pass.set_condition(HOLDS_DATABASE, true, HOLDS_DATABASE, &message);
    pass.event(false, HOLDS_DATABASE, &message);
    pass.again(POLL_INTERVAL);
}

/// Asks for the stop. Returns what the backup waits for, or `None` once nothing writes to the volume.
pub(super) fn stop(pass: &mut ResticPass<'_>, site: &Site) -> Result<Option<String>, Failure> {
    let Some(age) = age(pass) else {
        let status = pass.method.observed.app.as_ref().and_then(|app| app.status.as_ref());
        // A rehearsal changes nothing in production, and may be waiting for this backup.
        let ready = status.and_then(|status| condition::find(&status.conditions, READY));
        let is_rehearsing = ready.is_some_and(|ready| ready.reason == REHEARSING);
        let is_releasing = status.is_some_and(|it| it.phase == Some(AppPhase::Releasing)) && !is_rehearsing;
        if is_releasing || status.is_some_and(|it| it.rolling_since.is_some()) {
            return Ok(Some("waiting for the app's release to finish".into()));
        }
        // Nothing stops a run or a shell, so the app would be down for as long as that lasts.
        let is_instance = |pod: &Pod| pod.metadata.owner_references.iter().flatten().any(|it| it.kind == "ReplicaSet");
        if let Some(run) = writers(pass, site).find(|pod| !is_instance(pod)) {
            pass.again(RUN_POLL_INTERVAL);
            return Ok(Some(format!("waiting for the pod {} to end", run.metadata.name())));
        }
        renew(pass);
        return Ok(Some("stopping the processes that write to the volume".into()));
    };
    let writer = writer(pass, site);
    if age > STOP_TIMEOUT {
        let who = writer.map_or("the volume's processes".into(), |pod| format!("the pod {pod}"));
        return Err(Failure::other(format!("{who} did not stop within {} minutes", STOP_TIMEOUT.as_mins())));
    }
    renew(pass);
    Ok(writer.map(|pod| format!("waiting for the pod {pod} to stop")))
}

/// Keeps the writers stopped while the files are read. It fails if the backup can no longer be consistent.
pub(super) fn keep_stopped(pass: &mut ResticPass<'_>) -> Result<(), Failure> {
    let age =
        age(pass).ok_or_else(|| Failure::other("the volume's processes were not stopped for the whole backup"))?;
    if age > TIMEOUT {
        let why = format!("the volume was not read within {} minutes, so its processes start again", TIMEOUT.as_mins());
        return Err(Failure::other(why).hint("use a storage class with snapshots, or move the database to an add-on"));
    }
    if let Some(pod) = pass.site().and_then(|site| writer(pass, site)) {
        return Err(Failure::other(format!("the pod {pod} mounted the volume while the backup was reading it")));
    }
    renew(pass);
    Ok(())
}

/// The deadline of the Job that reads the claim. It ends that Job before the stop expires, even without a controller.
pub(super) fn deadline_seconds(pass: &ResticPass<'_>) -> i64 {
    (TIMEOUT - age(pass).unwrap_or_default()).as_secs().max(0) + DEADLINE_MARGIN_SECONDS
}

/// Withdraws the stop, unless this pass has renewed it for a backup that still runs.
pub(super) fn release(pass: &mut ResticPass<'_>) {
    let is_running = history::running(&pass.data.backups).is_some();
    if !is_running {
        pass.remove_condition(HOLDS_DATABASE);
    }
    let is_needed = pass.method.stops_writers && is_running;
    if !is_needed && backup_stop::asked_at(&pass.conditions).is_some() {
        pass.set_condition(STOPPED_FOR_BACKUP, false, "Resumed", "no backup is reading the volume");
    }
}

fn renew(pass: &mut ResticPass<'_>) {
    let message = "the processes that write to the volume are stopped while a backup reads it";
    pass.set_condition(STOPPED_FOR_BACKUP, true, STOPPED_FOR_BACKUP, message);
    pass.method.stops_writers = true;
    pass.again(POLL_INTERVAL);
}

/// How long ago an earlier pass asked for the stop.
fn age(pass: &ResticPass<'_>) -> Option<SignedDuration> {
    backup_stop::asked_at(&pass.source.conditions).map(|time| pass.now.duration_since(time))
}

fn writer<'a>(pass: &ResticPass<'_>, site: &'a Site) -> Option<&'a str> {
    writers(pass, site).next().map(|pod| pod.metadata.name())
}

/// The pods that can write to the volume. A pod that is terminating still can.
fn writers<'a>(pass: &ResticPass<'_>, site: &'a Site) -> impl Iterator<Item = &'a Pod> + use<'a> {
    let claim = pass.source.claim().unwrap_or_default();
    site.pods.iter().filter(move |pod| {
        let has_ended = matches!(bko_workload::pod::phase(pod), "Succeeded" | "Failed");
        let is_ours = pod.metadata.label(label::DATA).is_some();
        !has_ended && !is_ours && pod.spec.as_ref().is_some_and(|spec| writes_to(spec, &claim))
    })
}

fn writes_to(pod: &PodSpec, claim: &str) -> bool {
    let mounts = pod.containers.iter().flat_map(|container| container.volume_mounts.iter().flatten());
    mounts.filter(|mount| mount.read_only != Some(true)).any(|mount| {
        let volume = pod.volumes.iter().flatten().find(|volume| volume.name == mount.name);
        volume.and_then(|volume| volume.persistent_volume_claim.as_ref()).is_some_and(|used| used.claim_name == claim)
    })
}
