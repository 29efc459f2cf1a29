//! Deletes expired audit entries, and publishes the tokens that are about to expire, so that a notifier can warn of
//! them without access to the database. IO: the database, and one ConfigMap.

use std::time::Duration;

use anyhow::{Context as _, anyhow};
use bko_runtime::requests::Requests;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use serde::Serialize;
use tokio::time::sleep;

use crate::console::Console;

const INTERVAL: Duration = Duration::from_secs(300);
/// The key of the ConfigMap, with the version of its format.
const KEY: &str = "tokens.v1.json";

/// It lacks the time of the last use, which would change the ConfigMap all day.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct ExpiringToken {
    id: String,
    name: String,
    email: String,
    expires_at: Timestamp,
}

/// Runs until the console stops.
pub(crate) async fn run(console: &Console, requests: &Requests) {
    if !console.has_database {
        return;
    }
    loop {
        sleep(INTERVAL).await;
        if let Err(error) = publish_tokens(console, requests).await {
            tracing::warn!(error = format!("{error:#}"), "cannot publish the expiring tokens, trying again later");
        }
        if let Err(error) = expire_audit(console).await {
            tracing::warn!(%error, "cannot delete expired audit entries, trying again later");
        }
    }
}

async fn expire_audit(console: &Console) -> bko_api::Outcome<()> {
    let Some(days) = console.settings.audit_days else { return Ok(()) };
    while console.store.expire_audit(days.get(), console.clock.now()).await? {}
    Ok(())
}

async fn publish_tokens(console: &Console, requests: &Requests) -> anyhow::Result<()> {
    let Some(place) = &console.settings.token_report else { return Ok(()) };
    let tokens = console.store.expiring_tokens().await.map_err(|problem| anyhow!("{problem}"))?;
    let tokens = tokens.into_iter().map(|it| ExpiringToken {
        id: it.id,
        name: it.name,
        email: it.email,
        expires_at: it.expires_at,
    });
    publish_list(requests, place, KEY, &Vec::from_iter(tokens)).await
}

/// Stores a list as JSON under one key of a ConfigMap that the notifier reads, unless it is there already.
///
/// # Errors
/// When the ConfigMap is missing, or cannot be written.
pub async fn publish_list(
    requests: &Requests,
    (namespace, name): &(String, String),
    key: &str,
    list: &[impl Serialize],
) -> anyhow::Result<()> {
    let report = serde_json::to_string(list)?;
    let maps = requests.of::<ConfigMap>(Some(namespace.as_str()));
    let map: Option<ConfigMap> = maps.get(name).await?;
    let mut map = map.with_context(|| format!("the ConfigMap {namespace}/{name} is missing"))?;
    let data = map.data.get_or_insert_default();
    if data.get(key).map_or("[]", String::as_str) != report {
        data.insert(key.into(), report);
        maps.update(name, &map).await?;
    }
    Ok(())
}
