//! What `cluster check` says about add-ons, their dumps, and the data that deleted ones have left. IO: lists in [`health`].

use bko_apps_core::api::{API_VERSION, AddonStatus, READY};
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::bindings::AddonKind;
use bko_apps_core::project;
use bko_apps_data_core::backups;
use bko_base::clock::Clock;
use bko_base::object::Live;
use bko_base::{condition, json, printable};
use bko_core::preflight::{Check, Finding};
use bko_engine::cluster::{ApiAnswer, Cluster, RequestError};
use bko_workload::lists;
use jiff::Timestamp;
use serde_json::Value;

use super::excerpt;

const ADDONS: Check = Check::new(410, "addons");
const DUMPS: Check = Check::new(410, "dumps");

pub(super) async fn health(cluster: &Cluster) -> Result<Vec<Finding>, RequestError> {
    let mut found = Found::default();
    for kind in AddonKind::ALL {
        let (plural, label) = (kind.plural(), kind.label());
        let Some(addons) = list(cluster, &format!("/apis/{API_VERSION}/{plural}?limit=500")).await? else {
            return Ok(vec![ADDONS.unseen("list add-ons")]);
        };
        found.addons(plural, &addons);
        if kind.is_database() {
            found.dumps(kind, &addons, Clock::default().now());
        }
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
        ApiAnswer::Yes(list) => Some(lists::items(&list).to_vec()),
        ApiAnswer::No { forbidden, .. } => (!forbidden).then(Vec::new),
    })
}

fn id(object: &Value) -> String {
    [Live(object).namespace(), Live(object).name()].map(Option::unwrap_or_default).join("/")
}

#[derive(Default)]
struct Found {
    all: usize,
    ready: usize,
    failed: Vec<String>,
    kept: Vec<String>,
    /// Databases whose dumps have a schedule, and those that lack a good one, each with its command and verb.
    dumped: usize,
    undumped: Vec<(String, String, &'static str)>,
}

impl Found {
    fn addons(&mut self, plural: &str, addons: &[Value]) {
        self.all += addons.len();
        for addon in addons {
            let status: AddonStatus = json::from_value(&addon["status"]).unwrap_or_default();
            self.ready += usize::from(status.phase.as_deref() == Some("Ready"));
            if status.phase.as_deref() == Some("Failed") {
                let reason = condition::find(&status.conditions, READY).map_or("", |ready| &ready.reason);
                self.failed.push(format!("{plural} {} ({})", id(addon), printable::line(reason, 64)));
            }
        }
    }

    fn dumps(&mut self, kind: AddonKind, databases: &[Value], now: Timestamp) {
        for object in databases {
            let Ok(database) = BackupSource::read(kind.into(), object) else { continue };
            // Without a schedule no later dump would end an old failure.
            if backups::due(&database).is_none() {
                continue;
            }
            self.dumped += 1;
            if let Some(why) = backups::trouble(&database, now) {
                let (namespace, name) = (database.metadata.namespace.unwrap_or_default(), database.metadata.name);
                let app = namespace.strip_prefix(&project::namespace("")).unwrap_or(&namespace);
                let verb = kind.verb();
                let command = format!("bko-install app {verb} backups {} --app {app}", name.unwrap_or_default());
                self.undumped.push((format!("{} ({})", id(object), printable::line(&why, 200)), command, verb));
            }
        }
    }

    fn claims(&mut self, label: &str, addons: &[Value], claims: &[Value]) {
        let uses = |addon: &Value, claim: &Value| {
            Live(addon).namespace() == Live(claim).namespace() && Live(addon).name() == Live(claim).label(label)
        };
        self.kept.extend(claims.iter().filter(|claim| !addons.iter().any(|addon| uses(addon, claim))).map(id));
    }

    fn findings(&self) -> Vec<Finding> {
        let mut findings = Vec::new();
        if !self.failed.is_empty() {
            let hint = "the status of each shows how to fix it: `kubectl describe KIND NAME -n NAMESPACE`";
            findings.push(ADDONS.warn(format!("add-ons have failed: {}", excerpt(&self.failed)), hint));
        } else if self.all > 0 {
            findings.push(ADDONS.ok(format!("{} of {} add-ons are ready", self.ready, self.all)));
        }
        if let Some((_, command, verb)) = self.undumped.first() {
            let names = Vec::from_iter(self.undumped.iter().map(|(name, ..)| name.clone()));
            let hint = format!("`{command}` shows details, and `app {verb} backup` starts a backup now");
            findings.push(DUMPS.fail(format!("databases have no recent successful backup: {}", excerpt(&names)), hint));
        } else if self.dumped > 0 {
            findings.push(DUMPS.ok("no database backup has failed or is overdue"));
        }
        if !self.kept.is_empty() {
            findings.push(
                ADDONS.ok(format!("volume claims still hold the data of deleted add-ons: {}", excerpt(&self.kept))),
            );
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
    fn a_ready_database_fails_the_check_with_a_dump_that_has_failed_or_is_overdue() {
        let hour = |hour: i64| Timestamp::from_second(hour * 3600).unwrap();
        let checked = |reason: &str, now: i64| {
            let conditions = [condition::new("Backups", false, reason, "wrong key", None, hour(0))];
            let database = json!({
                "apiVersion": API_VERSION, "kind": "Postgres", "metadata": {"namespace": "app-a", "name": "db"},
                "spec": {"backups": {"schedule": "0 2 * * *"}},
                "status": {"phase": "Ready", "conditions": conditions, "lastGoodBackup": hour(2)},
            });
            let mut found = Found::default();
            found.dumps(AddonKind::Postgres, &[database], hour(now));
            found.findings().pop().map(|finding| format!("{:?}: {}", finding.verdict, finding.message))
        };
        let lacks = |why: &str| Some(format!("Fail: databases have no recent successful backup: app-a/db ({why})"));
        assert_eq!(checked("BackupFailed", 3), lacks("wrong key"));
        assert_eq!(checked("Scheduled", 39), lacks("a successful backup is 13 hours overdue"));
        assert_eq!(checked("Scheduled", 38).unwrap(), "Ok: no database backup has failed or is overdue");
        assert_eq!(checked("NoPlace", 999), None);
    }

    #[test]
    fn a_failed_dump_of_a_database_without_a_schedule_does_not_fail_the_check() {
        let then = Timestamp::UNIX_EPOCH;
        let conditions = [condition::new("Backups", false, "BackupFailed", "wrong key", None, then)];
        for (spec, findings) in [(json!({}), 0), (json!({"backups": {"schedule": "0 2 * * *"}}), 1)] {
            let database = json!({
                "apiVersion": API_VERSION, "kind": "Postgres", "metadata": {"namespace": "app-a", "name": "db"},
                "spec": spec,
                "status": {"provider": "external", "conditions": conditions, "lastGoodBackup": then},
            });
            let mut found = Found::default();
            found.dumps(AddonKind::Postgres, &[database], then);
            assert_eq!(found.findings().len(), findings, "{spec}");
        }
    }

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
        let kept = "volume claims still hold the data of deleted add-ons: app-b/c";
        assert_eq!(said, ["add-ons have failed: postgres app-a/db (Crashing)", kept]);
    }
}
