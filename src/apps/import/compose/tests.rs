//! A team's own code: its builds, its processes and its variables.

mod code_settings;
mod databases;
mod development;
mod mounted_code;
mod services;

use serde_json::{Value, json};

use crate::import::Request;
use crate::import::folder::relative;
use crate::import::summary::RootNeed;
use crate::import::tests::{has, import, import_service, lines, request, with};

/// The services are in flow style.
fn repository(services: &str, files: &[(&str, &str)]) -> (Value, String) {
    let text = format!("services: {{{services}}}");
    let list =
        |folder: &str| Vec::from_iter(files.iter().filter_map(|(path, _)| Some(relative(folder, path)?.to_owned())));
    let request = Request { list: Some(&list), ..request() };
    let imported = with(&request, &[&[("compose.yaml", text.as_str())], files].concat()).unwrap();
    (bko_base::document::parse_value(&imported.text).unwrap(), lines(&imported))
}

#[test]
fn an_override_file_is_merged_as_compose_does() {
    let file = "
services:
  base: {build: ., environment: [A=1, B=1, C=1], command: one, ports: ['80:80'], profiles: [never]}
  site: {extends: base, profiles: !reset [], volumes: ['old:/data'], env_file: app.env}
";
    let overriding = "
services:
  site:
    command: [two, $$HOME]
    environment: {B: '${B:-2}', C: !reset null, D: '${D:-2}'}
    ports: !override [{target: 81, published: 80}]
    volumes: [{type: volume, source: new, target: /data}]
";
    let files =
        [("compose.yaml", file), ("compose.override.yaml", overriding), (".env", "D=3"), ("app.env", "A=0\nE=4")];
    let (file, _) = import(&files);
    assert_eq!(file["env"], json!({"A": "1", "B": "2", "D": "3", "E": "4"}));
    let want = json!({"args": ["two", "$$HOME"], "port": 81, "hostNames": ["site"], "volumes": [{"name": "new", "path": "/data", "fill": true}]});
    assert_eq!(file["processes"], json!({"web": want}));
}

#[test]
fn a_ports_protocol_may_be_in_capitals() {
    let text = "services: {web: {build: ., ports: [{target: 80, protocol: UDP}, {target: 81, protocol: TCP}]}}";
    assert_eq!(import(&[("compose.yaml", text)]).0["processes"]["web"]["port"], 81);
}

#[test]
fn one_image_is_the_apps_and_its_migration_is_the_release_command() {
    let build = "build: {context: back, dockerfile: docker/App, target: run, args: [V=1]}, image: shop";
    let (file, notes) = repository(
        &format!(
            "site: {{{build}, ports: ['80:8000'], depends_on: {{prepare: {{condition: service_completed_successfully}}}}}}, \
             mail: {{image: 'shop:latest', command: [send], user: '33', working_dir: /srv}}, \
             prepare: {{image: shop, command: [migrate], depends_on: [db]}}, db: {{image: memcached}}"
        ),
        &[],
    );
    let want = json!({"dockerfile": "docker/App", "target": "run", "env": {"V": "1"}});
    assert_eq!((&file["subPath"], &file["build"]), (&json!("back"), &want), "{notes}");
    let want = json!({
        "web": {"port": 8000, "hostNames": ["site"]},
        "mail": {"args": ["send"], "user": "33", "workingDir": "/srv"},
        "release": {"args": ["migrate"], "after": ["db"]},
        "db": {"image": "memcached"},
    });
    assert_eq!(file["processes"], want, "{notes}");
}

#[test]
fn a_variable_stays_with_its_process_and_a_config_var_can_change_it() {
    let (file, _) = repository(
        "web: {build: ., environment: {LEVEL: info, ROLE: web, PORT: 3000, ZONE: '${ZONE:-eu}'}}, \
         worker: {build: ., command: work, environment: {LEVEL: info, ROLE: worker, JOBS: 2, ZONE: '${ZONE:-eu}'}}",
        &[],
    );
    assert_eq!(file["env"], json!({"LEVEL": "info", "ZONE": "eu"}));
    assert_eq!(file["processes"]["web"], json!({"env": {"ROLE": "web"}, "port": 3000}));
    assert_eq!(file["processes"]["worker"]["env"], json!({"ROLE": "worker", "JOBS": "${JOBS:-2}"}));
}

#[test]
fn a_secret_of_own_code_is_not_copied_unless_another_service_has_it() {
    let (file, notes) = repository(
        "web: {build: ., environment: {SECRET_KEY: s3cr3t-a, STRIPE_TOKEN: s3cr3t-b, QUEUE_PASSWORD: shared}}, \
         queue: {image: rabbitmq, environment: {RABBITMQ_DEFAULT_PASS: shared}}",
        &[],
    );
    assert_eq!(file["config"], json!({"SECRET_KEY": {"generate": true}, "STRIPE_TOKEN": {"required": true}}));
    assert_eq!(file["env"], json!({"QUEUE_PASSWORD": "shared"}));
    has(&format!("{file}{notes}"), &["SECRET_KEY gets a new random value"]);
}

#[test]
fn a_front_end_and_an_api_each_get_a_build_and_a_host() {
    let services = "api: {build: api, ports: ['8000:8000'], environment: {ORIGIN: 'http://localhost:3000', ALLOWED_HOSTS: localhost}}, \
                    client: {build: {context: client, args: {VITE_API: 'http://localhost:8000/api/v1'}}, ports: ['3000:80']}";
    let (file, notes) = repository(services, &[("client/Dockerfile", "FROM nginx")]);
    let (web, api) = (&file["processes"]["web"], &file["processes"]["api"]);
    assert_eq!(web["build"], json!({"context": "client", "env": {"VITE_API": "/api/v1"}}), "{notes}");
    assert_eq!((&web["port"], &web["user"], &file["build"]), (&json!(80), &json!("root"), &Value::Null));
    assert_eq!((&api["build"], &api["sites"]), (&json!({"context": "api"}), &json!({"api": {"port": 8000}})));
    assert_eq!(api["paths"], json!([{"path": "/api", "port": 8000}]));
    assert_eq!(api["env"]["ORIGIN"], "${ORIGIN:-${SHPYRD_APP_URL}}");
    assert_eq!(api["env"]["ALLOWED_HOSTS"], "${ALLOWED_HOSTS:-localhost,${SHPYRD_SITE_API_HOST},${SHPYRD_APP_HOST}}");

    let text = format!("services: {{{}}}", services.replace("8000/api/v1", "8001"));
    let summary = with(&request(), &[("compose.yaml", &text)]).unwrap().summary.unwrap();
    has(&summary.unsupported.concat(), &["VITE_API points at your own machine"]);
}

#[test]
fn php_behind_a_built_nginx_keeps_both_with_their_volume_and_names() {
    let text = "
services:
  php_app: {build: {context: .., dockerfile: docker/php}, volumes: ['files:/files']}
  nginx: {build: {context: .., dockerfile: docker/nginx}, ports: ['80:80'], volumes: ['files:/files:ro']}
";
    let files = [
        ("docker/compose.yaml", text),
        ("docker/php", "FROM php:8-fpm\nCOPY . ."),
        ("docker/nginx", "FROM nginx\nCOPY docker/site.conf /etc/nginx/conf.d/"),
        ("docker/site.conf", "location / { fastcgi_pass php_app:9000; try_files $uri =404; }"),
    ];
    let imported = with(&Request { from: &["docker/compose.yaml".into()], ..request() }, &files).unwrap();
    let file = bko_base::document::parse_value(&imported.text).unwrap();
    let (web, php) = (&file["processes"]["web"], &file["processes"]["php-app"]);
    assert_eq!(php["build"], json!({"context": ".", "dockerfile": "docker/php"}), "{file}");
    assert_eq!((&php["port"], &php["volumes"][0]["name"]), (&json!(9000), &web["volumes"][0]["name"]));
    let settings = files[3].1.replace("php_app", "php-app");
    assert_eq!(web["files"], json!([{"path": "/etc/nginx/conf.d/site.conf", "content": settings}]));
    let summary = imported.summary.unwrap();
    assert_eq!((summary.whole, summary.root, summary.hosts.len()), (true, RootNeed::Yes, 1), "{summary:?}");
}

#[test]
fn a_context_above_the_current_folder_is_built() {
    let (file, _) = repository("web: {build: ../api}", &[("../api/Dockerfile", "FROM node\nEXPOSE 4000")]);
    assert_eq!(file["processes"]["web"], json!({"build": {"context": "../api"}, "port": 4000}));
    for build in
        ["'https://example.org/a.git'", "{context: a, dockerfile: ../Dockerfile}", "{dockerfile_inline: FROM $A}"]
    {
        let text = format!("services: {{web: {{image: a}}, other: {{build: {build}}}}}");
        let imported = with(&request(), &[("compose.yaml", &text)]).unwrap();
        assert!(!imported.summary.unwrap().whole && !imported.text.contains("other"), "{build}");
    }
}

#[test]
fn a_proxy_takes_the_name_web_if_its_settings_can_follow() {
    let services = "web: {build: ., command: serve, expose: [8000]}, \
                    nginx: {image: nginx, ports: ['80:80'], volumes: ['./site.conf:/etc/nginx/conf.d/site.conf:ro']}";
    let settings = "upstream web { server web:8000; } server { location / { proxy_pass http://web; } }";
    let (file, notes) = repository(services, &[("site.conf", settings)]);
    assert_eq!(file["processes"]["web"]["files"][0]["content"], settings.replace("web", "web-app"), "{file}{notes}");
    assert!(file["exposure"].is_null() && file["processes"]["web-app"]["args"] == json!(["serve"]), "{file}");
}

#[test]
fn root_is_asked_for_only_where_the_dockerfile_suggests_it() {
    for (dockerfile, want) in [
        ("FROM node\nCMD node main.js", RootNeed::No),
        ("FROM nginx\nUSER nginx", RootNeed::No),
        ("FROM nginxinc/nginx-unprivileged", RootNeed::No),
        ("FROM node AS build\nUSER node\nFROM nginx", RootNeed::Yes),
        ("FROM php:8-apache", RootNeed::Yes),
        ("FROM python\nEXPOSE 80", RootNeed::Yes),
        ("FROM debian\nCMD [\"/usr/bin/supervisord\"]", RootNeed::Yes),
        ("FROM bitnami/node\nUSER root", RootNeed::Yes),
    ] {
        let files = [("compose.yaml", "services: {web: {build: .}}"), ("Dockerfile", dockerfile)];
        assert_eq!(with(&request(), &files).unwrap().summary.unwrap().root, want, "{dockerfile}");
    }
}

#[test]
fn service_chooses_one_image_with_its_databases() {
    let text = "
services:
  front: {build: ./front, ports: ['3000:3000'], environment: {API: 'http://back:8000'}}
  back: {build: ./back, ports: ['8000:8000'], environment: {DATABASE_URL: 'postgres://postgres@db/postgres'}}
  jobs: {build: ./back, command: work}
  db: {image: postgres}
";
    let names = |file: &Value| Vec::from_iter(file["processes"].as_object().unwrap().keys().cloned());
    let (back, _) = import_service("back", &[("compose.yaml", text)]);
    assert_eq!((names(&back), &back["bindings"][0]["name"]), (vec!["web".into(), "jobs".into()], &json!("db")));
    let (front, notes) = import_service("front", &[("compose.yaml", text)]);
    assert_eq!(
        (names(&front), &front["subPath"], &front["bindings"]),
        (vec!["web".into()], &json!("front"), &Value::Null)
    );
    has(&notes, &["services.back: --service does not choose", "API points at back"]);
}

#[test]
fn a_file_of_servers_alone_gives_add_ons_to_the_code_in_the_folder() {
    let (file, _) = repository("db: {image: postgres}, ui: {image: adminer, ports: ['80:8080']}", &[]);
    assert_eq!(
        (&file["bindings"], &file["processes"]),
        (&json!([{"kind": "Postgres", "name": "db"}]), &json!({"web": {}}))
    );
    has(&with(&request(), &[("compose.yml", "web: {image: x}")]).err().unwrap(), &["the file has no `services`"]);
}

#[test]
fn a_proxy_gets_the_mounted_code_from_each_new_image() {
    let (file, notes) = repository(
        "php: {build: app}, nginx: {image: nginx, ports: ['80:80'], volumes: ['./app:/var/www/html:ro']}",
        &[("app/Dockerfile", "FROM php:8-fpm\nCOPY . ."), ("app/composer.json", "{}")],
    );
    let (web, copier) = (&file["processes"]["web"], &file["processes"]["php-files"]);
    assert_eq!((&web["after"], &copier["once"]), (&json!(["php-files"]), &json!(true)), "{file}{notes}");
    assert_eq!(web["volumes"], json!([{"name": "php-files", "path": "/var/www/html", "fill": false}]));
    assert_eq!(copier["volumes"][0]["name"], "php-files");
    has(copier["command"][2].as_str().unwrap(), &["cp -RPf /var/www/html/. /run/copy"]);
}

#[test]
fn an_nginx_that_ends_tls_serves_plain_http_without_its_certificates() {
    let text = "
services:
  api: {build: ., mem_limit: 0, cpus: 0}
  nginx: {image: nginx, ports: ['80:80', '443:443'], volumes: ['./a.conf:/etc/nginx/conf.d/a.conf:ro', 'certs:/etc/letsencrypt:ro']}
  certbot: {image: certbot/certbot, volumes: ['certs:/etc/letsencrypt']}
";
    let settings = "server { listen 80; return 301 https://$host; }\n\
                    server { listen 443 ssl; ssl_certificate /etc/letsencrypt/a.pem; location / { proxy_pass http://api:8000; } }";
    let imported = with(&request(), &[("compose.yaml", text), ("a.conf", settings)]).unwrap();
    has(&imported.text, &["server { listen 80 default_server; location /"]);
    assert!(!imported.text.contains("cert") && imported.summary.unwrap().whole, "{}", imported.text);
}

#[test]
fn a_folder_that_an_image_declares_gets_a_volume_unless_it_has_code() {
    let (file, _) = repository(
        "web: {build: .}, db: {image: mongo, volumes: ['rows:/data/db']}, cache: {image: redis, tmpfs: /data}",
        &[("Dockerfile", "FROM node\nCOPY . /app\nVOLUME [\"/app\", \"/files/\", \"/tmp\"]")],
    );
    let paths = |name: &str| {
        let mounts = file["processes"][name]["volumes"].as_array().into_iter().flatten();
        Vec::from_iter(mounts.filter_map(|mount| mount["path"].as_str())).join(" ")
    };
    assert_eq!(["web", "db", "cache"].map(paths), ["/files", "/data/db /data/configdb", ""]);
}
