//! Keeps concurrent passes from giving the same slot to several backups or restores.
//!
//! Each plan counts the Jobs that its own pass has read, and another pass may have created one since.
//!
//! In: a write. Out: permission to send it. IO: reads Jobs and pods from the API server.

use bko_apps_data_core::is_slot_free;
use bko_apps_data_core::names::{BACKUP_NAMESPACE, DUMP_OF};
use bko_base::object::Live;
use bko_base::write::Write;
use k8s_openapi::api::batch::v1::Job;
use tokio::sync::MutexGuard;

use crate::backups::job_pods;
use crate::context::{Context, Stop};

/// Reserves a slot if `write` creates a Job that needs one. The caller keeps the guard until that Job exists.
///
/// # Errors
/// A conflict if no slot is free any more. The next pass then plans to wait.
pub(crate) async fn reserve<'a>(context: &'a Context, write: &Write) -> Result<Option<MutexGuard<'a, ()>>, Stop> {
    let creates_job = matches!(write, Write::Create(_)) && write.kind() == "Job";
    let Some(project) = Live(write.object()).label(DUMP_OF).filter(|_| creates_job) else { return Ok(None) };
    let guard = context.job_creation.lock().await;
    let jobs: Vec<Job> = context.requests.of::<Job>(Some(BACKUP_NAMESPACE)).list(DUMP_OF).await?;
    let pods = job_pods(context).await?;
    if is_slot_free(project, &jobs, &pods, context.server.clock.now()) { Ok(Some(guard)) } else { Err(Stop::Conflict) }
}

/// Whether `write` deletes a Job that has had a slot.
pub(crate) fn is_freed_by(write: &Write) -> bool {
    matches!(write, Write::Delete(_)) && write.kind() == "Job" && write.namespace() == BACKUP_NAMESPACE
}
