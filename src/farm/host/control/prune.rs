//! The call that empties a cache.

use std::time::Duration;

use axum::Json;
use axum::extract::{Path as Segment, Query, State};
use bko_farm_companion::daemon::AskDaemon;
use bko_farm_core::cold_cache;
use bko_farm_core::key::ProjectKey;
use bko_farm_core::status_ops::Outcome;
use serde::Deserialize;
use tokio::time::{sleep, timeout};

use super::stop::ENDED;
use super::{Control, ControlRefusal, Pruned, Shared};
use crate::writer::{Change, WriteError};
use crate::{chain, generations};

/// How long BuildKit may take to prune.
const PRUNE: Duration = Duration::from_secs(600);
const LOOK_AGAIN: Duration = Duration::from_millis(200);

#[derive(Deserialize)]
pub(super) struct Extent {
    /// Whether the snapshots, the clones and the cold cache are discarded too.
    #[serde(default)]
    reset: bool,
}

/// Empties a cache, and for a reset everything from which its layers could return.
pub(super) async fn prune(
    State(control): Shared,
    Segment(key): Segment<String>,
    Query(Extent { reset }): Query<Extent>,
) -> Result<Json<Pruned>, ControlRefusal> {
    let (key, _) = control.find(&key)?;
    if !reset {
        return empty(&control, &key).await;
    }
    // Before, so that no build imports the old layers meanwhile. A full disk may refuse this first attempt.
    let _ = control.discard_copies(&key).await;
    let pruned = empty(&control, &key).await?;
    // After, because a build or a snapshot may have copied old layers in between.
    control.discard_copies(&key).await?;
    Ok(pruned)
}

/// Empties a cache: by BuildKit, which leaves what builds use, where a daemon
/// runs; whole, where none does.
async fn empty(control: &Control, key: &ProjectKey) -> Result<Json<Pruned>, ControlRefusal> {
    let core = &control.core;
    for _ in 0..ENDED.as_millis() / LOOK_AGAIN.as_millis() {
        if let Some(_cache) = core.caches.try_take(key.as_str()) {
            return control.remove_cache(key).await;
        }
        let daemon = core.client(key.as_str()).map_err(ControlRefusal::Failed)?;
        match core.disk.with_reserve(|| daemon.prune(None, 0, PRUNE)).await {
            Ok(pruned) => return Ok(Json(Pruned { bytes: Some(pruned.bytes), removed: false })),
            Err(error) if error.lacks_room() => return control.remove_idle(key).await,
            // A snapshot, a copy, or a daemon that starts or ends holds the cache.
            Err(AskDaemon::Gone(_)) => sleep(LOOK_AGAIN).await,
            Err(error) => return Err(ControlRefusal::Failed(error.to_string())),
        }
    }
    Err(ControlRefusal::Failed(
        "the cache is being copied, or its daemon is starting or stopping: try again".to_owned(),
    ))
}

impl Control {
    /// Gives the project's cold cache a new name. A farm without a bucket may have had one, and get it again.
    pub(super) fn rename_cold_cache(&self, key: &ProjectKey) -> Result<(), ControlRefusal> {
        if !cold_cache::is_entitled(key) {
            return Ok(());
        }
        let recorded = generations::record(&self.core.common.layout, key.as_str());
        if let (Err(error), None) = (&recorded, &self.core.settings.cold_cache) {
            // Most such farms never had a bucket, so this must not fail their `prune` or `rm`.
            tracing::warn!(project.key = %key, %error, "the reset was not recorded; repeat it if you add a bucket");
            return Ok(());
        }
        recorded.map_err(|why| ControlRefusal::Failed(format!("the cold cache of {key} was not discarded: {why}")))
    }

    /// Discards the project's cold cache and snapshots, and retires its clones.
    async fn discard_copies(&self, key: &ProjectKey) -> Result<(), ControlRefusal> {
        let core = &self.core;
        for name in core.storage.snapshots(key.as_str()) {
            let removed = core.storage.remove(&core.common.layout.snapshots(key.as_str()).join(name)).await;
            removed.map_err(|error| ControlRefusal::Failed(format!("cannot remove a snapshot: {}", chain(&error))))?;
        }
        self.rename_cold_cache(key)?;
        for number in 0..=core.settings.host_fanout {
            let daemon = if number == 0 { key.clone() } else { key.clone_number(number) };
            match core.writer.submit(daemon.as_str(), Change::Reset).await {
                Ok(_) | Err(WriteError::Gone) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(())
    }

    /// Stops a daemon that has no room to prune, and removes its whole cache.
    async fn remove_idle(&self, key: &ProjectKey) -> Result<Json<Pruned>, ControlRefusal> {
        self.free(key).await?;
        if self.core.writer.submit(key.as_str(), Change::Rest { cut: false }).await? == Outcome::StillWanted {
            return Err(ControlRefusal::building(self.core.builds(&self.find(key.as_str())?.1).0));
        }
        let Ok(_cache) = timeout(ENDED, self.core.caches.take(key.as_str())).await else {
            let why = "the disk is full, and the daemon has not stopped yet: try again";
            return Err(ControlRefusal::Failed(why.to_owned()));
        };
        self.remove_cache(key).await
    }

    /// The caller holds the cache's lock.
    async fn remove_cache(&self, key: &ProjectKey) -> Result<Json<Pruned>, ControlRefusal> {
        self.core.clear(key.as_str()).await;
        let removed = self.core.storage.remove(&self.core.common.layout.cache(key.as_str())).await;
        removed.map_err(|error| ControlRefusal::Failed(error.to_string()))?;
        Ok(Json(Pruned { bytes: None, removed: true }))
    }
}
