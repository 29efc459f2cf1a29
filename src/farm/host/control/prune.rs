//! The call that empties a cache.

use std::time::Duration;

use axum::Json;
use axum::extract::{Path as Segment, State};
use bko_farm_companion::daemon::AskDaemon;
use bko_farm_core::key::ProjectKey;
use bko_farm_core::status_ops::Outcome;
use tokio::time::{sleep, timeout};

use super::stop::ENDED;
use super::{Control, ControlRefusal, Pruned, Shared};
use crate::writer::Change;

/// How long BuildKit may take to prune.
const PRUNE: Duration = Duration::from_secs(600);
const LOOK_AGAIN: Duration = Duration::from_millis(200);

/// Empties a cache: by BuildKit, which leaves what builds use, where a daemon
/// runs; whole, where none does.
pub(super) async fn prune(
    State(control): Shared,
    Segment(key): Segment<String>,
) -> Result<Json<Pruned>, ControlRefusal> {
    let (key, _) = control.find(&key)?;
    let core = &control.core;
    for _ in 0..ENDED.as_millis() / LOOK_AGAIN.as_millis() {
        if let Some(_cache) = core.caches.try_take(key.as_str()) {
            return control.remove_cache(&key).await;
        }
        let daemon = core.client(key.as_str()).map_err(ControlRefusal::Failed)?;
        match core.disk.with_reserve(|| daemon.prune(None, PRUNE)).await {
            Ok(pruned) => return Ok(Json(Pruned { bytes: Some(pruned.bytes), removed: false })),
            Err(error) if error.lacks_room() => return control.remove_idle(&key).await,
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
