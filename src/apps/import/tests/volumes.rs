//! A volume lies where the program writes, and different things keep different names.

use serde_json::json;

use super::{compose, has, import, request, with};
use crate::import::summary::RootNeed;

#[test]
fn a_disk_in_renders_checkout_moves_with_the_app() {
    for (keys, path, want) in [
        ("runtime: node", "src/pictures", "/workspace/pictures"),
        ("runtime: python, rootDir: ./api/", "src/api/data", "/workspace/data"),
        ("runtime: go", "go/src/github.com/acme/shop/data", "/workspace/data"),
        ("runtime: rust", "src/data", "/srv/data"),
        ("runtime: node, rootDir: api", "src/api-data", "/opt/render/project/src/api-data"),
        ("runtime: docker", "src/data", "/opt/render/project/src/data"),
    ] {
        let path = format!("/opt/render/project/{path}");
        let text = format!(
            "services: [{{type: web, name: shop, {keys}, disk: {{mountPath: {path}}}, startCommand: serve {path}, \
             preDeployCommand: ls {path}, envVars: [{{key: DB, value: 'sqlite://{path}/db'}}]}}]"
        );
        let (file, _) = import(&[("render.yaml", &text), ("Dockerfile", "FROM rust\nWORKDIR /srv")]);
        assert_eq!(file["processes"]["web"]["volumes"][0]["path"], want);
        assert_eq!(file["processes"]["web"]["command"], format!("serve {want}"));
        assert_eq!(file["processes"]["release"]["command"], format!("ls {want}"));
        assert_eq!(file["env"]["DB"], format!("sqlite://{want}/db"));
    }
    for path in ["/opt/render/project/src", "/opt/render/.cache"] {
        let text = format!("services: [{{type: web, name: shop, runtime: node, disk: {{mountPath: {path}}}}}]");
        has(&import(&[("render.yaml", &text)]).1, &["it may be unable to write to this path"]);
    }
}

#[test]
fn a_service_that_needs_root_asks_for_it() {
    let render = "services: [{type: web, name: a, runtime: image, image: {url: a}, disk: {mountPath: /root/.a}}]";
    for (file, notes) in [
        import(&[("fly.toml", "build = {image = 'a'}\nmounts = {source = 'a', destination = '/root'}")]),
        import(&[("render.yaml", render)]),
    ] {
        assert_eq!(file["build"]["root"], true, "{file}");
        has(&notes, &["app allow-root"]);
    }
    for (keys, want) in [
        ("image: a, user: root", RootNeed::Yes),
        ("build: ., user: '0:0'", RootNeed::Yes),
        ("image: lscr.io/linuxserver/a", RootNeed::Yes),
        ("image: a, environment: [PUID=1000]", RootNeed::Possible),
        ("image: a, volumes: ['a:/root/.a']", RootNeed::Possible),
        ("build: ., volumes: ['a:/root/.a']", RootNeed::No),
        ("image: a, user: '1000:0', environment: [PUID=1000]", RootNeed::No),
    ] {
        let text = format!("services: {{web: {{{keys}}}}}");
        assert_eq!(with(&request(), &[("compose.yaml", &text)]).unwrap().summary.unwrap().root, want, "{keys}");
    }
}

#[test]
fn different_sources_are_different_volumes() {
    let long = "/home/deploy/docker/customer-portal/volumes";
    for (first, second, want) in [
        (format!("{long}/data").as_str(), format!("{long}/uploads").as_str(), 2),
        (&format!("/a{long}/data"), &format!("/b{long}/data"), 2),
        ("data", "./data", 2),
        ("../data", "./data", 2),
        ("app_data", "app-data", 2),
        ("./data/", "./data", 1),
    ] {
        let (file, _) = compose(&format!("web: {{image: a, volumes: ['{first}:/a', '{second}:/b']}}"));
        assert_eq!(file["volumes"].as_object().unwrap().len(), want, "{first} {second}");
    }
    let keys = "runtime: node, startCommand: go, disk: {name: data, mountPath: /data}";
    let render = format!("services: [{{type: web, name: a, {keys}}}, {{type: worker, name: b, {keys}}}]");
    let mount = |group: &str| format!("[[mounts]]\nsource = 'data'\ndestination = '/data'\nprocesses = ['{group}']\n");
    let fly = format!("processes = {{app = 'a', b = 'b'}}\n{}{}", mount("app"), mount("b"));
    for file in [("render.yaml", render.as_str()), ("fly.toml", &fly)] {
        assert_eq!(import(&[file]).0["processes"]["b"]["volumes"], json!([{"name": "data-2", "path": "/data"}]));
    }
}

#[test]
fn add_ons_and_processes_with_similar_names_stay_apart() {
    let (file, _) = compose(
        "web: {build: ., environment: {A: 'redis://my_db', B: 'redis://my-db'}}, a_b: {build: ., command: one}, \
         a-b: {build: ., command: two}, my_db: {image: redis}, my-db: {image: redis}",
    );
    assert_eq!(
        [&file["processes"]["a-b"], &file["processes"]["a-b-2"]],
        [&json!({"args": ["one"]}), &json!({"args": ["two"]})]
    );
    assert_eq!([&file["bindings"][0]["name"], &file["bindings"][1]["name"]], ["my-db", "my-db-2"]);
}

#[test]
fn a_worker_keeps_the_volume_that_it_shares_with_web() {
    let service = |keys: &str| format!("{{build: ., {keys}, volumes: ['media:/media']}}");
    let (file, _) = compose(&format!("web: {}, worker: {}", service("ports: ['80:80']"), service("command: [work]")));
    for process in ["web", "worker"] {
        assert_eq!(
            file["processes"][process]["volumes"],
            json!([{"name": "media", "path": "/media", "fill": true}]),
            "{process}"
        );
    }
}
