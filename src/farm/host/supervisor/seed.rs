//! Creates a daemon's cache, and takes from a fork's copy what its builds must not see.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bko_farm_companion::harvest::forget_builds;
use bko_farm_core::build::room::gib;
use tokio::time::timeout;

use super::Supervisor;
use super::start::{START, serves};
use crate::certificates::replace;
use crate::configuration::Configuration;
use crate::record::StoredProject;
use crate::{chain, files};

/// How long a fork waits for a cache whose daemon is going to zero.
const ENDING: Duration = Duration::from_secs(5);

/// How long a daemon may take to prune what a fork must not see, and then to end.
const PRUNE: Duration = Duration::from_secs(60);
const STOP: Duration = Duration::from_secs(10);

impl Supervisor {
    /// Removes the cache mounts from the copy that a fork starts with: they may hold anything that
    /// the project's builds left there. The fork's daemon does this before any client can reach it.
    pub(super) async fn forget(
        &self,
        record: &StoredProject,
        daemon: &Configuration,
        folder: &Path,
    ) -> Result<(), String> {
        let (core, key) = (&self.core, self.key.as_str());
        let layout = &core.common.layout;
        let _ = fs::remove_file(layout.socket(key));
        let (mut process, client) = self.spawn(record, daemon).await?;
        let pruning = async {
            timeout(START, serves(&client)).await.map_err(|_| "buildkitd did not become ready".to_owned())?;
            client.prune_kind("exec.cachemount", PRUNE).await.map_err(|error| chain(&error))
        };
        let pruned = tokio::select! {
            exit = process.ended() => Err(format!("buildkitd {exit}")),
            () = core.cutting.cancelled() => Err("the farm is shutting down".to_owned()),
            pruned = pruning => pruned,
        };
        process.stop(STOP).await;
        core.clear(key).await;
        let pruned = pruned?;
        tracing::debug!(project.key = key, records = pruned.records, "a copy begins without cache mounts");
        fs::remove_file(seeded(folder)).map_err(|error| error.to_string())
    }

    /// Creates the cache. A clone's is a copy of its project's, and so is a fork's with `--seed-forks`.
    pub(super) async fn seed(&self, record: &StoredProject, folder: &Path) -> Result<(), String> {
        let (core, key) = (&self.core, self.key.as_str());
        let parent = key.find('p').filter(|_| self.key.is_fork() || self.key.clone_of().is_some()).map(|at| &key[at..]);
        let starts_empty = self.key.is_fork() && !core.settings.snapshots.seed_forks;
        let parent = parent.filter(|_| core.runtime.uses_cache(&self.key) && !starts_empty);
        self.drop_seeded_cache(folder, starts_empty).await?;
        let (mut seed, mut guard) = (None, None);
        if let Some(parent) = parent {
            guard = core.caches.try_take(parent);
            if guard.is_none() && core.index.live(parent).is_none() {
                // The project's daemon is about to stop.
                guard = timeout(ENDING, core.caches.take(parent)).await.ok();
            }
            if guard.is_some() {
                core.clear(parent).await;
            }
            let layout = &core.common.layout;
            let newest = || core.storage.snapshots(parent).pop().map(|name| layout.snapshots(parent).join(name));
            // A cache in use can only be copied atomically.
            let whole = (guard.is_some() || core.storage.copies_in_use(parent)).then(|| layout.cache(parent));
            seed = whole.or_else(newest).filter(|seed| core.storage.has(seed));
        } else if let Some(name) = &record.project.spec.restore_from_snapshot {
            seed = Some(core.common.layout.snapshots(key).join(name));
        }
        let cache = core.common.layout.cache(key);
        let seed = seed.filter(|_| !core.storage.has(&cache));
        let copied = parent.is_some() && seed.is_some();
        if copied && self.key.is_fork() {
            // Write the marker before the copy, so that a kill cannot leave a copy that looks cleaned.
            let noted = replace(&seeded(folder), b"");
            noted.map_err(|error| format!("cannot write to \"{}\": {error}", folder.display()))?;
        }
        let prepared = core.storage.prepare(key, seed.as_deref()).await;
        drop(guard);
        prepared.map_err(|error| chain(&error))?;
        core.storage.limit(key, gib(record.project.spec.cache_volume_gi)).await;
        if copied || seeded(folder).exists() {
            // This holds the history of the project's builds. The daemon creates a new one.
            forget_builds(&cache, key)
                .map_err(|error| format!("cannot remove the project's builds from \"{}\": {error}", cache.display()))?;
        }
        Ok(())
    }

    /// Removes the cache of a fork that is to start empty, unless it is known to have done so.
    async fn drop_seeded_cache(&self, folder: &Path, starts_empty: bool) -> Result<(), String> {
        let marker = folder.join("started-empty");
        let failed = |error| format!("cannot write to \"{}\": {error}", folder.display());
        if !starts_empty {
            return files::or_absent(fs::remove_file(&marker)).map_err(failed);
        }
        if marker.exists() {
            return Ok(());
        }
        let (storage, cache) = (&self.core.storage, self.core.common.layout.cache(self.key.as_str()));
        if storage.has(&cache) {
            storage.remove(&cache).await.map_err(|error| chain(&error))?;
        }
        replace(&marker, b"").map_err(failed)
    }
}

/// The marker of a copied cache that still holds data that its builds must not see.
pub(super) fn seeded(folder: &Path) -> PathBuf {
    folder.join("seeded")
}
