//! What the statuses of volumes, key-value stores and buckets say of their backups. IO: none.

use bko_apps_addons_core::holding::{self, Holding, kind_name};
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

type Gauges = Family<[(&'static str, String); 3], Gauge>;

/// Only data that a schedule backs up has any.
#[derive(Clone, Default)]
pub(crate) struct Metrics {
    last_success: Gauges,
    failed: Gauges,
    due: Gauges,
}

impl Metrics {
    pub(crate) fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        let Self { last_success, failed, due } = metrics.clone();
        let name = "bko_apps_data_backup_last_success_timestamp_seconds";
        registry.register(name, "When the newest proved backup of a volume, bucket or Redis was begun", last_success);
        registry.register("bko_apps_data_backup_failed", "Whether its last backup has failed", failed);
        registry.register("bko_apps_data_backup_due_timestamp_seconds", "When its next good one is due", due);
        metrics
    }

    pub(super) fn show(&self, data: &Holding, exists: bool) {
        let labels = [("namespace", data.namespace()), ("kind", kind_name(data.kind)), ("name", data.name())];
        let labels = labels.map(|(name, value)| (name, value.to_owned()));
        let due = holding::due(data).filter(|_| exists).map(|time| time.as_second());
        let last_success = due.and(data.data.last_good_backup.as_ref()).map(|time| time.0.as_second());
        let failed = due.map(|_| i64::from(holding::has_failed(data)));
        for (family, value) in [(&self.last_success, last_success), (&self.failed, failed), (&self.due, due)] {
            if let Some(value) = value {
                family.get_or_create(&labels).set(value);
            } else {
                family.remove(&labels);
            }
        }
    }

    /// The figures go with what it returns. A former leader's would grow old, and raise an alert.
    pub(super) fn while_leading(&self) -> Shown {
        Shown(self.clone())
    }
}

pub(super) struct Shown(Metrics);

impl Drop for Shown {
    fn drop(&mut self) {
        self.0.last_success.clear();
        self.0.failed.clear();
        self.0.due.clear();
    }
}
