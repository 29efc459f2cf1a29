//! Volumes, buckets, Redis and the log of databases. Their backups lie in the backup location, and an archive only says
//! how they stand. Pure.

use bko_apps_addons_core::dump;
use bko_apps_core::api::{API_VERSION, RESTORED};
use bko_backup_cluster::Contribution;
use bko_base::object::Live;
use jiff::Timestamp;
use serde_json::Value;

/// In the saved status of data that is not backed up on purpose. The App may say so, and `adapt` sees one object.
pub(super) const OPTED_OUT: &str = "optedOut";

/// A kind of object with data.
pub(super) struct Kind {
    pub(super) name: &'static str,
    pub(super) plural: &'static str,
    /// What people call one.
    pub(super) noun: &'static str,
}

pub(super) const KINDS: [Kind; 4] = [
    Kind { name: "Postgres", plural: "postgres", noun: "database" },
    Kind { name: "Volume", plural: "volumes", noun: "volume" },
    Kind { name: "Redis", plural: "redis", noun: "Redis" },
    Kind { name: "ObjectBucket", plural: "objectbuckets", noun: "bucket" },
];

pub(super) fn kind(object: &Value) -> Option<&'static Kind> {
    KINDS.iter().find(|kind| object["apiVersion"] == API_VERSION && object["kind"] == kind.name)
}

/// Whether a volume, a bucket or a Redis has had a place for data. A server that restarts is not ready, and has some.
pub(super) fn has_storage(object: &Value) -> bool {
    let (spec, status) = (&object["spec"], &object["status"]);
    match object["kind"].as_str() {
        _ if status["lastGoodBackup"].is_string() => true,
        Some("Volume") => status["phase"] == "Bound" || status["phase"] == "Failed",
        Some("Redis") => spec["persistent"] == true && status["phase"].is_string(),
        _ => status["phase"].is_string(),
    }
}

/// The time of its own proved backup that it was filled from. A restored status lists none, and the location still has it.
fn restored_backup(object: &Value) -> Option<Timestamp> {
    let restored = object["status"]["conditions"].as_array()?.iter().find(|condition| condition["type"] == RESTORED)?;
    let (name, rest) = restored["message"].as_str()?.strip_prefix("it began from the backup ")?.split_once(' ')?;
    let is_own = object["spec"]["recovery"]["from"] == object["metadata"]["name"];
    dump::begun(name).filter(|_| is_own && !rest.contains("was not proved"))
}

/// Says where the data of a project is, and marks what is opted out. `off` says why none of it is backed up.
pub(super) fn save(project: &str, objects: &mut [Value], off: Option<&str>, all: &mut Contribution<'_>) {
    let asked =
        objects.iter().find(|it| it["kind"] == "App").map(|app| app["spec"]["volumes"].clone()).unwrap_or_default();
    for object in objects {
        let Some(kind) = kind(object) else { continue };
        let name = Live(object).name().unwrap_or_default().to_owned();
        let of = format!("the {} {name} of the project {project}", kind.noun);
        if kind.name == "Postgres" {
            let has_log = object["status"]["log"]["lastGoodBase"].is_string();
            all.beside.extend(has_log.then(|| format!("the log of {of}")));
            continue;
        }
        let by_app = asked[&name]["backups"].as_bool().filter(|_| kind.name == "Volume");
        let what = format!("the contents of {of}");
        if object["spec"]["backups"]["enabled"].as_bool().or(by_app) == Some(false) {
            all.not_held.push(format!("{what}, which is opted out of backups and comes back empty"));
            object["status"][OPTED_OUT] = true.into();
        } else if kind.name == "Redis" && object["spec"]["persistent"] != true {
            all.not_held.push(format!("{what}, which is not persistent and comes back empty"));
        } else if let Some(time) = object["status"]["lastGoodBackup"].as_str() {
            all.beside.push(format!("{what} as of {time}"));
        } else if let Some(time) = restored_backup(object).filter(|_| off.is_none()) {
            all.beside.push(format!("{what} as of {time}"));
        } else if let Some(why) = off.filter(|_| has_storage(object)) {
            all.not_held.push(format!("{what}, since {why}"));
        } else if has_storage(object) {
            all.missed.push(format!("{what}, which has no proved backup yet"));
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn restored_data_counts_the_backup_that_it_came_from() {
        let saved = |from: &str, message: &str| {
            let status = json!({"phase": "Bound", "conditions": [{"type": RESTORED, "message": message}]});
            let (metadata, spec) = (json!({"name": "files"}), json!({"recovery": {"from": from}}));
            let volume = json!({"apiVersion": API_VERSION, "kind": "Volume", "metadata": metadata, "spec": spec, "status": status});
            let mut all = Contribution::default();
            save("shop", &mut [volume], None, &mut all);
            (all.beside.concat(), all.missed.len())
        };
        let filled = "it began from the backup 20260301-020000 of \"files\": 1 file with 1 byte";
        let held = "the contents of the volume files of the project shop as of 2026-03-01T02:00:00Z";
        assert_eq!(saved("files", filled), (held.into(), 0));
        let unproved = format!("{filled}; warning: that backup was not proved, and may lack something");
        for (from, message) in [("other", filled), ("files", "it began empty"), ("files", &unproved)] {
            assert_eq!(saved(from, message), (String::new(), 1), "{from}: {message}");
        }
    }

    #[test]
    fn each_piece_of_data_is_named_with_what_would_become_of_it() {
        let object = |kind: &str, name: &str, spec: Value, status: Value| json!({"apiVersion": API_VERSION, "kind": kind, "metadata": {"name": name}, "spec": spec, "status": status});
        let (bound, out) = (|| json!({"phase": "Bound"}), || json!({"backups": false}));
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
                "the log of the database db of the project shop"
            ]
        );
        assert_eq!(on.missed, ["the contents of the bucket files of the project shop, which has no proved backup yet"]);
        assert_eq!(
            off.not_held,
            [
                "the contents of the volume cache of the project shop, which is opted out of backups and comes back empty",
                "the contents of the Redis pages of the project shop, which is not persistent and comes back empty",
                "the contents of the bucket files of the project shop, since it is off",
            ]
        );
        assert!(off.missed.is_empty() && on.not_held == off.not_held[..2]);
        let marked = objects.iter().filter(|it| it["status"][OPTED_OUT] == true);
        assert_eq!(Vec::from_iter(marked.map(|it| &it["metadata"]["name"])), ["cache"]);
    }
}
