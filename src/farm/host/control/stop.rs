//! The calls that end a daemon: `stop` and `rm`.

use std::time::Duration;

use axum::Json;
use axum::extract::{Path as Segment, Query, State};
use axum::http::StatusCode;
use bko_farm_core::key::ProjectKey;
use bko_farm_core::status_ops::Outcome;
use serde::Deserialize;
use tokio::time::{sleep, timeout};

use super::{Control, ControlRefusal, Shared, Stopped};
use crate::storage;
use crate::writer::Change;

/// How much later than its client a daemon may say that a build has ended.
const LATE: Duration = Duration::from_secs(2);

/// Pause between two checks for the end of a build.
const LOOK: Duration = Duration::from_millis(20);

/// How long the end of a daemon is waited for: one that did not say at once that nothing runs there is asked again
/// after 10 s, and has to be quiet for two.
pub(super) const ENDED: Duration = Duration::from_secs(20);

impl Control {
    /// Refuses while builds are in flight. A daemon says a moment after its client that one has ended.
    pub(super) async fn free(&self, key: &ProjectKey) -> Result<(), ControlRefusal> {
        let until = self.core.now() + LATE;
        loop {
            let (_, record) = self.find(key.as_str())?;
            let (registered, running) = self.core.builds(&record);
            if registered == 0 && running == 0 {
                return Ok(());
            }
            if registered > 0 || self.core.now() >= until {
                return Err(ControlRefusal::building(registered.max(running)));
            }
            sleep(LOOK).await;
        }
    }

    /// Returns when no daemon of a project runs any more; `false` when that takes too long.
    async fn ended(&self, key: &ProjectKey) -> bool {
        let (index, key) = (&self.core.index, key.as_str());
        let notify = index.listen(key);
        let ended = async {
            loop {
                let mut changed = std::pin::pin!(notify.notified());
                changed.as_mut().enable();
                let runs = index.get(key).is_some_and(|record| record.process.is_some());
                if !runs && index.live(key).is_none() {
                    return;
                }
                changed.await;
            }
        };
        let ended = timeout(ENDED, ended).await.is_ok();
        if !ended {
            tracing::warn!(project.key = key, "a daemon that was stopped is still running");
        }
        ended
    }
}

#[derive(Deserialize)]
pub(super) struct Manner {
    #[serde(default)]
    cut: bool,
    /// Seconds to wait for the cache to be removed.
    #[serde(default = "erase")]
    within: u64,
}

/// The default wait for the removal of a cache.
fn erase() -> u64 {
    120
}

/// Sends a daemon to zero before its time.
pub(super) async fn stop(
    State(control): Shared,
    Segment(key): Segment<String>,
    Query(Manner { cut, .. }): Query<Manner>,
) -> Result<Json<Stopped>, ControlRefusal> {
    let (key, _) = control.find(&key)?;
    if !cut {
        control.free(&key).await?;
    }
    let core = &control.core;
    if core.writer.submit(key.as_str(), Change::Rest { cut }).await? == Outcome::StillWanted {
        return Err(ControlRefusal::building(core.builds(&control.find(key.as_str())?.1).0));
    }
    if cut {
        // Cut only after its builds are forgotten, or they would start it again.
        core.cut(key.as_str());
        core.index.poke(key.as_str());
    }
    let ended = control.ended(&key).await;
    if cut {
        core.uncut(key.as_str());
    }
    Ok(Json(Stopped { ended }))
}

/// Removes a project with its cache: 200 when both are gone.
pub(super) async fn remove(
    State(control): Shared,
    Segment(key): Segment<String>,
    Query(Manner { cut, within }): Query<Manner>,
) -> Result<StatusCode, ControlRefusal> {
    let (key, _) = control.find(&key)?;
    match cut {
        true => control.core.cut(key.as_str()),
        false => control.free(&key).await?,
    }
    let core = &control.core;
    // A full disk may refuse this until the cache is gone.
    let renamed = control.rename_cold_cache(&key).is_ok();
    core.writer.submit(key.as_str(), Change::Remove).await?;
    let layout = &core.common.layout;
    let gone = async {
        while core.index.removals(key.as_str()) > 0 {
            sleep(LOOK).await;
        }
    };
    let gone = timeout(Duration::from_secs(within), gone).await.is_ok();
    core.uncut(key.as_str());
    if !renamed {
        control.rename_cold_cache(&key)?;
    }
    match core.storage.left(&layout.cache(key.as_str())) {
        Some(why) => Err(ControlRefusal::Failed(format!(
            "the project was removed, but part of its cache could not be deleted, which is retried every {} s: {why}",
            storage::AGAIN.as_secs()
        ))),
        None if gone => Ok(StatusCode::OK),
        None => Err(ControlRefusal::Failed(format!(
            "the project was removed, but its cache is still being deleted after {within} s; the deletion continues"
        ))),
    }
}
