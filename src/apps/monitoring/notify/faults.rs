//! What the statuses of rehearsals, volumes, add-ons, certificates and the cluster's archive say. Pure.

use std::sync::Arc;

use bko_apps_core::api::{AppStatus, Connection, READY, RehearsalPhase, label};
use bko_apps_core::backup_source::BackupSource;
use bko_apps_core::data_kind::DataKind;
use bko_apps_core::edge::{self, CertificateRecord};
use bko_apps_core::{data_loss, preview, project};
use bko_apps_data_core::backups::{self, dump};
use bko_base::{condition, elapsed};
use jiff::Timestamp;
use k8s_openapi::api::core::v1::ConfigMap;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use kube::core::ObjectMeta;
use serde::Deserialize;
use serde_json::Value;

use crate::sight::{Fault, Sight, Sights};

/// A key, and how that thing stands. It is `None` for what belongs to no project.
pub(crate) type Seen = Option<(String, Sight)>;

/// An App without most of its spec.
#[derive(Deserialize)]
pub(crate) struct App {
    pub(crate) metadata: ObjectMeta,
    #[serde(default)]
    pub(crate) spec: Spec,
    #[serde(default)]
    pub(crate) status: AppStatus,
}

#[derive(Default, Deserialize)]
pub(crate) struct Spec {
    pub(crate) connection: Option<Connection>,
}

impl App {
    /// Its name, if it is the App of a project.
    pub(crate) fn name(&self) -> Option<&str> {
        names(&self.metadata).filter(|(project, name)| project == name).map(|(_, name)| name)
    }
}

/// The project whose namespace this is.
pub(crate) fn project_of(namespace: &str) -> Option<&str> {
    namespace.strip_prefix(&project::namespace(""))
}

/// The project and the name of an object.
fn names(metadata: &ObjectMeta) -> Option<(&str, &str)> {
    Some((project_of(metadata.namespace.as_deref()?)?, metadata.name.as_deref()?))
}

/// A fault of an app that may pass by itself.
fn passing_fault(kind: &'static str, app: &str, title: String, detail: String, command: String) -> Sight {
    Sight::Failing(Fault { kind, app: Some(app.into()), title, detail, command, may_pass: true, ..Fault::default() })
}

/// Drops the faults of the projects of `cluster verify`, whose report has them, and of previews, whose pull
/// request is told.
pub(crate) fn drop_passing(sights: &mut Sights, apps: &[Arc<App>]) {
    let is_marked = |app: &&Arc<App>| {
        app.metadata.labels.iter().any(|all| all.contains_key(label::SCRATCH))
            || preview::parent(&app.metadata).is_some()
    };
    for (project, _) in apps.iter().filter(is_marked).filter_map(|app| names(&app.metadata)) {
        sights.retain(|_, sight| !matches!(sight, Sight::Failing(fault) if fault.app.as_deref() == Some(project)));
    }
}

/// A held release has a key of its own, since the live one can fail and recover meanwhile.
pub(crate) fn hold(App { metadata, status, .. }: &App) -> Seen {
    let (app, _) = names(metadata).filter(|(project, name)| project == name)?;
    let seen = status.rehearsal.as_ref()?;
    let is_over = Some(seen.release) != status.latest_release
        || status.failure.as_ref().is_some_and(|failure| failure.release == seen.release);
    let sight = if seen.phase == RehearsalPhase::Held && seen.accepted_by.is_none() && !is_over {
        Sight::Failing(Fault {
            kind: "rehearsal",
            app: Some(app.into()),
            title: format!("A release of the app {app} is on hold until its rehearsal is accepted"),
            detail: condition::find(&status.conditions, READY).map(|ready| ready.message.clone()).unwrap_or_default(),
            command: format!("bko-install app rehearsals r{} --app {app}", seen.number),
            review_url: seen.review_url.clone(),
            occurrence: format!("r{}", seen.number),
            ..Fault::default()
        })
    } else {
        Sight::Well
    };
    Some((format!("rehearsal/{app}"), sight))
}

/// A loss has its own occurrence, so it is reported even if the crash that came first has been.
fn lost(kind: DataKind, app: &str, name: &str, loss: &Condition) -> Sight {
    Sight::Failing(Fault {
        kind: "addon",
        app: Some(app.into()),
        title: format!("The data of the {} {name} of the app {app} is gone", kind.row().noun),
        detail: loss.message.clone(),
        command: data_loss::restore_command(kind, app, name),
        occurrence: data_loss::id(loss),
        ..Fault::default()
    })
}

/// Whether a volume or an add-on has lost its data, or an add-on has failed.
pub(crate) fn health(data: &BackupSource) -> Seen {
    let ((app, name), kind, verb) = (names(&data.metadata)?, data.kind, data.kind.verb());
    let ready = condition::find(&data.conditions, READY).filter(|_| kind != DataKind::Volume);
    let sight = match (data_loss::find(&data.conditions), data.phase.as_deref(), ready) {
        (Some(loss), ..) => lost(kind, app, name, loss),
        (_, Some("Ready" | "Bound"), _) => Sight::Well,
        (_, Some("Failed"), Some(ready)) => {
            let title = format!("The add-on {name} ({kind}) of the app {app} has failed");
            let detail = format!("{}: {}", ready.reason, ready.message);
            passing_fault("addon", app, title, detail, format!("bko-install app {verb} info {name} --app {app}"))
        }
        _ => Sight::Unsure,
    };
    let prefix = if kind == DataKind::Volume { "volume" } else { verb };
    Some((format!("{prefix}/{app}/{name}"), sight))
}

/// Whether the last backup of any kind of data has failed, or the next is overdue.
pub(crate) fn backups(data: &BackupSource, now: Timestamp) -> Seen {
    let ((app, name), kind, verb) = (names(&data.metadata)?, data.kind, data.kind.verb());
    let sight = match backups::trouble(data, now) {
        Some(_) if data.data.backups.first().is_some_and(|backup| backup.ended_at.is_none()) => Sight::Unsure,
        Some(detail) => {
            let noun = if kind.is_database() { "database" } else { kind.row().noun };
            let title = format!("The {noun} {name} of the app {app} has no recent successful backup");
            passing_fault("backup", app, title, detail, format!("bko-install app {verb} backups {name} --app {app}"))
        }
        None => Sight::Well,
    };
    // Stored ledgers have these keys.
    let key = match kind {
        DataKind::Postgres => format!("dumps/{app}/{name}"),
        _ if kind.is_database() => format!("dumps/{app}/{name}.{verb}"),
        _ => format!("data/{verb}/{app}/{name}"),
    };
    Some((key, sight))
}

pub(crate) fn log(database: &BackupSource, now: Timestamp) -> Seen {
    let (app, name) = names(&database.metadata)?;
    let said = condition::find(&database.conditions, dump::LOG);
    let sight = match dump::log_trouble(database, now) {
        Some(detail) => {
            let title = format!("The write-ahead log of the database {name} of the app {app} is not being backed up");
            passing_fault("backup", app, title, detail, format!("bko-install app pg info {name} --app {app}"))
        }
        // One fault may follow another, as a gap follows an outage.
        None if said.is_some_and(|said| said.status != "True" && said.reason != "NotSupported") => Sight::Unsure,
        None => Sight::Well,
    };
    Some((format!("log/{app}/{name}"), sight))
}

pub(crate) fn certificate(map: &ConfigMap) -> Seen {
    let (name, record) = (map.metadata.name.as_ref()?, CertificateRecord::from_data(map.data.as_ref()?));
    let app = map.metadata.labels.as_ref().and_then(|labels| labels.get(label::APP));
    let sight = match (record.reason, record.not_after) {
        (Some(reason), held) => Sight::Failing(Fault {
            kind: "certificate",
            app: app.cloned(),
            title: match held {
                Some(end) => {
                    format!("The certificate of {} could not be renewed, and expires at {end:.0}", record.host)
                }
                None => format!("No certificate could be issued for the host {}", record.host),
            },
            detail: format!("{reason}: {}", record.message.unwrap_or_default()),
            command: match app {
                Some(app) => format!("bko-install app domains list --app {app}"),
                None => format!("kubectl describe configmap {name} -n {}", edge::NAMESPACE),
            },
            may_pass: true,
            ..Fault::default()
        }),
        (None, Some(_)) => Sight::Well,
        (None, None) => Sight::Unsure,
    };
    Some((format!("certificate/{name}"), sight))
}

/// Without any good archive, the `hours` count from the time since which it is `watched`.
pub(crate) fn archive(note: Option<&ConfigMap>, hours: Option<u32>, watched: Timestamp, now: Timestamp) -> Seen {
    let text = note.and_then(|note| note.data.as_ref()?.get("outcome.json"));
    let outcome: Value = text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
    let good = outcome["lastSuccess"].as_str().and_then(|time| time.parse::<Timestamp>().ok());
    let age = elapsed::between(good.unwrap_or(watched), now);
    let fault = |title: &str, detail: String| {
        let command = "bko-install cluster backup".into();
        Sight::Failing(Fault { kind: "backup", title: title.into(), detail, command, ..Fault::default() })
    };
    let sight = if let Some(error) = outcome["last"]["error"].as_str() {
        fault("The backup of the cluster failed", error.into())
    } else if hours.is_some_and(|hours| age.as_secs() > u64::from(hours) * 3600) {
        fault("The backup of the cluster is overdue", format!("no backup has succeeded in {}", elapsed::one_unit(age)))
    } else if good.is_some() && outcome["last"]["finished"].is_string() {
        completeness(&bko_base::json::from_value::<Vec<String>>(&outcome["missed"]).unwrap_or_default())
    } else {
        Sight::Unsure
    };
    Some(("archive".into(), sight))
}

fn completeness(missed: &[String]) -> Sight {
    if missed.is_empty() {
        return Sight::Well;
    }
    Sight::Failing(Fault {
        kind: "backup",
        title: "The backup of the cluster is incomplete".into(),
        detail: format!("the backup is missing {}", missed.join("; ")),
        command: "bko-install cluster backup".into(),
        // A later failure of the whole backup gets a message of its own.
        occurrence: "incomplete".into(),
        ..Fault::default()
    })
}

/// The saves of changes between two archives.
pub(crate) fn saves(note: Option<&ConfigMap>, now: Timestamp) -> Seen {
    /// Longer than one save may take. `cluster check` has the same limit.
    const SILENCE_SECONDS: u64 = 75 * 60;
    let changes: Value = serde_json::from_str(note?.data.as_ref()?.get("changes.json")?).ok()?;
    let age = elapsed::between(changes["checked"].as_str()?.parse().ok()?, now);
    let silence = (age.as_secs() > SILENCE_SECONDS)
        .then(|| format!("the Deployment bko-backup-changes has not reported for {}", elapsed::one_unit(age)));
    let sight = changes["error"].as_str().map(str::to_owned).or(silence).map_or(Sight::Well, |detail| {
        let (title, command) = ("The backup of recent changes failed".into(), "bko-install cluster check".into());
        Sight::Failing(Fault { kind: "backup", title, detail, command, ..Fault::default() })
    });
    Some(("saves".into(), sight))
}

#[cfg(test)]
mod tests {
    use serde::de::DeserializeOwned;
    use serde_json::json;

    use super::*;

    fn hour(hour: i64) -> Timestamp {
        Timestamp::from_second(hour * 3600).unwrap()
    }

    fn read<T: DeserializeOwned>(value: Value) -> T {
        bko_base::json::from_value(&value).unwrap()
    }

    fn said(seen: Seen) -> String {
        match seen.unwrap().1 {
            Sight::Failing(Fault { title, command, occurrence, .. }) => format!("{title}|{command}|{occurrence}"),
            other => format!("{other:?}"),
        }
    }

    #[test]
    fn a_hold_ends_with_a_later_release_or_a_cancellation() {
        let judged = |latest: u32, failure: Value| {
            let rehearsal = json!({"number": 4, "release": 3, "phase": "Held"});
            let status = json!({"latestRelease": latest, "failure": failure, "rehearsal": rehearsal});
            said(hold(&read(json!({"metadata": {"namespace": "app-shop", "name": "shop"}, "status": status}))))
        };
        let held = "A release of the app shop is on hold until its rehearsal is accepted|bko-install app rehearsals r4 --app shop|r4";
        assert_eq!(judged(3, json!(null)), held);
        assert_eq!(judged(4, json!(null)), "Well");
        assert_eq!(judged(3, json!({"release": 3, "reason": "Cancelled", "message": ""})), "Well");
    }

    #[test]
    fn lost_data_is_reported_with_the_command_that_restores_it() {
        let loss = data_loss::Cause::Wiped.condition(DataKind::Volume, "shop", "one", hour(1));
        let (metadata, status) = (json!({"namespace": "app-shop", "name": "one"}), json!({"conditions": [loss]}));
        let of_volume =
            health(&read(json!({"kind": "Volume", "metadata": metadata, "spec": {"size": "1Gi"}, "status": status})));
        let want = "The data of the volume one of the app shop is gone|bko-install app volumes restore one --as one --app shop|3600";
        assert_eq!(said(of_volume), want);
        let of_database = said(health(&postgres(json!({"metadata": metadata, "spec": {}, "status": status}))));
        assert!(of_database.ends_with("is gone|bko-install app pg restore one --as one --app shop|3600"));
    }

    #[test]
    fn an_archive_that_lacks_something_is_a_fault() {
        let outcome = json!({"last": {"finished": hour(1)}, "lastSuccess": hour(1), "missed": ["the database db"]});
        let note: ConfigMap = read(json!({"data": {"outcome.json": outcome.to_string()}}));
        let want = "The backup of the cluster is incomplete|bko-install cluster backup|incomplete";
        assert_eq!(said(archive(Some(&note), Some(26), hour(0), hour(2))), want);
    }

    fn postgres(object: Value) -> BackupSource {
        BackupSource::read(DataKind::Postgres, &object).unwrap()
    }

    #[test]
    fn a_dump_that_failed_or_is_overdue_is_a_fault_until_a_good_one_has_ended() {
        let judged = |reason: &str, backups: Value, now: i64| {
            let conditions = [condition::new("Backups", false, reason, "", None, hour(0))];
            let database = json!({
                "apiVersion": "shpyrd.io/v1alpha1", "kind": "Postgres", "metadata": {"namespace": "app-shop", "name": "db"},
                "spec": {"backups": {"schedule": "0 2 * * *"}},
                "status": {"conditions": conditions, "lastGoodBackup": hour(2), "backups": backups},
            });
            said(super::backups(&postgres(database), hour(now)))
        };
        let lacks =
            "The database db of the app shop has no recent successful backup|bko-install app pg backups db --app shop|";
        assert_eq!(judged("Scheduled", json!([]), 38), "Well");
        assert_eq!(judged("Scheduled", json!([]), 39), lacks);
        assert_eq!(judged("BackupFailed", json!([]), 3), lacks);
        assert_eq!(judged("BackupFailed", json!([{"name": "b", "phase": "Running"}]), 3), "Unsure");
        assert_eq!(judged("NoPlace", json!([]), 999), "Well");
    }

    #[test]
    fn a_volume_without_a_good_backup_and_a_log_that_stays_interrupted_are_faults() {
        let object = |spec: Value, type_: &str, reason: &str| {
            let conditions = [condition::new(type_, reason == "Streaming", reason, "", None, hour(2))];
            let status = json!({"conditions": conditions, "lastGoodBackup": hour(2), "log": {"lastGoodBase": hour(2)}});
            json!({"metadata": {"namespace": "app-shop", "name": "one"}, "spec": spec, "status": status})
        };
        let volume = |reason: &str, now: i64| {
            let spec = json!({"size": "1Gi", "backups": {"schedule": "0 2 * * *"}});
            let volume: bko_apps_core::api::Volume = read(object(spec, "Backups", reason));
            said(backups(&BackupSource::from(&volume), hour(now)))
        };
        let lacks = "The volume one of the app shop has no recent successful backup|bko-install app volumes backups one --app shop|";
        assert_eq!([volume("Scheduled", 38), volume("Scheduled", 39)], ["Well", lacks]);
        let database = |reason: &str, now: i64| said(log(&postgres(object(json!({}), "Log", reason)), hour(now)));
        assert_eq!([database("Streaming", 3), database("Interrupted", 2)], ["Well", "Unsure"]);
        assert!(database("Interrupted", 3).ends_with("is not being backed up|bko-install app pg info one --app shop|"));
    }

    #[test]
    fn a_certificate_that_is_not_renewed_names_its_end() {
        let judged = |reason: Option<&str>, not_after| {
            let (host, reason) = ("a.example.org".into(), reason.map(Into::into));
            let data = CertificateRecord { host, reason, not_after, ..CertificateRecord::default() }.to_data();
            said(certificate(&read(json!({"metadata": {"name": "a", "labels": {label::APP: "shop"}}, "data": data}))))
        };
        let list = "bko-install app domains list --app shop";
        assert_eq!(
            judged(Some("Refused"), None),
            format!("No certificate could be issued for the host a.example.org|{list}|")
        );
        assert!(
            judged(Some("Refused"), Some(hour(1)))
                .contains("could not be renewed, and expires at 1970-01-01T01:00:00Z")
        );
        assert_eq!([judged(None, None), judged(None, Some(hour(1)))], ["Unsure", "Well"]);
    }

    #[test]
    fn the_archive_is_well_only_after_a_recent_run_that_has_ended() {
        let judged = |last: Value, good: Option<i64>, hours| {
            let outcome = json!({"last": last, "lastSuccess": good.map(hour)});
            let note: ConfigMap = read(json!({"data": {"outcome.json": outcome.to_string()}}));
            said(archive(Some(&note), hours, hour(70), hour(100)))
        };
        let ended = json!({"finished": hour(99)});
        assert_eq!(judged(ended.clone(), Some(99), Some(26)), "Well");
        assert_eq!(judged(ended.clone(), Some(1), None), "Well");
        assert_eq!(judged(json!({}), Some(99), Some(26)), "Unsure");
        assert_eq!(judged(json!(null), None, Some(31)), "Unsure");
        assert!(judged(json!(null), None, Some(26)).contains("overdue"));
        assert!(judged(ended, Some(73), Some(26)).contains("overdue"));
        assert!(
            judged(json!({"error": "no bucket"}), Some(99), None).contains("cluster failed|bko-install cluster backup")
        );
    }

    #[test]
    fn saves_fail_with_an_error_or_after_a_long_silence() {
        let judged = |checked: i64, error: Option<&str>| {
            let changes = json!({"checked": hour(checked), "error": error});
            said(saves(Some(&read(json!({"data": {"changes.json": changes.to_string()}}))), hour(100)))
        };
        assert_eq!(judged(99, None), "Well");
        let failed = "The backup of recent changes failed|bko-install cluster check|";
        assert_eq!([judged(98, None), judged(100, Some("no bucket"))], [failed; 2]);
    }

    #[test]
    fn only_a_marked_project_has_no_faults() {
        let of = |name: &str, labels: Value| -> Arc<App> {
            Arc::new(read(json!({"metadata": {"namespace": project::namespace(name), "name": name, "labels": labels}})))
        };
        let failing = |app: &str| Sight::Failing(Fault { app: Some(app.into()), ..Fault::default() });
        let all = [("app/verify-1", "verify-1"), ("pg/verify-1/db", "verify-1"), ("app/verify-2", "verify-2")];
        let mut sights = Sights::from(all.map(|(key, app)| (key.to_owned(), failing(app))));
        drop_passing(&mut sights, &[of("verify-1", json!({label::SCRATCH: "true"})), of("verify-2", json!({}))]);
        assert_eq!(Vec::from_iter(sights.into_keys()), ["app/verify-2"]);
        let mut sights = Sights::from([("app/shop-pr-7".to_owned(), failing("shop-pr-7"))]);
        drop_passing(&mut sights, &[of("shop-pr-7", json!({preview::PARENT: "shop"}))]);
        assert!(sights.is_empty());
    }
}
