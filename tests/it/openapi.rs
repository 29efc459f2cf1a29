//! The console's OpenAPI document is what its endpoints say of themselves.

use std::collections::BTreeSet;

use bko_install::PARTS;
use regex::Regex;
use serde_json::{Value, json};

const PATH: &str = "docs/reference/console-openapi.json";

#[test]
fn the_committed_document_is_that_of_the_endpoints() {
    let want = format!("{:#}\n", bko_api_server::document(PARTS));
    if std::env::var_os("BKO_UPDATE").is_some_and(|value| value == "1") {
        std::fs::write(PATH, &want).unwrap();
    }
    let have = std::fs::read_to_string(PATH).unwrap_or_default();
    assert!(have == want, "{PATH} is out of date: BKO_UPDATE=1 cargo test --test it openapi");
}

#[test]
fn paths_and_names_are_distinct_and_a_right_in_a_project_has_its_project() {
    let (document, parameter) = (bko_api_server::document(PARTS), Regex::new(r"\{\w+\}").unwrap());
    let (mut shapes, mut ids) = (BTreeSet::new(), BTreeSet::new());
    for (path, methods) in document["paths"].as_object().unwrap() {
        assert!(shapes.insert(parameter.replace_all(path, "{}")), "{path} differs from another only by a name");
        for operation in methods.as_object().unwrap().values() {
            let [id, need] = ["operationId", "x-need"].map(|key| operation[key].as_str().unwrap());
            assert!(ids.insert(id), "{id} names two operations");
            assert!(!need.starts_with("project:") || path.contains("{project}"), "{id}");
        }
    }
    assert!(ids.contains("getMe"), "{ids:?}");
}

#[test]
fn every_reference_leads_somewhere() {
    let document = bko_api_server::document(PARTS);
    let (text, reference) = (document.to_string(), Regex::new(r##""\$ref":"#([^"]*)""##).unwrap());
    let pointers = BTreeSet::from_iter(reference.captures_iter(&text).map(|found| found[1].to_owned()));
    assert!(pointers.contains("/components/schemas/Problem"), "{pointers:?}");
    for pointer in pointers {
        assert!(document.pointer(&pointer).is_some(), "{pointer}");
    }
}

#[test]
fn the_schemas_have_the_forms_that_generators_read() {
    fn check(node: &Value, at: &str) {
        let variants = ["oneOf", "anyOf"].into_iter().filter_map(|keyword| node[keyword].as_array()).flatten();
        for variant in variants {
            assert!(["const", "enum", "properties"].iter().all(|it| variant.get(it).is_none()), "{at}: {variant}");
        }
        node.as_object().into_iter().flatten().for_each(|(key, inner)| check(inner, &format!("{at}/{key}")));
        node.as_array().into_iter().flatten().for_each(|inner| check(inner, at));
    }
    let document = bko_api_server::document(PARTS);
    check(&document, "");
    let schemas = &document["components"]["schemas"];
    for name in schemas.as_object().unwrap().keys() {
        // The number depends on the order of the endpoints, and a client's class would change with it.
        let is_numbered = name.strip_suffix('2').is_some_and(|stem| schemas.get(stem).is_some());
        assert!(!is_numbered, "{name}: two types have one name; give one `#[schemars(rename = …)]`");
    }
    assert!(schemas["Reason"]["description"].as_str().unwrap().contains("\n- `NotFound`: 404"));
    let mixed = json!(["running", "succeeded", "failed", "waiting", "skipped", "superseded"]);
    assert_eq!(schemas["RequestProgress"]["enum"], mixed);
    assert_eq!(schemas["EventTypesAdded"]["required"], json!(["typesAdded"]));
    assert_eq!(schemas["DeviceStatusApproved"]["properties"]["status"]["const"], "approved");
}
