//! The dashboard's pages against the API that they are made of.

use bko_install::PARTS;
use serde_json::{Value, json};

/// Pages are YAML, so the compiler cannot check their calls. The OpenAPI document is made of the declarations.
#[test]
fn every_call_of_a_page_fits_its_operation() {
    let document = bko_api_server::document(PARTS);
    let methods = document["paths"].as_object().unwrap().values().flat_map(|path| path.as_object().unwrap().values());
    let operations = Vec::from_iter(methods);
    let calls = bko_dashboard::calls(&bko_api_server::sections(PARTS)).unwrap();
    assert!(calls.iter().any(|call| !call.query.is_empty()) && calls.iter().any(|call| !call.body.is_empty()));
    for call in calls {
        let found = operations.iter().find(|operation| operation["operationId"] == call.operation);
        let operation = found.unwrap_or_else(|| panic!("no such operation: {call:?}"));
        let parameters = operation["parameters"].as_array().cloned().unwrap_or_default();
        for name in parameters.iter().filter(|one| one["in"] == "path").map(|one| &one["name"]) {
            assert!(call.parameters.iter().any(|given| json!(given) == *name), "the path lacks {name}: {call:?}");
        }
        for name in &call.query {
            let is_declared = parameters.iter().any(|one| one["in"] == "query" && one["name"] == *name);
            assert!(is_declared, "the query has no {name}: {call:?}");
        }
        let reference = operation["requestBody"]["content"]["application/json"]["schema"]["$ref"].as_str();
        let body = reference.and_then(|reference| document.pointer(&reference[1..])).unwrap_or(&Value::Null);
        for name in &call.body {
            assert!(body["properties"].get(name).is_some(), "the body has no {name}: {call:?}");
        }
        for name in body["required"].as_array().into_iter().flatten() {
            assert!(call.body.iter().any(|given| json!(given) == *name), "the body lacks {name}: {call:?}");
        }
    }
}

#[test]
fn the_builder_of_a_preview_is_not_called_a_fork() {
    let mut templates = minijinja::Environment::new();
    templates.set_syntax(minijinja::syntax::SyntaxConfig::builder().trim_blocks(true).build().unwrap());
    templates.add_template("ui.html", "").unwrap();
    let parts = bko_farm_dashboard::PAGES.1.get_file("parts.html").unwrap();
    templates.add_template("parts.html", parts.contents_utf8().unwrap()).unwrap();
    let tags = |repo: &str| {
        let project = minijinja::context! { repo => repo, target => "default", fork => true };
        let page = r#"{% import "parts.html" as parts %}{{ parts.tags(project) }}"#;
        templates.render_str(page, minijinja::context! { project => project }).unwrap()
    };
    let (of_app, of_repository) = (tags("apps/app-shop/build-1"), tags("github.com/acme/shop"));
    assert!(of_app.contains(">preview<") && !of_app.contains("fork"), "{of_app}");
    assert!(of_repository.contains(">fork<") && !of_repository.contains("preview"), "{of_repository}");
}
