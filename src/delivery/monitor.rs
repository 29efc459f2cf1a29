//! Metrics and lineage. The controller tells what it has done, and never waits.
//!
//! In: stored statuses, passes, pulls and the caches. Out: series, and lineage records. IO: only in [`lineage`].

mod gauges;
pub mod lineage;
pub mod metrics;
mod outbox;

use std::sync::Arc;

use bko_delivery_core::api::{PackageDeployment, PackageDeploymentStatus, condition};
use bko_delivery_core::lineage::Subject;
use bko_delivery_core::lineage::record::Record;
use bko_delivery_core::metrics::transitions;
use bko_delivery_core::package::Package;
use bko_delivery_core::reconcile::observed::uid;
use bko_delivery_core::stores::lookup;
use bko_runtime::queue::Queue;
use k8s_openapi::api::apps::v1::Deployment;
use kube::ResourceExt as _;
use prometheus_client::registry::Registry;

use self::lineage::Lineage;
use self::metrics::Metrics;
use crate::context::Context;

/// The metrics and the lineage of a process. The default sends no lineage.
#[derive(Default)]
pub struct Monitor {
    /// Counters and histograms.
    pub metrics: Metrics,
    gauges: gauges::Gauges,
    lineage: Option<Lineage>,
}

impl Monitor {
    /// Registers all metrics.
    pub fn register(registry: &mut Registry, lineage: Option<Lineage>) -> Self {
        let monitor = Self { lineage, ..Self::default() };
        monitor.metrics.register(registry);
        monitor.lineage.iter().for_each(|lineage| lineage.register(registry));
        registry.register_collector(Box::new(monitor.gauges.clone()));
        monitor
    }

    /// Names the queue whose passes remove sent events from the statuses.
    pub(crate) fn acknowledge_lineage_through(&self, passes: &Queue) {
        if let Some(lineage) = &self.lineage {
            lineage.acknowledge_through(passes.clone());
        }
    }

    /// Gives the lineage events of deleted objects a few seconds before the process ends.
    pub async fn flush(&self) {
        if let Some(lineage) = &self.lineage {
            lineage.flush().await;
        }
    }
}

/// Follows the caches of a new term.
pub fn follow(context: &Arc<Context>) {
    context.monitor.gauges.show(context);
    follow_lineage(context);
    context.caches.packages.subscribe(context, |context, old, new| {
        let Some(old) = old else { return };
        let new = new.filter(|new| new.metadata.uid == old.metadata.uid);
        if new.is_none_or(|new| new.spec.package.name != old.spec.package.name) {
            let others = context.caches.packages.list(&old.namespace().unwrap_or_default());
            if others.iter().all(|other| other.spec.package.name != old.spec.package.name) {
                context.monitor.metrics.forget(old);
            }
        }
    });
}

/// Hands the sender each record as it is stored, beginning with those that an earlier leader has left.
fn follow_lineage(context: &Arc<Context>) {
    let Some(lineage) = &context.monitor.lineage else { return };
    let term: std::sync::Weak<Context> = Arc::downgrade(context);
    lineage.begin_term(term);
    context.caches.packages.subscribe(context, |context, old, new| {
        let Some(lineage) = &context.monitor.lineage else { return };
        if let Some(gone) = old.filter(|old| new.is_none_or(|new| new.metadata.uid != old.metadata.uid)) {
            lineage.deleted(gone, context.clock.now());
        }
        if let Some(new) = new {
            lineage.stored(new);
        }
    });
    context.caches.packages.all().iter().for_each(|object| lineage.stored(object));
}

impl Context {
    /// Counts a status that has replaced the object's. Only one writer can do that, so nothing counts twice.
    pub(crate) fn status_stored(
        &self,
        object: &PackageDeployment,
        new: &PackageDeploymentStatus,
        _package: Option<&Package>,
    ) {
        let (metrics, old) = (&self.monitor.metrics, object.status.clone().unwrap_or_default());
        let stalled = |status: &PackageDeploymentStatus| condition::is_true(&status.conditions, condition::STALLED);
        if stalled(new) && !stalled(&old) {
            metrics.error("stalled");
        }
        for (run, reached) in transitions(&old.history, &new.history) {
            metrics.run(object, run, reached);
        }
    }

    /// Updates the lineage record in the status that a pass is about to store. It does no IO.
    /// `deployments` are the object's own in the namespaces that are `readable`.
    pub(crate) fn record_lineage(
        &self,
        object: &PackageDeployment,
        package: Option<&Package>,
        readable: &[String],
        deployments: &[Arc<Deployment>],
        status: &mut PackageDeploymentStatus,
    ) {
        let stored = status.lineage.take();
        let Some(lineage) = &self.monitor.lineage else { return };
        let mut record = Record::parse(stored.as_deref()).unwrap_or_else(|| {
            lineage.count_dropped(object, 1, "status.lineage is damaged, or was written by a later release");
            Record::default()
        });
        record.acknowledge(&lineage.done(object));
        let (now, history) = (self.clock.now(), object.status.as_ref().map(|old| old.history.as_slice()));
        record.follow_jobs(history.unwrap_or_default(), &status.history, now);
        // A Deployment that cannot be seen is not gone.
        if status.namespace.as_ref().is_some_and(|namespace| readable.contains(namespace)) {
            let live = deployments.iter().map(|live| &**live).find(|live| live.metadata.namespace == status.namespace);
            record.follow_stream(uid(&object.metadata), live, package.map(|package| package.digest.as_str()), now);
        }
        if let Some(package) = package {
            let origin = object.namespace().unwrap_or_default();
            record.describe(&|digest| {
                // Another version may use other data sets.
                let namespace = status.namespace.as_ref().filter(|_| package.digest == digest);
                let links = namespace.and_then(|namespace| lookup(package, &origin, namespace, &self.caches).ok());
                Subject::new(object, package, &links.unwrap_or_default())
            });
        }
        let (text, dropped) = record.into_text();
        lineage.count_dropped(object, dropped, "too many events of this object are waiting");
        status.lineage = text;
    }
}
