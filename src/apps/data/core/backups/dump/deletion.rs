//! Keeps a deleted database until it has a final backup.
//!
//! In: a database and its project. Out: the request for that backup, and the state while it is awaited. IO: none.

use bko_apps_core::api::{BACKUPS, DatabaseBackup};
use bko_apps_core::backup_source::BackupSource;

use super::jobs::Jobs;
use super::method::DumpPass;
use crate::backups::history::BackupPhase;
use crate::pass::{Pass, Phase, State};

/// The request for the final backup that a deleted database still waits for. It is made once no app writes any more.
pub(super) fn final_request(pass: &Pass<'_>, source: &BackupSource) -> Option<String> {
    let request = format!("deletion at {}", pass.metadata.deletion_timestamp.as_ref()?.0);
    let is_wanted = pass.deletion(source).takes_final_backup;
    // An unverified backup will do, since the next would be no better.
    let is_stored = |one: &DatabaseBackup| BackupPhase::of(one).is_stored();
    let is_done = source.data.backups.iter().any(|one| is_stored(one) && one.request.as_ref() == Some(&request));
    (is_wanted && !is_done && !pass.project.is_leaving && pass.bound().is_none()).then_some(request)
}

/// Whether a database is deleted, and neither an app nor a final backup needs it any more. If so, its Jobs and the pod
/// of its log are deleted.
pub(crate) fn let_go(pass: &mut Pass<'_>, source: &BackupSource, jobs: &Jobs) -> bool {
    let may_go = pass.is_deleted() && pass.bound().is_none() && final_request(pass, source).is_none();
    if may_go {
        pass.plan.writes.extend(jobs.clear(pass.metadata, &[]));
        pass.plan.writes.extend(jobs.streamers.clear(None));
    }
    may_go
}

/// Sets the state of a deleted database that waits for its final backup.
pub(super) fn report_wait(pass: &mut DumpPass<'_>) {
    if pass.method.final_request.is_none() {
        return;
    }
    let (addon, server) = (&pass.method.addon, &pass.method.state);
    let how = match pass.data.backups.first() {
        _ if !pass.has_location() => "the installation has no backup location".to_owned(),
        _ if server.phase != Phase::Ready && !addon.project.has_ready_pod() => {
            format!("the database is not ready: {}", server.message)
        }
        Some(backup) if BackupPhase::of(backup) == BackupPhase::Failed => {
            format!("backup {} failed and will be retried (see the condition {BACKUPS})", backup.name)
        }
        _ => "the backup is in progress".to_owned(),
    };
    let patch = r#"--type merge -p '{"spec":{"deletionPolicy":"Retain"}}'"#;
    let way = format!("`kubectl -n {} patch {} {} {patch}`", addon.namespace, addon.kind.plural(), addon.name);
    let message = format!("deletion is waiting for a final backup (to skip it, run {way}): {how}");
    pass.method.state = State::new(Phase::Deleting, "FinalBackup", message);
}
