//! The objects, the history of builds and the bundles that releases have stored are read today without a loss.

use std::collections::BTreeSet;

use bko_apps_core::api as apps;
use bko_base::clock::Clock;
use bko_delivery_core::api as delivery;
use bko_farm_core::api::BuildProject;
use bko_farm_history::store::Store;
use bko_farm_history_core::bounds::Bounds;
use bko_farm_history_core::question::{Builds, Log, Question};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

/// The first release with the console and add-ons.
const CONSOLE: &str = "58f59f6";
/// The first release with connections and rehearsals.
const REHEARSALS: &str = "d646bee";
/// The last release, which is the first with MariaDB and bundles.
pub(crate) const LAST: &str = "ad4338a";

fn through<K: DeserializeOwned + Serialize>(object: &Value) -> Value {
    serde_json::to_value(serde_json::from_value::<K>(object.clone()).unwrap()).unwrap()
}

/// The fields of `stored` that `read` does not have with the same value.
fn lost(stored: &Value, read: &Value, path: &str) -> Vec<String> {
    match stored {
        Value::Object(map) => map.iter().flat_map(|(key, it)| lost(it, &read[key], &format!("{path}.{key}"))).collect(),
        Value::Array(list) => {
            list.iter().enumerate().flat_map(|(at, it)| lost(it, &read[at], &format!("{path}[{at}]"))).collect()
        }
        leaf => Vec::from_iter((leaf != read).then(|| format!("{path}: {leaf} became {read}"))),
    }
}

/// Reads each object with today's type, and returns the kinds.
fn read_whole(objects: &[Value]) -> Vec<&str> {
    let mut kinds = BTreeSet::new();
    for object in objects {
        let kind = object["kind"].as_str().unwrap();
        let read = match kind {
            "App" => through::<apps::App>(object),
            "Build" => through::<apps::Build>(object),
            "BuildProject" => through::<BuildProject>(object),
            "Cell" => through::<delivery::Cell>(object),
            "MariaDB" => through::<apps::MariaDb>(object),
            "PackageDeployment" => through::<delivery::PackageDeployment>(object),
            "Postgres" => through::<apps::Postgres>(object),
            "Redis" => through::<apps::Redis>(object),
            "Rehearsal" => through::<apps::Rehearsal>(object),
            "Release" => through::<apps::Release>(object),
            "Store" => through::<delivery::Store>(object),
            "Volume" => through::<apps::Volume>(object),
            _ => panic!("no type for {kind}"),
        };
        assert_eq!(lost(object, &read, kind), [""; 0]);
        kinds.insert(kind);
    }
    Vec::from_iter(kinds)
}

pub(crate) fn recorded<T: DeserializeOwned>(release: &str, file: &str) -> T {
    serde_json::from_slice(&std::fs::read(format!("tests/released/{release}/{file}")).unwrap()).unwrap()
}

#[test]
fn every_stored_object_is_read_whole() {
    let families = ["App", "Build", "BuildProject", "Cell", "PackageDeployment", "Release", "Store", "Volume"];
    let addons = Vec::from_iter(BTreeSet::from_iter(families.into_iter().chain(["Postgres", "Redis"])));
    let all = Vec::from_iter(BTreeSet::from_iter(addons.iter().copied().chain(["Rehearsal"])));
    let kinds = [("0a08b29", &["BuildProject"][..]), ("6ca6f3f", &families), (CONSOLE, &addons), (REHEARSALS, &all)];
    let last = Vec::from_iter(BTreeSet::from_iter(all.iter().copied().chain(["MariaDB"])));
    for (release, want) in kinds.into_iter().chain([(LAST, &last[..])]) {
        assert_eq!(read_whole(&recorded::<Vec<Value>>(release, "objects.json")), want, "{release}");
    }
}

#[test]
fn the_bundle_of_a_release_is_verified() {
    let mut verify = std::process::Command::new(crate::executable());
    let output =
        verify.args(["bundle", "verify", &format!("tests/released/{LAST}/bundle.tar"), "--json"]).output().unwrap();
    assert!(output.status.success() && String::from_utf8_lossy(&output.stdout).contains("/tiny:1"), "{output:?}");
}

#[tokio::test]
async fn the_history_of_builds_answers_as_it_did() {
    for release in [CONSOLE, REHEARSALS, LAST] {
        history_answers_as_recorded(release).await;
    }
}

async fn history_answers_as_recorded(release: &str) {
    let folder = tempfile::tempdir().unwrap();
    let packed = std::fs::File::open(format!("tests/released/{release}/history.tar.gz")).unwrap();
    tar::Archive::new(flate2::read::GzDecoder::new(packed)).unpack(&folder).unwrap();
    let answers: Value = recorded(release, "history.json");
    let first = answers["builds"]["rows"].as_array().unwrap().last().unwrap();
    // By today's clock the builds have expired.
    let then = first["started"].as_str().unwrap().parse().unwrap();
    let store = Store::open(&folder.path().join("history"), Bounds::default(), Clock::new(move || then)).await.unwrap();
    let log = Log { build: first["id"].as_str().unwrap().to_owned(), ..Log::default() };
    assert!(!answers["log"]["lines"].as_array().unwrap().is_empty());
    for (name, question) in [("builds", Question::Builds(Builds::default())), ("log", Question::Log(log))] {
        let mut answer: Value = serde_json::from_slice(&store.ask(question).await.unwrap()).unwrap();
        // The volume also has the builds that ran after the answer was recorded. Those come first.
        if let Some(Value::Array(rows)) = answer.get_mut("rows") {
            rows.drain(..rows.len() - answers[name]["rows"].as_array().unwrap().len());
        }
        assert_eq!(lost(&answers[name], &answer, name), [""; 0]);
    }
}
