//! The output of a reconcile: the status, and Events about changes.

use std::time::Duration;

use bko_farm_core::api::{self, BuildProject};
use bko_farm_core::build::config::BaseError;
use bko_farm_core::events::{self, DaemonEvent};
use bko_farm_core::health::{self, DaemonState};
use bko_farm_core::project;
use bko_farm_core::provisioner::project::CacheRoom;
use bko_farm_core::status::{Facts, Report, Undersized};
use bko_farm_core::status_ops::{Ended, Operation};
use bko_farm_core::validate::{Invalid, Valid, without_effect};
use bko_farm_core::volume::cannot_grow;
use kube::ResourceExt;

use super::provisioner::endpoint;
use super::{Controller, ReconcileError, STATUS_BUDGET};

impl Controller {
    /// Writes the report and publishes Events for its changes. Returns when the daemon's state
    /// changes by the passing of time alone.
    pub(super) async fn report(
        &self,
        valid: &Valid<'_>,
        replicas: i32,
        fault: Option<BaseError>,
    ) -> Result<Option<Duration>, ReconcileError> {
        let key = valid.key.as_str();
        let daemon = self.view.daemon(&valid.key);
        let roll_held = self.memory().holds(key);
        let volume = Undersized::of(&valid.key, valid.spec.cache_volume_gi, self.view.capacity(&valid.key));
        let volume = volume.filter(|_| self.view.project(key).is_some_and(|project| cannot_grow(&project)));
        let facts = Facts { replicas, daemon: &daemon, roll_held, base: fault.as_ref(), volume: volume.as_ref() };
        let generation = valid.project.metadata.generation.unwrap_or(0);
        let report = Report::new(facts, endpoint(&valid.key, &self.settings), generation)
            .with_fields_without_effect(&without_effect(valid.spec, &self.settings));
        let report = report.queued(self.ticket(valid.project));
        let before = self.view.project(key).map(|p| p.status_or_default()).unwrap_or_default();
        let moments = events::told_by(&before, &report);
        // Operations that are submitted together become one write.
        let written = self.writer.submit(key, Operation::Report(Box::new(report)), STATUS_BUDGET);
        let (written, noted, sized) = tokio::join!(written, self.note_builds(key), self.note_cache_size(key));
        written?;
        noted?;
        sized?;
        moments.into_iter().for_each(|daemon_event| self.notifier.publish(valid.project, daemon_event));
        self.tell_ends(valid);
        Ok(match daemon {
            DaemonState::Troubled(_, left) if replicas > 0 => left,
            _ => None,
        })
    }

    /// Notes in the status which builds ended.
    pub(super) async fn note_builds(&self, key: &str) -> Result<(), ReconcileError> {
        let Some(told) = self.figures.of(key).filter(|told| !told.finished.is_empty()) else { return Ok(()) };
        let Some(known) = self.view.project(key) else { return Ok(()) };
        let builds = project::own_builds(&known, &told).filter_map(project::remember).collect();
        let bytes = |n: u64| i64::try_from(n).unwrap_or(i64::MAX);
        let room = |room: CacheRoom| api::CacheRoom {
            bytes_used: bytes(room.bytes_used),
            bytes_total: bytes(room.bytes_total),
        };
        let ended = Ended { builds, cache: told.cache.map(room) };
        self.writer.submit(key, Operation::Ended(Box::new(ended)), STATUS_BUDGET).await?;
        Ok(())
    }

    /// Notes the size of the cache in the status, where it outlasts the daemon.
    pub(super) async fn note_cache_size(&self, key: &str) -> Result<(), ReconcileError> {
        let Some(size) = self.figures.of(key).and_then(|told| told.cache_size) else { return Ok(()) };
        let bytes = size.bytes.map(|bytes| i64::try_from(bytes).unwrap_or(i64::MAX));
        self.writer.submit(key, Operation::CacheMeasured(bytes), STATUS_BUDGET).await?;
        Ok(())
    }

    /// Publishes Events for restarted containers and for a lost cache.
    fn tell_ends(&self, valid: &Valid<'_>) {
        let ends = self.view.pod(&valid.key).map(|pod| health::ends(&pod)).unwrap_or_default();
        for end in self.memory().news(valid.key.as_str(), ends, self.begun) {
            if end.out_of_memory {
                self.metrics.oom_kills.inc();
            }
            self.notifier.publish(valid.project, DaemonEvent::Ended(end));
        }
        let lost = self.figures.of(valid.key.as_str()).and_then(|told| told.cache_reset);
        if lost.is_some_and(|at| self.memory().is_new_loss(valid.key.as_str(), at, self.begun)) {
            self.notifier.publish(valid.project, DaemonEvent::CacheLost);
        }
    }

    pub(super) async fn report_invalid(&self, project: &BuildProject, invalid: &Invalid) -> Result<(), ReconcileError> {
        let generation = project.metadata.generation.unwrap_or(0);
        let report = Report::invalid(invalid, project.status_or_default().replicas, generation);
        self.report_refusal(project, report).await
    }

    pub(super) async fn report_refusal(&self, project: &BuildProject, report: Report) -> Result<(), ReconcileError> {
        let moments = events::told_by(&project.status_or_default(), &report);
        self.writer.submit(&project.name_any(), Operation::Report(Box::new(report)), STATUS_BUDGET).await?;
        moments.into_iter().for_each(|daemon_event| self.notifier.publish(project, daemon_event));
        Ok(())
    }
}
