//! What stands beside a played daemon: a companion that tells what a test wants.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use axum::routing::get;
use axum::{Json, Router};
use serde_json::{Value, json};
use tokio::net::TcpListener;

use crate::task::Task;

/// What every companion of one player says of its daemon.
#[derive(Clone, Default)]
pub struct Builds(Arc<Mutex<ScriptedBuilds>>);

#[derive(Default)]
struct ScriptedBuilds {
    active: Vec<&'static str>,
    has_started: bool,
    used_gi: Option<u64>,
    /// For how long the daemon has been idle, and the bytes of memory that it holds.
    rest: Option<(Duration, u64)>,
    /// Newest first.
    finished: Vec<Value>,
}

impl Builds {
    /// These run from now on.
    pub fn set(&self, references: &[&'static str]) {
        self.lock().active = references.to_vec();
    }

    /// From now on a daemon serves before it is reported.
    pub fn start_early(&self) {
        self.lock().has_started = true;
    }

    fn has_started(&self) -> bool {
        self.lock().has_started
    }

    /// So many of the cache's 60 GiB are used from now on.
    pub fn fill(&self, gi: u64) {
        self.lock().used_gi = Some(gi);
    }

    /// From now on the daemon's last build is always so long ago, and it holds so many bytes of memory.
    pub fn rest(&self, idle: Duration, memory: u64) {
        self.lock().rest = Some((idle, memory));
    }

    fn usage(&self) -> Value {
        json!({"bytesUsed": self.lock().used_gi.unwrap_or(3) << 30, "bytesTotal": 60_u64 << 30, "inodeRatio": 0.1})
    }

    /// One has ended, after all others.
    pub fn end(&self, build: Value) {
        self.lock().finished.insert(0, build);
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, ScriptedBuilds> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn told(&self) -> Value {
        let told = self.lock();
        let build = |reference: &&str| {
            json!({
                "ref": reference, "started": "2026-11-30T08:00:00Z", "completed": null, "error": null,
                "stepsTotal": 5, "stepsCached": 1, "stepsCompleted": 2, "step": "[build 2/3] RUN",
            })
        };
        let active: Vec<_> = told.active.iter().map(build).collect();
        let idle = if active.is_empty() { told.rest.map(|(idle, _)| idle.as_secs() * 1000) } else { Some(0) };
        json!({
            "daemon": "answering", "identity": {"version": "v0.34.2", "snapshotter": "overlayfs"}, "draining": false,
            "heardMsAgo": 100, "idleMs": idle, "active": active, "finished": told.finished,
            "memoryBytes": told.rest.map(|(_, memory)| memory),
        })
    }
}

/// Answers as long as it lives.
pub struct Companion {
    _server: Task,
}

impl Companion {
    /// Listens at a played pod's address.
    pub async fn start(address: &str, builds: Builds) -> anyhow::Result<Self> {
        let listener = TcpListener::bind((address, 8080)).await?;
        let (cache, start) = (builds.clone(), builds.clone());
        let app = Router::new()
            .route("/builds", get(move || async move { Json(builds.told()) }))
            .route("/started", get(move || async move { Json(start.has_started()) }))
            .route("/usage", get(move || async move { Json(cache.usage()) }));
        Ok(Self { _server: Task::spawn(axum::serve(listener, app).into_future()) })
    }
}
