//! The history of builds on one host: the collector in this process, with its store in the state folder.
//!
//! It only reads the farm, in tasks of its own. Whatever becomes of those, builds go on.

mod backend;
mod daemon_log;

use std::sync::Arc;
use std::time::Duration;

use bko_farm_core::api::BuildProject;
use bko_farm_dashboard::Backend;
use bko_farm_history::collector::{Collector, Config};
use bko_farm_history_core::bounds::Bounds;
use prometheus_client::registry::Registry;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::control::Info;
use crate::disk;
use crate::farm::Farm;
use crate::shared::HostState;
use bko_farm_companion::upkeep;

/// How often the daemons are looked at while no project changes.
const LOOK: Duration = Duration::from_secs(5);

/// How long the end of the farm waits for the last builds. What is left comes from the spools at the next start.
const ENDING: Duration = Duration::from_secs(3);

/// The history gets a twentieth of the disk that it shares with the caches, and no less than this.
const LEAST: u64 = 16 << 20;

/// The collector, while it runs.
pub struct History {
    core: Arc<HostState>,
    farm: Arc<Farm>,
    collector: Arc<Collector>,
    ending: CancellationToken,
    task: AbortOnDropHandle<()>,
}

impl History {
    /// Waits for nothing, and cannot fail: a store that does not open says so to those who ask it.
    pub fn start(core: Arc<HostState>, farm: Arc<Farm>, registry: &mut Registry) -> Self {
        let (root, usual) = (core.common.layout.root().to_owned(), Bounds::default());
        let config = Config {
            folder: core.common.layout.history(),
            bounds: Bounds { file_bytes: (core.common.disk / 20).clamp(LEAST, usual.file_bytes), ..usual },
            settings: core.settings.clone(),
            has_room: Box::new(move || !upkeep::volume(&root).is_ok_and(|volume| disk::plan::is_nearly_full(&volume))),
        };
        let (collector, ending) = (Collector::new(config, registry), CancellationToken::new());
        let task = AbortOnDropHandle::new(tokio::spawn(collect(core.clone(), collector.clone(), ending.clone())));
        Self { core, farm, collector, ending, task }
    }

    /// What the dashboard asks.
    pub fn backend(&self, info: &Info) -> Arc<dyn Backend> {
        Arc::new(backend::ThisFarm::new(self.core.clone(), self.farm.clone(), self.collector.clone(), info.clone()))
    }

    /// Takes the last builds of daemons that have all stopped.
    pub async fn end(self) {
        self.ending.cancel();
        if !matches!(timeout(ENDING, self.task).await, Ok(Ok(()))) {
            tracing::warn!("the latest builds may be missing from the history until their daemons start again");
        }
    }
}

async fn collect(core: Arc<HostState>, collector: Arc<Collector>, ending: CancellationToken) {
    let (all, mut writes) = core.index.follow();
    collector.projects(Vec::from_iter(all.iter().map(|record| with_cache_size(&record.project))).iter());
    collector.daemons(core.feeds.all());
    let _running = AbortOnDropHandle::new(tokio::spawn(collector.clone().run()));
    loop {
        let next = tokio::select! {
            biased;
            next = timeout(LOOK, writes.recv()) => next.ok(),
            () = ending.cancelled() => break,
        };
        match next {
            Some(Ok((_, Some(record)))) => collector.project(&with_cache_size(&record.project)),
            Some(Ok((key, None))) => collector.removed(&key),
            Some(Err(_)) => {
                let (all, later) = core.index.follow();
                writes = later;
                collector.projects(Vec::from_iter(all.iter().map(|record| with_cache_size(&record.project))).iter());
            }
            None => {}
        }
        if writes.is_empty() {
            collector.daemons(core.feeds.all());
        }
    }
    collector.end().await;
}

/// On one host, `status.cache` already has BuildKit's count of the cache, and not the usage of the disk.
fn with_cache_size(project: &BuildProject) -> BuildProject {
    let mut project = project.clone();
    if let Some(status) = &mut project.status {
        status.cache_bytes = status.cache.map(|room| room.bytes_used);
    }
    project
}
