//! Plain `app init` chooses the Compose files that describe production, and names the others.

use super::{has, lines, request, with};

const BASE: &str = "services: {web: {build: ., ports: ['80:80'], environment: {A: 1}}, queue: {image: queue}}";
const ALONE: &str = "services: {web: {build: ., ports: ['80:80'], environment: {A: 2}}}";

/// The files that are read, and after a bar those that are skipped.
fn chosen(files: &[(&str, &str)]) -> String {
    let imported = with(&request(), files).unwrap();
    format!("{} | {}", imported.read.join(" "), imported.unread.join(" "))
}

#[test]
fn a_file_for_production_is_found_by_its_name() {
    for name in [
        "docker-compose.prod.yml",
        "compose.production.yaml",
        "production.yml",
        "docker/docker-compose-prod.yaml",
        "deploy/prod/compose.yml",
        ".docker/compose.prod.yml",
        "deploy/docker/compose.prod.yml",
    ] {
        assert_eq!(chosen(&[(name, ALONE)]), format!("{name} | "));
        let others = [("compose.yaml", BASE), ("compose.override.yaml", "{"), (name, ALONE)];
        assert_eq!(chosen(&others), format!("{name} | compose.yaml compose.override.yaml"));
    }
    assert_eq!(chosen(&[("docker/compose.yaml", BASE)]), "docker/compose.yaml | ");
    let settings = ("production.yml", "services: {mail: {host: a}}");
    assert_eq!(chosen(&[("compose.yaml", BASE), settings]), "compose.yaml | ");
}

#[test]
fn a_file_that_cannot_stand_alone_overrides_the_base() {
    for text in [
        "services: {web: {restart: always}}",
        "services: {web: {image: a}}",
        "services: {web: {build: ., ports: ['80:80'], environment: {A: 2}, depends_on: [queue]}}",
        "services: {web: {build: ., ports: !override ['81:80'], environment: {A: 2}}}",
    ] {
        let files = [("compose.yaml", BASE), ("compose.prod.yaml", text), ("compose.dev.yaml", ALONE)];
        assert_eq!(chosen(&files), "compose.yaml compose.prod.yaml | compose.dev.yaml", "{text}");
        has(&lines(&with(&request(), &files).unwrap()), &["is for production, and overrides compose.yaml"]);
    }
}

#[test]
fn a_documented_command_decides_the_files_and_the_env_file() {
    let files = [
        ("compose.yaml", BASE),
        ("compose.prod.yaml", "services: {web: {image: a, ports: ['80:80'], environment: {A: $A}}}"),
        ("Makefile", "up:\n\tdocker compose -f compose.yaml \\\n -f compose.prod.yaml --env-file=live.env up -d"),
        (".env", "A=local"),
        ("live.env", "A=live"),
    ];
    assert_eq!(chosen(&files), "compose.yaml compose.prod.yaml | ");
    has(&with(&request(), &files).unwrap().text, &["A: live"]);
}

#[test]
fn an_override_file_is_left_out_if_it_only_serves_development() {
    let with_keys = |keys: &str| {
        chosen(&[("compose.yaml", BASE), ("compose.override.yml", &format!("services: {{web: {{{keys}}}}}"))])
    };
    for keys in ["volumes: ['.:/app']", "command: npm run dev", "build: {target: dev}", "environment: [DEBUG=1]"] {
        assert_eq!(with_keys(keys), "compose.yaml | compose.override.yml", "{keys}");
    }
    for keys in ["volumes: ['./data:/data']", "command: serve >/dev/null", "command: dev, ports: !reset []"] {
        assert_eq!(with_keys(keys), "compose.yaml compose.override.yml | ", "{keys}");
    }
}

#[test]
fn files_in_an_unusual_folder_are_chosen_only_if_no_other_folder_competes() {
    let found = |paths: &str| {
        let all = crate::import::candidates(paths.split(' ').map(str::to_owned));
        let load = |path: &str| all.iter().any(|one| one == path).then(|| Ok(ALONE.as_bytes().to_vec()));
        format!("{} | {}", crate::import::choose_nested(&all, &load).join(" "), all.join(" "))
    };
    assert_eq!(found("composer.json src/shop/compose.yaml src/a.yml"), "src/shop/compose.yaml | src/shop/compose.yaml");
    assert_eq!(found("a/b/compose.yml ui/docker-compose.yml"), " | ui/docker-compose.yml a/b/compose.yml");
    for path in ["examples/compose.yaml", "api/compose.test.yaml"] {
        assert_eq!(found(path), format!(" | {path}"));
    }
    let several = found("api/compose.yml src/compose.yml src/compose.prod.yml src/compose.uat.yml");
    assert!(several.starts_with("src/compose.prod.yml | "), "{several}");
}

#[test]
fn a_file_for_the_app_counts_without_a_better_one() {
    let (app, local) = (("docker-compose.app.yml", ALONE), ("docker-compose.local.yml", ALONE));
    assert_eq!(chosen(&[app, local]), "docker-compose.app.yml | docker-compose.local.yml");
    assert_eq!(chosen(&[app, ("compose.yaml", BASE)]), "compose.yaml | docker-compose.app.yml");
}

#[test]
fn an_app_json_without_settings_gives_way_to_compose() {
    let beside = |text: &str| chosen(&[("app.json", text), ("compose.yaml", BASE)]);
    assert_eq!(beside(r#"{"name": "Shop", "repository": "https://shop.org/code"}"#), "compose.yaml | app.json");
    assert_eq!(beside(r#"{"name": "Shop", "env": {"A": "1"}}"#), "app.json | compose.yaml");
}
