//! The Prometheus gauges for the backups of volumes, buckets, Redis stores and MariaDB databases.
//!
//! In: the status of each such backup source. Out: its last success, its last result and its next due time. IO: none.

use bko_apps_core::api::MariaDb;
use bko_apps_core::bindings::AddonKind;
use bko_apps_data_core::postgres;
use bko_apps_data_core::volume_backups::{self, BackupSource, kind_name};
use bko_runtime::queue::Key;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

type Gauges = Family<[(&'static str, String); 3], Gauge>;

/// The gauges. Only a source that a schedule backs up has series in them.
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
        registry.register(name, "When the newest verified backup of a volume, bucket or Redis started", last_success);
        registry.register(
            "bko_apps_data_backup_failed",
            "Whether the last backup of a volume, bucket or Redis failed",
            failed,
        );
        registry.register(
            "bko_apps_data_backup_due_timestamp_seconds",
            "When the next successful backup of a volume, bucket or Redis is due",
            due,
        );
        metrics
    }

    /// Updates a source's series, or removes them if it no longer `exists`.
    pub(super) fn show(&self, data: &BackupSource, exists: bool) {
        let due = volume_backups::due(data).filter(|_| exists).map(|time| time.as_second());
        let last_success = due.and(data.data.last_good_backup.as_ref()).map(|time| time.0.as_second());
        let failed = due.map(|_| i64::from(volume_backups::has_failed(data)));
        self.set([data.namespace(), kind_name(data.kind), data.name()], [last_success, failed, due]);
    }

    /// Sets the backup gauges of a MariaDB. The gauges of databases have no label that would distinguish it from a
    /// Postgres of the same name.
    pub(crate) fn show_mariadb(&self, mariadb: &MariaDb, exists: bool) {
        let database = mariadb.as_database();
        let due = postgres::backup_due(&database).filter(|_| exists).map(|time| time.as_second());
        let status = due.and(database.status.as_ref());
        let last_success = status.and_then(|status| status.last_good_backup.as_ref()).map(|time| time.0.as_second());
        let failed = status.map(|status| i64::from(postgres::has_failed(status)));
        let key = Key::of(&database.metadata);
        self.set([key.namespace.as_str(), AddonKind::MariaDb.name(), key.name.as_str()], [last_success, failed, due]);
    }

    fn set(&self, [namespace, kind, name]: [&str; 3], [last_success, failed, due]: [Option<i64>; 3]) {
        let labels = [("namespace", namespace), ("kind", kind), ("name", name)];
        let labels = labels.map(|(name, value)| (name, value.to_owned()));
        for (family, value) in [(&self.last_success, last_success), (&self.failed, failed), (&self.due, due)] {
            if let Some(value) = value {
                family.get_or_create(&labels).set(value);
            } else {
                family.remove(&labels);
            }
        }
    }

    /// Returns a guard that removes all series when it is dropped. A former leader's would grow old, and raise an
    /// alert.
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
