use serde_json::json;

use crate::import::Request;
use crate::import::note::Kind;
use crate::import::tests::{has, import, lines, request, with};

#[test]
fn a_services_own_variable_wins_over_its_group_and_references_follow_the_add_on() {
    let text = "
services:
- type: web
  name: shop
  runtime: python
  rootDir: server
  startCommand: gunicorn -b 0.0.0.0:10000 app
  envVars:
  - {key: MODE, value: own}
  - fromGroup: common
  - fromGroup: elsewhere
  - {key: DB_HOST, fromDatabase: {name: main, property: host}}
  - {key: DB_PASS, fromDatabase: {name: main, property: password}}
  - {key: OLD_URL, fromDatabase: {name: other, property: connectionString}}
databases: [{name: main}]
envVarGroups: [{name: common, envVars: [{key: MODE, value: group}, {key: RATE, value: 1.50}]}]
";
    let (file, notes) = import(&[("render.yaml", text)]);
    assert_eq!((&file["subPath"], &file["env"]), (&json!("server"), &json!({"MODE": "own", "RATE": "1.50"})));
    assert_eq!(file["processes"], json!({"web": {"command": "gunicorn -b 0.0.0.0:10000 app", "port": 10000}}));
    assert_eq!(file["bindings"], json!([{"kind": "Postgres", "name": "main", "prefix": "DB"}]));
    assert_eq!(file["config"]["DB_PASS"], json!({"from": "${DB_PASSWORD}"}));
    assert_eq!(file["config"]["OLD_URL"]["required"], true);
    has(&notes, &["envVars[2]: the group is not in this file", "change the app to read DB_USER, DB_NAME"]);
}

#[test]
fn a_cron_job_alone_starts_no_web() {
    let text = "services: [{type: cron, name: sync, runtime: docker, schedule: '0 3 * * *', dockerCommand: ./sync}]";
    let want =
        json!({"sync": {"command": "./sync", "schedule": "0 3 * * *", "timeout": "12h"}, "web": {"replicas": 0}});
    assert_eq!(import(&[("render.yaml", text)]).0["processes"], want);
}

#[test]
fn another_image_is_another_app_that_a_flag_chooses() {
    let text = "
projects:
- name: shop
  environments:
  - {name: staging, services: [{type: web, name: trial, runtime: docker}]}
  - name: production
    services:
    - {type: web, name: api, runtime: docker, dockerContext: ./api, dockerfilePath: ./api/Dockerfile.live}
    - {type: pserv, name: search, runtime: image, image: {url: 'example.com/search:1'}}
";
    let files = [("render.yaml", text)];
    let (file, notes) = import(&files);
    assert_eq!((&file["name"], &file["subPath"]), (&json!("api"), &json!("api")));
    assert_eq!(file["build"], json!({"dockerfile": "Dockerfile.live"}));
    has(
        &notes,
        &["environments[0]: each environment", "first shpyrd.yaml, and run `bko-install app init --service search`"],
    );
    let other = with(&Request { service: Some("search"), ..request() }, &files).unwrap();
    assert_eq!(other.image.as_deref(), Some("example.com/search:1"));
    has(&(lines(&other) + &other.text), &["app init --service api", "exposure: internal"]);
    has(&with(&Request { service: Some("x"), ..request() }, &files).err().unwrap(), &["expected one of api, search"]);
}

#[test]
fn a_store_that_evicts_nothing_needs_nothing() {
    for (policy, want) in [("noeviction", Kind::Needless), ("allkeys-lru", Kind::Left)] {
        let store = format!("{{type: redis, name: queue, maxmemoryPolicy: {policy}}}");
        let text = format!("services: [{{type: web, name: shop, runtime: docker}}, {store}]");
        let notes = with(&request(), &[("render.yaml", &text)]).unwrap().notes;
        let kinds = notes.iter().filter(|note| note.key().ends_with("maxmemoryPolicy")).map(|note| note.kind);
        assert_eq!(Vec::from_iter(kinds), [want]);
    }
}

#[test]
fn a_path_counts_from_the_root_directory_unless_it_repeats_that() {
    let service = |keys: &str| format!("services: [{{type: web, name: shop, runtime: docker, rootDir: api, {keys}}}]");
    let folder = |text: &str| import(&[("render.yaml", text), ("api", ""), ("api/Dockerfile", ""), ("Dockerfile", "")]);
    for keys in [
        "dockerfilePath: ./Dockerfile, dockerContext: .",
        "dockerfilePath: ./api/Dockerfile",
        "dockerfilePath: api/Dockerfile, dockerContext: ./api",
    ] {
        let (file, _) = folder(&service(keys));
        assert_eq!((&file["subPath"], &file["build"]), (&json!("api"), &json!({"dockerfile": "Dockerfile"})), "{keys}");
    }
    let notes = with(&request(), &[("render.yaml", &service("dockerfilePath: ../Dockerfile"))]).unwrap().notes;
    assert!(notes.iter().any(|note| note.key().ends_with("dockerfilePath") && note.kind == Kind::Left));
}

#[test]
fn what_render_gives_unasked_is_named() {
    let (file, notes) = import(&[("render.yaml", "services: [{type: web, name: shop, runtime: elixir}]")]);
    assert!(file["build"].is_null(), "a Dockerfile must count: {file}");
    has(&notes, &["runtime: the default builder has no buildpack", "RENDER_EXTERNAL_HOSTNAME"]);
}
