//! Tells the notifier whether the store takes lines. IO: one ConfigMap, which is written only when that changes.

use std::time::Duration;

use bko_apps_core::config::NAMESPACE;
use bko_apps_core::log_lines::{STORE_REFUSES, STORE_REPORT};
use bko_runtime::requests::{Collection, Error};
use k8s_openapi::api::core::v1::ConfigMap;
use serde_json::json;
use tokio::time::sleep;

use crate::drain::Forwarder;

const CHECK_INTERVAL: Duration = Duration::from_secs(1);
const RETRY_INTERVAL: Duration = Duration::from_secs(15);

/// Keeps the report true for as long as it is polled.
pub(super) async fn run(forwarder: &Forwarder) {
    let (config_maps, mut reported) = (forwarder.requests().of::<ConfigMap>(Some(NAMESPACE)), None);
    loop {
        sleep(CHECK_INTERVAL).await;
        let refuses = forwarder.metrics.waiting_feeds.get() > 0;
        if reported == Some(refuses) {
            continue;
        }
        match write(&config_maps, refuses).await {
            Ok(()) => reported = Some(refuses),
            Err(error) => {
                tracing::warn!(%error, "cannot report the state of the log store, trying again");
                sleep(RETRY_INTERVAL).await;
            }
        }
    }
}

/// The installer makes the ConfigMap, so a forwarder that was started by hand may find none.
async fn write(config_maps: &Collection, refuses: bool) -> Result<(), Error> {
    let Some(report) = config_maps.get::<ConfigMap>(STORE_REPORT).await? else { return Ok(()) };
    if report.data.is_some_and(|data| data.contains_key(STORE_REFUSES)) == refuses {
        return Ok(());
    }
    let fields = json!({"data": {STORE_REFUSES: refuses.then_some("true")}});
    config_maps.patch(&report.metadata, None, fields).await.map(drop)
}
