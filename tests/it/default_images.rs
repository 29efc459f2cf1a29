//! `manifests/images.yaml` is the one list of other makers' images, and `images list` prints those that values can use.

mod listed;

use std::collections::BTreeSet;

use bko_base::value::Type;
use bko_core::bundle::{Bundle, embedded};
use bko_install::PLATFORM;
use serde_json::{Value, json};

const LIST: &str = "manifests/images.yaml";

fn list() -> Value {
    bko_base::yaml::from_str(&std::fs::read_to_string(LIST).unwrap()).unwrap()
}

/// The images of an entry, or of a map of entries.
fn images(value: &Value) -> BTreeSet<String> {
    match value {
        Value::Object(entries) => entries.values().flat_map(images).collect(),
        _ => value.as_str().filter(|image| !image.is_empty()).map(str::to_owned).into_iter().collect(),
    }
}

#[test]
fn the_defaults_are_exactly_the_listed_images() {
    let specs = PLATFORM.bundle().unwrap().values.values().map(|declared| &declared.spec);
    let defaults = specs.filter(|spec| spec.items.unwrap_or(spec.kind) == Type::Image);
    assert_eq!(BTreeSet::from_iter(defaults.flat_map(|spec| images(&spec.default))), images(&list()));
}

#[test]
fn no_component_and_no_profile_names_a_listed_repository() {
    let listed = images(&list());
    let repositories = Vec::from_iter(listed.iter().map(|image| image.rsplit_once(':').unwrap().0));
    let files = embedded::files(PLATFORM.families().iter().flat_map(|family| family.folders));
    for (path, text) in files.iter().filter(|(path, _)| path != LIST) {
        let named = repositories.iter().find(|repository| text.contains(**repository));
        assert_eq!(named, None, "{path}: write `$images.NAME` instead");
    }
}

#[test]
fn no_image_is_older_than_its_known_security_fixes() {
    let list = list();
    for (entry, fixed) in [
        ("/traefik", [3, 7, 15]),
        ("/registry", [3, 1, 2]),
        ("/prometheus", [3, 5, 5]),
        ("/postgres/15", [15, 19, 0]),
        ("/postgres/16", [16, 15, 0]),
        ("/postgres/17", [17, 11, 0]),
        ("/postgres/18", [18, 6, 0]),
        ("/valkey/9", [9, 1, 1]),
        ("/redis/7", [7, 4, 11]),
        ("/redis/8", [8, 2, 10]),
    ] {
        let image = list.pointer(entry).unwrap().as_str().unwrap();
        let tag = image.rsplit_once(':').unwrap().1.trim_start_matches('v');
        let mut numbers = tag.split(['.', '-']).map_while(|number| number.parse::<u32>().ok());
        assert!([(); 3].map(|()| numbers.next().unwrap_or(0)) >= fixed, "{image}");
    }
}

#[test]
fn the_tests_run_the_listed_buildkit() {
    assert_eq!(list()["buildkit"], bko_testkit::node::BUILDKIT);
}

#[test]
fn a_default_names_an_entry_or_a_map_and_a_missing_one_is_a_fault() {
    let default = |declaration: &str| {
        let component = format!("description: d\nvalues: {{image: {{description: d, {declaration}}}}}\n");
        let files = [("manifests/a/component.yaml", component.as_str()), (LIST, "db: {\"1\": \"db:1.2\"}\n")];
        let bundle = Bundle::parse(files.map(|(path, text)| (path.to_owned(), text.to_owned())), &[]);
        bundle.map(|bundle| bundle.values["image"].spec.default.clone()).map_err(|faults| faults.to_string())
    };
    assert_eq!(default("type: image, default: $images.db.1"), Ok(json!("db:1.2")));
    assert_eq!(default("type: map, items: image, default: $images.db"), Ok(json!({"1": "db:1.2"})));
    let said = default("type: image, default: $images.db.2").unwrap_err();
    assert!(said.contains("default of \"image\": manifests/images.yaml has no entry \"db.2\""), "{said}");
}
