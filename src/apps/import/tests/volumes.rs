//! A volume lies where the program writes, and different things keep different names.

use serde_json::json;

use super::{compose, has, import};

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
        compose("web: {image: a, user: root}"),
        compose("web: {build: ., user: '0:0'}"),
        compose("web: {image: a, environment: [PUID=1000]}"),
        compose("web: {image: lscr.io/linuxserver/a}"),
        compose("web: {image: a, volumes: ['a:/root/.a']}"),
        import(&[("fly.toml", "build = {image = 'a'}\nmounts = {source = 'a', destination = '/root'}")]),
        import(&[("render.yaml", render)]),
    ] {
        assert_eq!(file["build"]["root"], true, "{file}");
        has(&notes, &["app allow-root"]);
    }
    for keys in [
        "build: ., volumes: ['a:/root/.a']",
        "image: a, volumes: ['a:/rootfs']",
        "image: a, user: '1000:0', environment: [PUID=1000]",
    ] {
        assert!(compose(&format!("web: {{{keys}}}")).0["build"].is_null(), "{keys}");
    }
}

#[test]
fn a_home_with_a_volume_stays_the_home_of_another_user() {
    for keys in ["user: node", "environment: [PUID=1000]"] {
        let (file, _) = compose(&format!("web: {{image: a, {keys}, volumes: ['a:/home/node/.a']}}"));
        assert_eq!(file["env"]["HOME"], "/home/node", "{keys}");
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
        "web: {image: a}, a_b: {image: a, command: one}, a-b: {image: a, command: two}, \
         my_db: {image: postgres}, my-db: {image: postgres}",
    );
    assert_eq!(file["processes"], json!({"web": {}, "a-b": {"command": "one"}, "a-b-2": {"command": "two"}}));
    assert_eq!([&file["bindings"][0]["name"], &file["bindings"][1]["name"]], ["my-db", "my-db-2"]);
}

#[test]
fn a_worker_keeps_the_volume_that_it_shares_with_web() {
    let service = |keys: &str| format!("{{build: ., {keys}, volumes: ['media:/media']}}");
    let (file, _) = compose(&format!("web: {}, worker: {}", service("ports: ['80:80']"), service("command: [work]")));
    for process in ["web", "worker"] {
        assert_eq!(file["processes"][process]["volumes"], json!([{"name": "media", "path": "/media"}]), "{process}");
    }
}
