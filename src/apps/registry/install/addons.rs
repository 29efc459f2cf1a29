//! What `cluster check` says about add-ons and the data that deleted ones have left. IO: lists in [`health`].

use bko_apps_core::api::{API_VERSION, AddonStatus, READY};
use bko_apps_core::bindings::AddonKind;
use bko_base::{condition, printable};
use bko_core::preflight::{Check, Finding};
use bko_engine::cluster::{ApiAnswer, Cluster, RequestError};
use serde_json::Value;

use super::excerpt;

const ADDONS: Check = Check::new(410, "addons");

pub(super) async fn health(cluster: &Cluster) -> Result<Vec<Finding>, RequestError> {
    let mut found = Found::default();
    for kind in AddonKind::ALL {
        let (plural, label) = (kind.plural(), kind.label());
        let Some(addons) = list(cluster, &format!("/apis/{API_VERSION}/{plural}?limit=500")).await? else {
            return Ok(vec![ADDONS.unseen("list add-ons")]);
        };
        found.addons(plural, &addons);
        if !kind.has_server() {
            continue;
        }
        let path = format!("/api/v1/persistentvolumeclaims?limit=500&labelSelector={}", label.replace('/', "%2F"));
        found.claims(label, &addons, &list(cluster, &path).await?.unwrap_or_default());
    }
    Ok(found.findings())
}

/// `None` without the right. A kind that is not served has no objects.
async fn list(cluster: &Cluster, path: &str) -> Result<Option<Vec<Value>>, RequestError> {
    Ok(match cluster.ask(path).await? {
        ApiAnswer::Yes(list) => Some(list["items"].as_array().cloned().unwrap_or_default()),
        ApiAnswer::No { forbidden, .. } => (!forbidden).then(Vec::new),
    })
}

fn id(object: &Value) -> String {
    ["namespace", "name"].map(|field| object["metadata"][field].as_str().unwrap_or_default()).join("/")
}

#[derive(Default)]
struct Found {
    all: usize,
    ready: usize,
    failed: Vec<String>,
    kept: Vec<String>,
}

impl Found {
    fn addons(&mut self, plural: &str, addons: &[Value]) {
        self.all += addons.len();
        for addon in addons {
            let status: AddonStatus = serde_json::from_value(addon["status"].clone()).unwrap_or_default();
            self.ready += usize::from(status.phase.as_deref() == Some("Ready"));
            if status.phase.as_deref() == Some("Failed") {
                let reason = condition::find(&status.conditions, READY).map_or("", |ready| &ready.reason);
                self.failed.push(format!("{plural} {} ({})", id(addon), printable::line(reason, 64)));
            }
        }
    }

    fn claims(&mut self, label: &str, addons: &[Value], claims: &[Value]) {
        let uses = |addon: &Value, claim: &Value| {
            let (addon, claim) = (&addon["metadata"], &claim["metadata"]);
            addon["namespace"] == claim["namespace"] && addon["name"] == claim["labels"][label]
        };
        self.kept.extend(claims.iter().filter(|claim| !addons.iter().any(|addon| uses(addon, claim))).map(id));
    }

    fn findings(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        if !self.failed.is_empty() {
            let hint = "the status of each says the cure: `kubectl describe KIND NAME -n NAMESPACE`";
            findings.push(ADDONS.warn(format!("add-ons have failed: {}", excerpt(&self.failed)), hint));
        } else if self.all > 0 {
            findings.push(ADDONS.ok(format!("{} of {} add-ons are ready", self.ready, self.all)));
        }
        if !self.kept.is_empty() {
            findings.push(ADDONS.ok(format!("claims keep the data of deleted add-ons: {}", excerpt(&self.kept))));
        }
        findings
    }
}

#[cfg(test)]
mod tests {
    use bko_apps_core::api::label;
    use serde_json::json;

    use super::*;

    #[test]
    fn a_failed_addon_and_a_claim_without_one_are_named() {
        let ready = condition::new(READY, false, "Crashing", "", None, jiff::Timestamp::UNIX_EPOCH);
        let status = json!({"phase": "Failed", "conditions": [ready]});
        let addons = [json!({"metadata": {"namespace": "app-a", "name": "db"}, "status": status})];
        let labels = json!({label::POSTGRES: "db"});
        let claims = ["app-a", "app-b"].map(|it| json!({"metadata": {"namespace": it, "name": "c", "labels": labels}}));
        let mut found = Found::default();
        assert!(found.findings().is_empty());
        found.addons("postgres", &addons);
        found.claims(label::POSTGRES, &addons, &claims);
        let said = Vec::from_iter(found.findings().into_iter().map(|finding| finding.message));
        let kept = "claims keep the data of deleted add-ons: app-b/c";
        assert_eq!(said, ["add-ons have failed: postgres app-a/db (Crashing)", kept]);
    }
}
