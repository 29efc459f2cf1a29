//! What a service needs to run here beside its keys, and what keeps it from running.

use serde_json::json;

use super::repository;
use crate::import::tests::{has, request, with};

const COPIES: &str = "FROM node\nWORKDIR /app\nCOPY . .\nEXPOSE 3000\nCMD node main.js";
const WEB: &str = "build: ., ports: ['3000:3000']";

/// What is lost.
fn losses(services: &str, files: &[(&str, &str)]) -> String {
    let text = format!("services: {{{services}}}");
    let imported = with(&request(), &[&[("compose.yaml", text.as_str())], files].concat()).unwrap();
    let summary = imported.summary.unwrap();
    assert_eq!(summary.whole, summary.unsupported.is_empty());
    summary.unsupported.join("\n")
}

#[test]
fn an_idle_command_is_replaced_or_lost() {
    for command in ["tail -f /dev/null", "sleep infinity", "bash", "[sh, -c, 'while true; do sleep 9; done']"] {
        let services = format!("web: {{{WEB}, command: {command}}}");
        assert_eq!(repository(&services, &[("Dockerfile", COPIES)]).0["processes"]["web"], json!({"port": 3000}));
        has(&losses(&services, &[("Dockerfile", "FROM ruby\nCOPY . .")]), &["nothing listens"]);
    }
    let services = format!("web: {{{WEB}, command: [sh, -c, 'nginx && tail -f /dev/null']}}");
    assert_eq!(losses(&services, &[("Dockerfile", COPIES)]), "");
}

#[test]
fn a_server_for_development_is_found_in_scripts() {
    let services = format!("web: {{{WEB}, command: ./start.sh}}");
    let files = |package| [("Dockerfile", COPIES), ("start.sh", "pnpm run dev &\nwait"), ("package.json", package)];
    let next = files(r#"{"scripts": {"dev": "next dev"}}"#);
    has(&repository(&services, &next).1, &["its start script starts a server"]);
    assert_eq!(losses(&services, &next), "");
    has(&losses(&services, &files(r#"{"scripts": {"dev": "vite --host"}}"#)), &["refuses public host names"]);
}

#[test]
fn the_volumes_of_pulled_servers_are_mounted() {
    let (file, _) = repository(
        "web: {image: a/b}, db: {image: 'mongo:7', volumes: ['d:/data/db']}, db_test: {image: 'mongo:7'}, \
         search: {image: searxng/searxng}, pg: {image: 'timescale/timescaledb:2.17.2-pg16'}",
        &[],
    );
    let processes = &file["processes"];
    assert_eq!(processes["db"]["volumes"][1]["path"], "/data/configdb");
    assert_eq!(processes["search"]["temporaryFolders"], json!(["/etc/searxng"]));
    assert_eq!(processes["pg"]["volumes"][0]["path"], "/var/lib/postgresql/data");
    assert!(processes["db-test"].is_null(), "{file}");
}

#[test]
fn uploads_in_mounted_code_get_a_volume_that_the_proxy_reads() {
    let (file, _) = repository(
        "app: {build: ., volumes: ['.:/srv']}, queue: {build: ., command: work, volumes: ['.:/srv']}, \
         web: {image: nginx, ports: ['80:80'], volumes: ['.:/srv']}",
        &[
            ("Dockerfile", "FROM php:8-fpm\nCOPY . /srv"),
            ("storage/app/.gitignore", "*"),
            ("media/models.py", ""),
            (".gitignore", "/uploads/*"),
        ],
    );
    let want = json!([
        {"name": "storage-app", "path": "/srv/storage/app", "fill": true},
        {"name": "uploads", "path": "/srv/uploads", "fill": true},
    ]);
    assert_eq!((&file["processes"]["app"]["volumes"], &file["processes"]["queue"]["volumes"]), (&want, &want));
    let public = json!({"name": "storage-app", "path": "/srv/public/storage", "subPath": "public", "readOnly": true, "fill": false});
    assert!(file["processes"]["web"]["volumes"].as_array().unwrap().contains(&public), "{file}");
}

#[test]
fn a_dockerfile_outside_its_context_is_built() {
    let services = format!("web: {{{WEB}}}, tool: {{build: {{context: api, dockerfile: ../docker/Dockerfile}}}}");
    let (file, _) = repository(&services, &[("docker/Dockerfile", "FROM node\nCMD tool")]);
    assert_eq!(file["processes"]["tool"]["build"], json!({"context": "docker"}));
    let (file, _) = repository(&services, &[("docker/Dockerfile", COPIES), ("api/index.js", "")]);
    assert_eq!(file["processes"]["tool"]["build"], json!({"context": "api", "dockerfile": "../docker/Dockerfile"}));
}

#[test]
fn a_local_image_is_built_or_lost() {
    let services = "web: {image: 'shop:latest', ports: ['3000:3000']}";
    let (file, notes) = repository(services, &[("Dockerfile", COPIES)]);
    assert_eq!(file["processes"]["web"], json!({"port": 3000}));
    has(&notes, &["so Dockerfile is built"]);
    has(&losses(services, &[]), &["no registry has its image"]);
    let (file, _) = repository("web: {image: 'redmine:latest'}", &[("Dockerfile", COPIES)]);
    assert_eq!(file["processes"]["web"]["image"], "redmine:latest");
}

#[test]
fn the_pages_for_visitors_become_web() {
    let pulled = "backend: {image: a/api, ports: ['8000:8000']}, frontend: {image: a/ui, ports: ['3000:3000']}";
    assert_eq!(repository(pulled, &[]).0["processes"]["web"]["image"], "a/ui");
    let built = "admin-ui: {build: admin, ports: ['3001:3000']}, store: {build: store, ports: ['3000:3000']}";
    assert_eq!(repository(built, &[]).0["processes"]["web"]["build"]["context"], "store");
}

#[test]
fn minio_gets_a_site_for_browsers_only_with_a_secret_password() {
    let services = |password: &str| {
        format!(
            "web: {{{WEB}, environment: {{S3_PUBLIC_URL: 'http://localhost:9000'}}}}, s3: {{image: minio/minio, \
             command: server /data, ports: ['9000:9000', '9001:9001'], environment: {{MINIO_ROOT_PASSWORD: '{password}'}}}}"
        )
    };
    let (file, _) = repository(&services("${PASSWORD}"), &[(".env", "PASSWORD=s3cr3t-long")]);
    assert_eq!(file["processes"]["s3"]["sites"], json!({"s3": {"port": 9000}}));
    has(&file.to_string(), &["SHPYRD_SITE_S3_URL"]);
    has(&losses(&services("minioadmin"), &[]), &["S3_PUBLIC_URL sends browsers"]);
    assert!(repository(&services("minioadmin"), &[]).0["processes"]["s3"]["sites"].is_null());
}

#[test]
fn no_site_leads_to_a_port_for_tls() {
    let hub = "hub: {image: a/hub, ports: ['7001:7001'], environment: {OPTIONS: 'https_port  7001'}}";
    let (file, _) = repository(&format!("web: {{{WEB}}}, {hub}"), &[]);
    assert_eq!(
        file["processes"]["hub"],
        json!({"image": "a/hub", "env": {"OPTIONS": "https_port  7001"}, "publicPorts": [{"port": 7001}]})
    );
}

#[test]
fn a_builder_of_assets_runs_once() {
    for (command, once) in [
        ("npm run build:css", json!(true)),
        ("npm run build -- --watch", json!(null)),
        ("sh -c 'npm run build && npm start'", json!(null)),
        ("node build", json!(null)),
    ] {
        let services = format!("web: {{{WEB}}}, css: {{build: ., restart: always, command: \"{command}\"}}");
        assert_eq!(repository(&services, &[]).0["processes"]["css"]["once"], once, "{command}");
    }
    let services = format!("web: {{{WEB}}}, css: {{build: ., command: yarn build, volumes: ['.:/app']}}");
    has(&losses(&services, &[("Dockerfile", COPIES)]), &["no other process gets what this builds"]);
}

#[test]
fn a_doubtful_check_is_left_out_unless_a_service_waits_for_it() {
    let check = "healthcheck: {test: 'curl -f http://localhost/health', interval: 30s}";
    let has_check = |services: &str, files: &[(&str, &str)]| {
        !repository(services, files).0["processes"]["web"]["healthCheck"].is_null()
    };
    let proxy =
        format!("web: {{image: nginx, ports: ['80:80'], volumes: ['./a.conf:/etc/nginx/conf.d/a.conf'], {check}}}");
    assert!(!has_check(&proxy, &[("a.conf", "server { location / { proxy_pass http://ui; } }")]));
    assert!(has_check(&proxy, &[("a.conf", "server { location /health { proxy_pass http://ui; } }")]));
    let (own, slim) = (format!("web: {{{WEB}, {check}}}"), [("Dockerfile", "FROM python:3-slim")]);
    assert!(!has_check(&own, &slim));
    assert!(has_check(&own, &[("Dockerfile", "FROM python:3-slim\nRUN apt-get install curl")]));
    assert!(has_check(
        &format!("{own}, a: {{image: a/b, depends_on: {{web: {{condition: service_healthy}}}}}}"),
        &slim
    ));
}

#[test]
fn nginx_gets_the_names_that_its_variables_hold() {
    let settings = "server { resolver 127.0.0.11; location /a { set $to api; proxy_pass http://$to:80$request_uri; } \
                    location / { set $to http://ui; proxy_pass $to; } }";
    let (file, _) = repository(
        "web: {build: ., ports: ['80:80']}, api: {image: a/api}, ui: {image: a/ui}",
        &[("Dockerfile", "FROM nginx\nCOPY a.conf /etc/nginx/conf.d/"), ("a.conf", settings)],
    );
    has(&file["processes"]["web"]["files"].to_string(), &["proxy_pass http://api:80;", "proxy_pass http://ui;"]);
}

#[test]
fn code_that_creates_databases_keeps_its_server() {
    let services = format!(
        "web: {{{WEB}, environment: {{DATABASE_URL: 'postgres://postgres:a@db/postgres'}}}}, \
         db: {{image: 'postgres:17', environment: {{POSTGRES_PASSWORD: a}}}}"
    );
    for (path, stays) in [("src/tenants.ts", true), ("src/tenants.test.ts", false)] {
        let (file, notes) = repository(&services, &[(path, "query(`CREATE DATABASE ${name}`)")]);
        assert_eq!((file["processes"]["db"].is_object(), notes.contains("creates databases")), (stays, stays));
    }
}
