//! Fetches the last log lines and Events that explain why an object is not ready. Runs once, when
//! the failure is reported.

use std::collections::BTreeMap;

use bko_base::readiness::{FailingPod, Why};
use k8s_openapi::api::core::v1::{Event as CoreEvent, Pod};
use kube::api::{Api, ListParams, LogParams};

use super::Cluster;

const LINES: i64 = 10;
const EVENTS: usize = 3;

impl Cluster {
    /// The last log lines of the failing container, from its previous run if it is crash-looping.
    pub(super) async fn last_lines(&self, culprit: &FailingPod) -> Vec<String> {
        let (Why::Crash(_) | Why::Failed | Why::Unready) = culprit.trouble.why else { return Vec::new() };
        let pods: Api<Pod> = Api::namespaced(self.client.clone(), &culprit.namespace);
        for previous in [true, false] {
            let params = LogParams {
                container: culprit.trouble.container.clone(),
                previous,
                tail_lines: Some(LINES),
                ..LogParams::default()
            };
            let lines = within(pods.logs(&culprit.pod, &params)).await.unwrap_or_default();
            if !lines.trim().is_empty() {
                return lines.lines().map(|line| line.chars().take(300).collect()).collect();
            }
        }
        Vec::new()
    }

    /// The last warnings about an object. The uid excludes earlier objects of the same name.
    pub(crate) async fn last_events(&self, namespace: &str, name: &str, uid: &str) -> Vec<String> {
        let events: Api<CoreEvent> = Api::namespaced(self.client.clone(), namespace);
        let fields = format!("involvedObject.name={name},type=Warning");
        let Some(list) = within(events.list(&ListParams::default().fields(&fields))).await else { return Vec::new() };
        about(list.items, uid)
    }

    /// How often each ReplicaSet of a namespace is known to have failed to make a pod, by its uid.
    pub(super) async fn failed_creations(&self, namespace: &str) -> Option<BTreeMap<String, i64>> {
        let events: Api<CoreEvent> = Api::namespaced(self.client.clone(), namespace);
        let fields = "involvedObject.kind=ReplicaSet,reason=FailedCreate";
        let list = within(events.list(&ListParams::default().fields(fields))).await?;
        let mut counts = BTreeMap::new();
        for event in list.items {
            let Some(uid) = event.involved_object.uid else { continue };
            *counts.entry(uid).or_default() += i64::from(event.count.unwrap_or(1));
        }
        Some(counts)
    }
}

/// The last of these Events that are about the object with this uid.
fn about(mut events: Vec<CoreEvent>, uid: &str) -> Vec<String> {
    events.retain(|event| event.involved_object.uid.as_deref().is_none_or(|about| about.is_empty() || about == uid));
    events.sort_by_key(|e| e.last_timestamp.as_ref().map(|t| t.0).or(e.event_time.as_ref().map(|t| t.0)));
    let skip = events.len().saturating_sub(EVENTS);
    let text = |e: CoreEvent| format!("{}: {}", e.reason.unwrap_or_default(), e.message.unwrap_or_default());
    events.into_iter().skip(skip).map(text).collect()
}

/// Limits the time for a diagnostic request, so that it does not hold up the error.
async fn within<T>(request: impl Future<Output = Result<T, kube::Error>>) -> Option<T> {
    tokio::time::timeout(std::time::Duration::from_secs(5), request).await.ok()?.ok()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn what_was_said_of_an_earlier_object_of_the_name_is_not_repeated() {
        let event = |uid: Option<&str>, message: &str, second: u32| -> CoreEvent {
            bko_base::json::from_value(&json!({"metadata": {}, "reason": "R", "message": message,
                "lastTimestamp": format!("2026-01-01T00:00:{second:02}Z"),
                "involvedObject": {"kind": "Pod", "name": "x", "uid": uid}}))
            .unwrap()
        };
        let events = vec![event(Some("now"), "b", 2), event(Some("before"), "old", 3), event(Some("now"), "a", 1)];
        assert_eq!(about(events, "now"), ["R: a", "R: b"]);
        let without = vec![event(None, "c", 1), event(Some(""), "d", 2)];
        assert_eq!(about(without, "now"), ["R: c", "R: d"], "who wrote them left the uid out");
    }
}
