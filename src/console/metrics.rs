//! How the cluster's backups stand, as metrics. A Job cannot be scraped, so the console tells what it has recorded.

use std::time::Duration;

use bko_backup_cluster::status;
use kube::Client;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::Registry;

const PAUSE: Duration = Duration::from_secs(60);

/// A family without labels has no sample before the first reading.
type Sample = Family<Vec<(String, String)>, Gauge>;

/// Registers the metrics, and returns what keeps them current. A reading that fails leaves them as they are.
pub(super) fn export(client: Client, namespace: String, registry: &mut Registry) -> impl Future<Output = ()> + use<> {
    let [enabled, success, failed] = <[Sample; 3]>::default();
    registry.register("bko_backup_enabled", "Whether the cluster's archive is written on a schedule", enabled.clone());
    let help = "When the last archive that was read back began, or 0";
    registry.register("bko_backup_last_success_timestamp_seconds", help, success.clone());
    registry.register(
        "bko_backup_failed",
        "Whether the last archive has failed, or changes are not saved",
        failed.clone(),
    );
    async move {
        loop {
            if let Ok(Ok(found)) = tokio::time::timeout(PAUSE, status(&client, &namespace)).await {
                enabled.get_or_create(&Vec::new()).set((found.enabled && !found.schedule.is_empty()).into());
                success.get_or_create(&Vec::new()).set(found.outcome.last_success.map_or(0, |time| time.as_second()));
                failed.get_or_create(&Vec::new()).set(found.error().is_some().into());
            }
            tokio::time::sleep(PAUSE).await;
        }
    }
}
