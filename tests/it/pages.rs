//! The dashboard's pages against the API that they are made of.

use std::collections::BTreeSet;

use bko_install::PARTS;

#[test]
fn every_operation_that_a_page_names_exists() {
    let document = bko_api_server::document(PARTS);
    let methods = document["paths"].as_object().unwrap().values().flat_map(|path| path.as_object().unwrap().values());
    let known: BTreeSet<_> = methods.filter_map(|operation| operation["operationId"].as_str()).collect();
    let named = bko_dashboard::operations(&bko_api_server::sections(PARTS)).unwrap();
    assert!(!named.is_empty(), "no page names an operation");
    let unknown = Vec::from_iter(named.iter().filter(|operation| !known.contains(operation.as_str())));
    assert!(unknown.is_empty(), "{unknown:?}");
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
