//! The Prometheus gauges for the backups of all kinds of data.
//!
//! In: the status of each backup source. Out: its last success, its last result and its next due time. IO: watches.

use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::data_kind::DataKind;
use bko_apps_data_core::backups::{self, dump};
use bko_runtime::server::Server;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

type Gauges = Family<Vec<(&'static str, String)>, Gauge>;

/// The name and the help of each gauge of the kinds other than Postgres.
const DATA_GAUGES: [(&str, &str); 3] = [
    (
        "bko_apps_data_backup_last_success_timestamp_seconds",
        "When the newest verified backup of a volume, bucket or Redis started",
    ),
    ("bko_apps_data_backup_failed", "Whether the last backup of a volume, bucket or Redis failed"),
    (
        "bko_apps_data_backup_due_timestamp_seconds",
        "When the next successful backup of a volume, bucket or Redis is due",
    ),
];
/// The name and the help of each gauge of a Postgres. They have no label for the kind.
const POSTGRES_GAUGES: [(&str, &str); 5] = [
    (
        "bko_apps_database_backup_last_success_timestamp_seconds",
        "When the newest verified backup of a database started",
    ),
    ("bko_apps_database_backup_failed", "Whether the last backup of a database failed"),
    ("bko_apps_database_backup_due_timestamp_seconds", "When the next successful backup of a database is due"),
    (
        "bko_apps_database_base_last_success_timestamp_seconds",
        "When the newest verified base backup of a database started",
    ),
    (
        "bko_apps_database_log_failed",
        "Whether the write-ahead log is not being archived or has a gap, or the last base backup failed",
    ),
];

/// The gauges for the backup status of all data. Only the leader exports them.
#[derive(Clone, Default)]
pub struct Metrics {
    data: [Gauges; DATA_GAUGES.len()],
    postgres: [Gauges; POSTGRES_GAUGES.len()],
}

impl Metrics {
    /// Creates the gauges, and registers them in `registry`.
    pub fn register(registry: &mut Registry) -> Self {
        let metrics = Self::default();
        for ((name, help), gauges) in DATA_GAUGES.into_iter().chain(POSTGRES_GAUGES).zip(metrics.all()) {
            registry.register(name, help, gauges.clone());
        }
        metrics
    }

    /// Watches the databases, and updates their series. When the future is dropped, the series of all kinds are
    /// removed.
    pub(crate) async fn follow(self, server: &Server) {
        let _guard = SeriesGuard(self.clone());
        let show = move |old: Option<BackupSource>, new: Option<BackupSource>| {
            new.as_ref().or(old.as_ref()).into_iter().for_each(|source| self.show(source, new.is_some()));
        };
        crate::backups::follow_databases(server, show).await;
    }

    /// Updates a source's series, or removes them if it no longer `exists`.
    pub(crate) fn show(&self, source: &BackupSource, exists: bool) {
        let seconds = |time: &Option<Time>| time.as_ref().map(|time| time.0.as_second());
        let (last_success, failed) = (seconds(&source.data.last_good_backup), i64::from(backups::has_failed(source)));
        let due = backups::due(source).map(|time| time.as_second());
        let mut labels = vec![("namespace", source.namespace().to_owned()), ("name", source.name().to_owned())];
        let (families, values) = if source.kind == DataKind::Postgres {
            let log = source.database().log.as_ref();
            let last_base = log.and_then(|log| seconds(&log.last_good_base));
            let log_failed = log.map(|_| i64::from(dump::has_log_failed(source)));
            let failed = source.phase.as_ref().map(|_| failed);
            (&self.postgres[..], vec![last_success, failed, due, last_base, log_failed])
        } else {
            labels.insert(1, ("kind", source.kind.name().to_owned()));
            // Only a source that a schedule backs up has series.
            (&self.data[..], vec![due.and(last_success), due.and(Some(failed)), due])
        };
        for (family, value) in families.iter().zip(values) {
            if let Some(value) = value.filter(|_| exists) {
                family.get_or_create(&labels).set(value);
            } else {
                family.remove(&labels);
            }
        }
    }

    fn all(&self) -> impl Iterator<Item = &Gauges> {
        self.data.iter().chain(&self.postgres)
    }
}

/// Removes all series when it is dropped. Otherwise a former leader would export stale values, and raise an alert.
struct SeriesGuard(Metrics);

impl Drop for SeriesGuard {
    fn drop(&mut self) {
        self.0.all().for_each(Gauges::clear);
    }
}
