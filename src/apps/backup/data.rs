//! Volumes, buckets, Redis and the log of databases. Their backups lie in the backup location, and an archive only says
//! how they stand. Pure.

use bko_apps_core::api::API_VERSION;
use bko_backup_cluster::Contribution;
use bko_base::object::Live;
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
