//! Elects the build that exports to the cold cache. IO: one status write per project and interval.

use std::sync::Arc;
use std::time::Duration;

use bko_farm_core::cold_cache::generation::RESET;
use bko_farm_core::cold_cache::{self, ColdCache, Export, Purpose};
use bko_farm_core::discard;
use bko_farm_core::key::ProjectKey;
use bko_farm_core::settings::Settings;
use bko_farm_core::status_ops::{Operation, Outcome};
use kube::ResourceExt;

use super::caches::Caches;
use super::generations::Generations;
use super::requests::describe;
use super::writer::Writer;

/// How long a build whose daemon is ready waits for its grant.
const BUDGET: Duration = Duration::from_secs(10);

/// The cold cache for one call. The write is conditional, so one build wins over all replicas.
pub(super) async fn offer(
    view: &Caches,
    writer: &Arc<Writer>,
    generations: &Generations,
    settings: &Settings,
    key: &ProjectKey,
    purpose: Purpose,
) -> Option<ColdCache> {
    let project = view.project(key.as_str());
    let (s3, export) = cold_cache::decide(key, project.as_deref(), purpose, settings, settings.clock.now())?;
    // The name is about to change, and the next build will have to wait for that.
    if purpose == Purpose::Prewarm && project.as_deref().is_some_and(discard::blocks_builds) {
        return None;
    }
    let pod = view.pod(key);
    // A pod that is still to come will have the current settings.
    if !pod.as_deref().map_or(purpose == Purpose::Prewarm, |pod| cold_cache::is_usable_by(pod, s3)) {
        tracing::info!(
            project.key = key.as_str(),
            "no cold cache: the daemon was started before the bucket was set up"
        );
        return None;
    }
    let recorded = tokio::time::timeout(BUDGET, generations.recorded(key.as_str(), project.as_deref())).await;
    let recorded = recorded.map_err(|late| late.to_string()).and_then(|read| read.map_err(|error| describe(&error)));
    if let Err(error) = &recorded {
        tracing::warn!(project.key = key.as_str(), %error, "no cold cache: cannot read whether the cache was reset");
    }
    let recorded = recorded.ok()?;
    let annotated = project.as_ref().and_then(|project| project.annotations().get(RESET)).map(String::as_str);
    let cache = |exports| {
        Some(ColdCache::new(s3, key, exports).after_reset(annotated, recorded.as_deref()).for_pod(pod.as_deref()))
    };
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
