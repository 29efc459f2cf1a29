//! What `cluster check` says about notifications. IO: reads the ledger, which holds no secret.

use bko_apps_core::config::NAMESPACE;
use bko_apps_notify::{HeartbeatState, NAME, Stored};
use bko_base::printable;
use bko_core::preflight::{Check, Finding};
use bko_engine::cluster::{ApiAnswer, Cluster, RequestError};

const NOTIFICATIONS: Check = Check::new(415, "notifications");
pub(super) const ADD: &str = "add one with `bko-install cluster notify add NAME --slack`, or with --webhook or --mail";

pub(crate) async fn health(cluster: &Cluster) -> Result<Vec<Finding>, RequestError> {
    Ok(match cluster.ask(&format!("/api/v1/namespaces/{NAMESPACE}/configmaps/{NAME}")).await? {
        ApiAnswer::Yes(map) => judge(&bko_base::json::from_value(&map).unwrap_or_default()),
        ApiAnswer::No { forbidden: true, .. } => vec![NOTIFICATIONS.unseen("read the notification history")],
        ApiAnswer::No { .. } => Vec::new(),
    })
}

fn judge(stored: &Stored) -> Vec<Finding> {
    let heartbeats = stored.ledger.heartbeats.iter().map(|(name, state)| heartbeat(name, state));
    receivers(stored).into_iter().chain(heartbeats).collect()
}

fn heartbeat(name: &str, state: &HeartbeatState) -> Finding {
    match (&state.withheld, &state.error) {
        (Some(reason), _) => NOTIFICATIONS.warn(
            format!("the heartbeat {name} is not being sent: {}", printable::line(reason, 300)),
            "list the problems with `bko-install cluster notify list`",
        ),
        (None, Some(error)) => NOTIFICATIONS.warn(
            format!("the heartbeat {name} cannot be delivered: {}", printable::line(error, 300)),
            format!("check the monitor, and run `bko-install cluster notify test {name}`"),
        ),
        (None, None) => NOTIFICATIONS.ok(format!("the heartbeat {name} is configured")),
    }
}

fn receivers(Stored { settings, ledger }: &Stored) -> Vec<Finding> {
    if ledger.receivers.is_empty() {
        return vec![if settings.as_ref().is_some_and(|settings| settings.has_alertmanager) {
            NOTIFICATIONS.ok("no receiver is configured, and alerts go through Prometheus")
        } else {
            NOTIFICATIONS.warn(
                "no receiver is configured, so nobody is notified of a failed deploy, a failed backup or a full disk",
                ADD,
            )
        }];
    }
    let mut findings = Vec::new();
    for (name, progress) in &ledger.receivers {
        findings.push(match &progress.error {
            Some(error) => NOTIFICATIONS.warn(
                format!(
                    "{name} is not accepting messages ({} queued): {}",
                    ledger.waiting(name),
                    printable::line(error, 300)
                ),
                format!("fix the receiver, and run `bko-install cluster notify test {name}`"),
            ),
            None => NOTIFICATIONS.ok(format!("notifications go to {name}")),
        });
    }
    findings.extend(ledger.unmeasured.iter().map(|why| {
        let hint = "the controller must be able to reach each kubelet; if the kubelets use self-signed certificates, set \
             prometheus.kubeletInsecureTls=true";
        NOTIFICATIONS.warn(format!("some disks are not measured: {}", printable::line(why, 300)), hint)
    }));
    findings
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    #[test]
    fn it_warns_unless_faults_reach_somebody() {
        let judged = |settings: Value, ledger: Value| {
            let map = json!({"data": {"settings.json": settings.to_string(), "ledger.json": ledger.to_string()}});
            let findings = judge(&bko_base::json::from_value(&map).unwrap());
            Vec::from_iter(findings.iter().map(|finding| format!("{:?} {}", finding.verdict, finding.message)))
                .join("|")
        };
        assert!(judged(json!({}), json!({})).starts_with("Warn no receiver is configured"));
        assert!(judged(json!({"hasAlertmanager": true}), json!({})).starts_with("Ok "));
        let ledger = json!({"receivers": {"a": {}, "b": {"error": "404"}}, "unmeasured": "why"});
        let said = "Ok notifications go to a|Warn b is not accepting messages (0 queued): 404|Warn some disks are not measured: why";
        assert_eq!(judged(json!({}), ledger), said);
        let withheld = judged(json!({}), json!({"heartbeats": {"uptime": {"withheld": "why"}}}));
        assert!(withheld.ends_with("|Warn the heartbeat uptime is not being sent: why"), "{withheld}");
    }
}
