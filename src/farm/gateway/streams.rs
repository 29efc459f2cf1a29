//! Tracks each daemon's streams through this gateway, from the end of their handshake, and when
//! one last moved a byte. The controller asks before it takes a daemon down.
#![expect(clippy::disallowed_methods, reason = "when a byte moved is a point on the monotonic clock")]

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use axum::extract::{Query, State};
use axum::routing::get;
use axum::{Json, Router};
use bko_farm_core::activity::Summary;
use bko_farm_core::names::DaemonName;
use serde::Deserialize;
use tokio::time::Instant;

/// Path of the streams on the admin listener.
pub const PATH: &str = "/internal/streams";

/// The streams of each daemon.
#[derive(Debug)]
pub struct Streams {
    began: Instant,
    open: Mutex<HashMap<DaemonName, Open>>,
}

/// The streams of one daemon.
#[derive(Debug, Default)]
struct Open {
    count: usize,
    /// When a byte of any of them last moved: milliseconds since `Streams::began`.
    moved: Arc<AtomicU64>,
}

impl Default for Streams {
    fn default() -> Self {
        Self { began: Instant::now(), open: Mutex::default() }
    }
}

impl Streams {
    /// Counts one more stream until the returned guard is dropped.
    pub(super) fn open(&self, daemon: &DaemonName) -> Stream<'_> {
        let mut all = self.lock();
        let open = all.entry(daemon.clone()).or_default();
        open.count += 1;
        let stream = Stream { streams: self, daemon: daemon.clone(), moved: open.moved.clone() };
        stream.moves();
        stream
    }

    /// Whether a daemon has any.
    pub(super) fn any(&self, daemon: &DaemonName) -> bool {
        self.lock().contains_key(daemon)
    }

    /// The streams of one daemon.
    pub fn of(&self, daemon: &str) -> Summary {
        let Ok(daemon) = daemon.parse::<DaemonName>() else { return Summary::default() };
        self.lock().get(&daemon).map_or_else(Summary::default, |streams| self.summary(streams))
    }

    fn all(&self) -> HashMap<String, Summary> {
        self.lock().iter().map(|(daemon, streams)| (daemon.to_string(), self.summary(streams))).collect()
    }

    fn summary(&self, streams: &Open) -> Summary {
        Summary { open: streams.count, idle_ms: self.now().saturating_sub(streams.moved.load(Ordering::Relaxed)) }
    }

    fn now(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<DaemonName, Open>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// One stream in [`Streams`].
#[derive(Debug)]
pub(super) struct Stream<'a> {
    streams: &'a Streams,
    daemon: DaemonName,
    moved: Arc<AtomicU64>,
}

impl Stream<'_> {
    /// A byte moves now.
    pub(super) fn moves(&self) {
        self.moved.store(self.streams.now(), Ordering::Relaxed);
    }
}

impl Drop for Stream<'_> {
    fn drop(&mut self) {
        let mut open = self.streams.lock();
        if let Some(streams) = open.get_mut(&self.daemon) {
            streams.count -= 1;
            if streams.count == 0 {
                open.remove(&self.daemon);
            }
        }
    }
}

/// The daemon to report on; all daemons if absent.
#[derive(Debug, Deserialize)]
struct About {
    daemon: Option<DaemonName>,
}

/// Serves the streams over HTTP: `{"buildkitd-p…": {"open": 2, "idleMs": 40}}`. With `?daemon=NAME`
/// it lists only that daemon, even if it has no streams.
pub fn router(streams: Arc<Streams>) -> Router {
    Router::new().route(PATH, get(tell)).with_state(streams)
}

async fn tell(State(streams): State<Arc<Streams>>, Query(about): Query<About>) -> Json<HashMap<String, Summary>> {
    Json(match about.daemon {
        Some(daemon) => HashMap::from([(daemon.to_string(), streams.of(daemon.as_str()))]),
        None => streams.all(),
    })
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn streams_are_told_by_daemon_with_the_time_of_their_last_byte() {
        let (streams, daemon): (_, DaemonName) = (Streams::default(), "buildkitd-a".parse().unwrap());
        let (one, two) = (streams.open(&daemon), streams.open(&daemon));
        tokio::time::advance(Duration::from_secs(90)).await;
        assert_eq!(streams.of("buildkitd-a"), Summary { open: 2, idle_ms: 90_000 });
        two.moves();
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(streams.of("buildkitd-a"), Summary { open: 2, idle_ms: 1000 });
        drop(two);
        assert_eq!(streams.of("buildkitd-a"), Summary { open: 1, idle_ms: 1000 }, "the daemon was in use then");
        assert!(streams.any(&daemon));
        assert!(!streams.any(&"buildkitd-b".parse().unwrap()));
        drop(one);
        assert!(!streams.any(&daemon));
        assert_eq!(streams.of("buildkitd-a"), Summary::default());
    }
}
