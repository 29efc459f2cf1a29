//! The objects that releases have stored pass through today's types without a loss.

use std::collections::BTreeSet;

use bko_apps_core::api as apps;
use bko_delivery_core::api as delivery;
use bko_farm_core::api::BuildProject;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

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

#[test]
fn every_stored_object_is_read_whole() {
    let all = ["App", "Build", "BuildProject", "Cell", "PackageDeployment", "Release", "Store", "Volume"];
    for (release, want) in [("0a08b29", &["BuildProject"][..]), ("6ca6f3f", &all)] {
        let text = std::fs::read_to_string(format!("tests/released/{release}/objects.json")).unwrap();
        let (objects, mut kinds) = (serde_json::from_str::<Vec<Value>>(&text).unwrap(), BTreeSet::new());
        for object in &objects {
            let kind = object["kind"].as_str().unwrap();
            let read = match kind {
                "App" => through::<apps::App>(object),
                "Build" => through::<apps::Build>(object),
                "BuildProject" => through::<BuildProject>(object),
                "Cell" => through::<delivery::Cell>(object),
                "PackageDeployment" => through::<delivery::PackageDeployment>(object),
                "Release" => through::<apps::Release>(object),
                "Store" => through::<delivery::Store>(object),
                "Volume" => through::<apps::Volume>(object),
                _ => panic!("no type for {kind}"),
            };
            assert_eq!(lost(object, &read, kind), [""; 0], "{release}");
            kinds.insert(kind);
        }
        assert_eq!(Vec::from_iter(kinds), want, "{release}");
    }
}
