//! Says in an archive's summary what a restore would bring back of each volume, bucket, key-value store and database
//! log. Their backups are in the backup location, and not in the archive.
//!
//! In: a project's state. Out: lines of the summary, and a mark on archived data that is excluded from backups.
//! IO: none.

use bko_apps_core::data_kind::{BackupMethod, DataKind};
use bko_apps_core::facts;
use bko_apps_data_core::dump;
use bko_backup_cluster::Contribution;
use bko_base::object::Live;
use jiff::Timestamp;
use serde_json::Value;

use super::data_object::DataObject;
use super::project_state::ProjectState;

/// Adds a project's data to the summary. `why_off` is the reason if the installation takes no restic backups.
pub(super) fn add(project: &ProjectState, why_off: Option<&str>, summary: &mut Contribution<'_>) {
    for data in &project.data {
        match data.kind.row().backup_method {
            BackupMethod::Restic => add_contents(project, data, why_off, summary),
            BackupMethod::Dump => {
                let has_log = data.status.log.last_good_base.is_some();
                summary
                    .beside
                    .extend(has_log.then(|| format!("the write-ahead log of the {}", data.describe(&project.name))));
            }
        }
    }
}

/// Lists the contents of one object as stored `beside` the archive, as `not_held` on purpose, or as `missed`.
fn add_contents(project: &ProjectState, data: &DataObject, why_off: Option<&str>, summary: &mut Contribution<'_>) {
    let what = format!("the contents of the {}", data.describe(&project.name));
    if is_opted_out(project, data) {
        summary.not_held.push(format!("{what}, which is opted out of backups and is restored empty"));
    } else if data.is_cache() {
        summary.not_held.push(format!("{what}, which is not persistent and is restored empty"));
    } else if let Some(time) = &data.status.last_good_backup {
        summary.beside.push(format!("{what} as of {time}"));
    } else if let Some(time) = restored_backup(data).filter(|_| why_off.is_none()) {
        summary.beside.push(format!("{what} as of {time}"));
    } else if let Some(why) = why_off.filter(|_| data.has_storage()) {
        summary.not_held.push(format!("{what}, since {why}"));
    } else if data.has_storage() {
        summary.missed.push(format!("{what}, which has no verified backup yet"));
    }
}

/// Marks the objects that are excluded from backups. The App may exclude them, and a restore adapts each object alone.
pub(super) fn mark_opted_out(project: &ProjectState, objects: &mut [Value]) {
    for data in project.data.iter().filter(|data| is_opted_out(project, data)) {
        let identity = (Some(data.kind.name()), Some(data.name.as_str()));
        if let Some(object) = objects.iter_mut().find(|object| (Live(object).kind(), Live(object).name()) == identity) {
            object["status"]["optedOut"] = true.into();
        }
    }
}

/// Whether the object's spec switches its backups off, or else the App's request for the volume does.
fn is_opted_out(project: &ProjectState, data: &DataObject) -> bool {
    let app = project.app.as_ref().filter(|_| data.kind == DataKind::Volume);
    let requested = app.and_then(|app| app.spec.volumes.get(&data.name)?.backups);
    data.spec.backups.enabled.or(requested) == Some(false)
}

/// The time of the object's own verified backup from which it was restored. Its new status lists no backup yet, but the
/// backup location still has that one.
fn restored_backup(data: &DataObject) -> Option<Timestamp> {
    dump::begun(facts::verified_origin(&data.status.conditions)?).filter(|_| data.recovers_own_data())
}

#[cfg(test)]
mod tests {
    use bko_apps_core::api::{API_VERSION, RESTORED};
    use bko_base::condition;
    use serde_json::json;

    use super::*;

    fn save(name: &str, objects: &mut [Value], why_off: Option<&str>, summary: &mut Contribution<'_>) {
        let project = ProjectState::decode(name, objects).unwrap();
        add(&project, why_off, summary);
        mark_opted_out(&project, objects);
    }

    #[test]
    fn restored_data_counts_the_backup_that_it_came_from() {
        let saved = |from: &str, message: &str| {
            let restored = condition::new(RESTORED, true, RESTORED, message, None, Timestamp::UNIX_EPOCH);
            let status = json!({"phase": "Bound", "conditions": [restored]});
            let (metadata, spec) = (json!({"name": "files"}), json!({"recovery": {"from": from}}));
            let volume = json!({"apiVersion": API_VERSION, "kind": "Volume", "metadata": metadata, "spec": spec, "status": status});
            let mut all = Contribution::default();
            save("shop", &mut [volume], None, &mut all);
            (all.beside.concat(), all.missed.len())
        };
        let filled = "it began from the backup 20260301-020000 of \"files\": 1 file with 1 byte";
        let held = "the contents of the volume files of the project shop as of 2026-03-01T02:00:00Z";
        assert_eq!(saved("files", filled), (held.into(), 0));
        let unproved = format!("{filled}; warning: that backup was not proved, and may be incomplete");
        for (from, message) in [("other", filled), ("files", "it began empty"), ("files", &unproved)] {
            assert_eq!(saved(from, message), (String::new(), 1), "{from}: {message}");
        }
    }

    #[test]
    fn each_piece_of_data_is_named_with_what_would_become_of_it() {
        let object = |kind: &str, name: &str, spec: Value, status: Value| json!({"apiVersion": API_VERSION, "kind": kind, "metadata": {"name": name}, "spec": spec, "status": status});
        let (bound, out) = (|| json!({"phase": "Bound"}), || json!({"size": "1Gi", "backups": false}));
        let mut objects = [
            object("App", "shop", json!({"volumes": {"cache": out(), "kept": out(), "files": out()}}), json!({})),
            object("Volume", "cache", json!({}), bound()),
            object("Volume", "kept", json!({"backups": {"enabled": true}}), json!({"lastGoodBackup": "T"})),
            object("Volume", "unused", json!({}), json!({"phase": "Pending"})),
            object("Redis", "pages", json!({}), json!({"phase": "Ready"})),
            object("ObjectBucket", "files", json!({}), json!({"phase": "Ready"})),
            object("Postgres", "db", json!({}), json!({"log": {"lastGoodBase": "T"}})),
        ];
        let (mut on, mut off) = (Contribution::default(), Contribution::default());
        save("shop", &mut objects, None, &mut on);
        save("shop", &mut objects, Some("it is off"), &mut off);
        assert_eq!(
            on.beside,
            [
                "the contents of the volume kept of the project shop as of T",
                "the write-ahead log of the database db of the project shop"
            ]
        );
        assert_eq!(
            on.missed,
            ["the contents of the bucket files of the project shop, which has no verified backup yet"]
        );
        assert_eq!(
            off.not_held,
            [
                "the contents of the volume cache of the project shop, which is opted out of backups and is restored empty",
                "the contents of the Redis pages of the project shop, which is not persistent and is restored empty",
                "the contents of the bucket files of the project shop, since it is off",
            ]
        );
        assert!(off.missed.is_empty() && on.not_held == off.not_held[..2]);
        let marked = objects.iter().filter(|it| it["status"]["optedOut"] == true);
        assert_eq!(Vec::from_iter(marked.map(|it| &it["metadata"]["name"])), ["cache"]);
    }
}
