//! Elects the build that exports to the cold cache. IO: one status write per project and interval.

use std::sync::Arc;
use std::time::Duration;

use bko_farm_core::cold_cache::{self, ColdCache, Export, Purpose};
use bko_farm_core::key::ProjectKey;
use bko_farm_core::settings::Settings;
use bko_farm_core::status_ops::{Operation, Outcome};

use super::caches::Caches;
use super::writer::Writer;

/// How long a build whose daemon is ready waits for its grant.
const BUDGET: Duration = Duration::from_secs(10);

/// The cold cache for one call. The write is conditional, so one build wins over all replicas.
pub(super) async fn offer(
    view: &Caches,
    writer: &Arc<Writer>,
    settings: &Settings,
    key: &ProjectKey,
    purpose: Purpose,
) -> Option<ColdCache> {
    let project = view.project(key.as_str());
    let (s3, export) = cold_cache::decide(key, project.as_deref(), purpose, settings, settings.clock.now())?;
    let pod = view.pod(key);
    // A pod that is still to come will have the credentials.
    if !pod.as_deref().map_or(purpose == Purpose::Prewarm, |pod| cold_cache::has_credentials(pod, s3)) {
        tracing::info!(project.key = key.as_str(), "no cold cache: the daemon was started without the bucket's key");
        return None;
    }
    let cache = |exports| Some(ColdCache::new(s3, key, exports).for_pod(pod.as_deref()));
    if export != Export::IfGranted {
        return cache(export == Export::Yes);
    }
    let granted = tokio::time::timeout(BUDGET, writer.submit(key.as_str(), Operation::GrantExport, BUDGET)).await;
    let error = match granted {
        Ok(Ok(outcome)) => return cache(outcome == Outcome::Done),
        Ok(Err(error)) => error.to_string(),
        Err(late) => late.to_string(),
    };
    tracing::warn!(project.key = key.as_str(), error, "no export grant was stored, so this build only imports");
    cache(false)
}
