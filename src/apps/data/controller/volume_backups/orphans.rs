//! Deletes the backup and restore Jobs of volumes, buckets and Redis stores that were deleted while no controller ran.
//!
//! Such a Job runs in the namespace of backups, where it can have no owner. It would wait for its client in the
//! project, and keep its slot, until its deadline.
//!
//! In: those Jobs, and the names of all backup sources. Out: deletions. IO: the API server.

use std::time::Duration;

use bko_apps_core::api::{ObjectBucket, Redis, Volume, label};
use bko_apps_data_core::backups::restic::tag;
use bko_apps_data_core::names::BACKUP_NAMESPACE;
use bko_apps_data_core::restic::Kind;
use bko_base::write::Write;
use bko_runtime::queue::Key;
use bko_runtime::requests::Error;
use k8s_openapi::api::batch::v1::Job;
use kube::ResourceExt as _;

use crate::context::Context;

const SEARCH_INTERVAL: Duration = Duration::from_secs(600);

/// Searches for orphaned Jobs now and then periodically, if the installation has a backup location.
pub(super) async fn keep_deleting(context: &Context) {
    if context.settings.config.backup.url.is_empty() {
        return;
    }
    loop {
        if let Err(error) = delete(context).await {
            tracing::warn!(%error, "cannot delete the backup Jobs of deleted data, trying again");
        }
        tokio::time::sleep(SEARCH_INTERVAL).await;
    }
}

async fn delete(context: &Context) -> Result<(), Error> {
    let requests = &context.requests;
    // The Jobs are read first, so that the Job of a new source is never taken for an orphan.
    let mut orphans: Vec<Job> = requests.of::<Job>(Some(BACKUP_NAMESPACE)).list(label::DATA).await?;
    for kind in Kind::ALL {
        let sources = match kind {
            _ if orphans.is_empty() => break,
            Kind::Volume => requests.of::<Volume>(None),
            Kind::Redis => requests.of::<Redis>(None),
            Kind::Bucket => requests.of::<ObjectBucket>(None),
        };
        for source in sources.list_metadata("").await?.iter().map(Key::of) {
            let tag = tag(kind, &source.namespace, &source.name);
            orphans.retain(|job| job.labels().get(label::DATA) != Some(&tag));
        }
    }
    for job in orphans {
        context.writer().send(&Write::delete(&job).in_any_version()).await?;
    }
    Ok(())
}
