//! The dashboard's pages against the API that they are made of.

mod home;

use std::collections::BTreeSet;

use bko_install::PARTS;
use serde_json::{Value, json};

/// The operations that may change something and that no page declares, each with the reason.
const WITHOUT_A_PAGE: &[(&str, &str)] = &[
    ("connectToApp", "a tunnel for a program on the user's machine; a browser opens the app's address"),
    ("connectToResource", "a tunnel for a program on the user's machine; the terminal opens the add-on's client"),
    ("createAdminLink", "signs a browser in from a command line, so it comes before any page"),
    ("createOwnerLink", "invites the first owner, before anybody can sign in"),
    ("exportDatabase", "changes nothing, but streams a dump over a WebSocket; the database's page shows the command"),
    ("fetchFile", "changes nothing, but streams a file over a WebSocket; the page of the backups shows the command"),
    ("importDatabase", "streams a dump of any size, once, when an app moves in; a form takes only 1 MiB"),
    ("logout", "ends a session of the command line; a browser signs out with the form of the sign-in"),
    ("openClient", "the terminal offers it, and its script opens the WebSocket"),
    ("openVolumeShell", "the terminal offers it, and its script opens the WebSocket"),
    ("pollDeviceSignIn", "the command line's side of its sign-in, which a person confirms in a browser"),
    ("putSource", "uploads a folder of the user's machine; pages deploy a repository, an image or a Compose file"),
    ("receiveWebhook", "a Git server calls it"),
    ("redeploy", "pages offer its two uses, as a restart and as a retry of a failed change"),
    ("rehearse", "tries unreleased code from a checkout or in CI; pages show and accept the rehearsal of a deploy"),
    ("resize", "the page of a process type sets its size with changeProcess"),
    ("revealLogin", "changes nothing, and gives a tunnel its password; no page shows an add-on's password"),
    ("runCommand", "the terminal offers it, and its script opens the WebSocket"),
    ("startDeviceSignIn", "the command line's side of its sign-in, which a person confirms in a browser"),
];

/// A WebSocket begins with a GET, but may change something too.
#[test]
fn every_operation_that_changes_something_has_a_page_or_a_reason() {
    let document = bko_api_server::document(PARTS);
    let methods = document["paths"].as_object().unwrap().values().flat_map(|path| path.as_object().unwrap());
    let changes = methods.filter(|(method, operation)| *method != "get" || operation.get("x-socket").is_some());
    let calls = bko_dashboard::calls(&bko_api_server::sections(PARTS)).unwrap();
    let ids = changes.map(|(_, operation)| operation["operationId"].as_str().unwrap());
    let lacking = BTreeSet::from_iter(ids.filter(|id| calls.iter().all(|call| call.operation != *id)));
    let explained = BTreeSet::from_iter(WITHOUT_A_PAGE.iter().filter(|(_, why)| !why.is_empty()).map(|(id, _)| *id));
    let unexplained = Vec::from_iter(lacking.difference(&explained));
    assert!(unexplained.is_empty(), "add a page, or a reason to WITHOUT_A_PAGE: {unexplained:?}");
    let outdated = Vec::from_iter(explained.difference(&lacking));
    assert!(outdated.is_empty(), "remove these from WITHOUT_A_PAGE, since they have a page or are gone: {outdated:?}");
}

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
