//! What only serves development is left out, and the app is still whole.

use serde_json::json;

use super::repository;
use crate::import::tests::{has, import_service, request, with};

const COPIES: &str = "FROM node\nWORKDIR /app\nCOPY . .\nEXPOSE 3000\nCMD node main.js";

#[test]
fn mounted_code_is_harmless_only_if_the_image_has_it() {
    let text =
        "services: {web: {build: ., volumes: ['.:/app', /app/node_modules, /app/dist, './uploads:/app/uploads']}}";
    for (dockerfile, is_whole) in [
        (COPIES, true),
        ("FROM golang AS build\nCOPY cmd cmd\nFROM scratch\nCOPY --from=build /main /", true),
        ("FROM node\nWORKDIR /app\nCOPY package*.json ./", false),
        ("FROM python\nCOPY requirements /requirements\nCOPY compose/start /start", false),
    ] {
        let imported = with(&request(), &[("compose.yaml", text), ("Dockerfile", dockerfile)]).unwrap();
        let summary = imported.summary.unwrap();
        assert_eq!(
            (summary.whole, summary.unsupported.concat().contains("does not copy")),
            (is_whole, !is_whole),
            "{dockerfile}"
        );
        assert!(!imported.text.contains("node_modules") && imported.text.contains("/app/uploads"), "{}", imported.text);
        assert_eq!(imported.text.contains("dist"), !is_whole, "{}", imported.text);
    }
}

#[test]
fn a_folder_in_the_code_that_a_proxy_serves_stays_shared() {
    let (file, _) = repository(
        "api: {build: back, volumes: ['./back:/app']}, proxy: {image: nginx, ports: ['80:80'], volumes: ['./back/media:/media']}",
        &[("back/Dockerfile", COPIES)],
    );
    assert_eq!(
        file["processes"]["api"]["volumes"],
        json!([{"name": "back-media", "path": "/app/media", "fill": true}])
    );
    assert_eq!(file["processes"]["web"]["volumes"][0]["name"], "back-media");
}

#[test]
fn ports_of_servers_and_debuggers_and_tools_do_not_become_public() {
    let text = "
services:
  web: {build: ., ports: ['3000:3000', '9229:9229'], environment: {SMTP_HOST: mail}, develop: {watch: []}}
  db: {image: mongo, ports: ['27017:27017']}
  queue: {image: 'rabbitmq:4-management', ports: ['5672:5672', '15672:15672']}
  mail: {image: mailhog/mailhog, ports: ['8025:8025']}
  admin: {image: dpage/pgadmin4, labels: [traefik.enable=true]}
  e2e: {build: tests, depends_on: [web]}
";
    let summary = with(&request(), &[("compose.yaml", text)]).unwrap().summary.unwrap();
    assert_eq!((summary.whole, summary.hosts.len(), summary.ports.len()), (true, 1, 0), "{summary:?}");
    assert_eq!(Vec::from_iter(summary.images.keys()), ["db", "queue"]);
    let (file, _) = import_service("mail", &[("compose.yaml", text)]);
    assert_eq!(file["processes"]["mail"], json!({"image": "mailhog/mailhog"}));
    has(
        &crate::import::tests::import(&[("compose.yaml", text)]).1,
        &["SMTP_HOST points at mail", "services.e2e: a person"],
    );
}

#[test]
fn the_stage_or_the_dockerfile_for_production_is_built_with_its_own_port() {
    let stages = "FROM node AS dev\nCMD npm run dev\nFROM nginx AS production\nEXPOSE 80";
    let keys = "command: npm run dev, ports: ['5173:5173']";
    let (file, notes) = repository(&format!("web: {{build: {{target: dev}}, {keys}}}"), &[("Dockerfile", stages)]);
    assert_eq!(
        (&file["build"], &file["processes"]["web"]),
        (&json!({"target": "production"}), &json!({"user": "root", "port": 80}))
    );
    has(&notes, &["dev is for development, so production is built"]);

    let files = [("Dockerfile.dev", "FROM node"), ("Dockerfile", COPIES)];
    let (file, _) = repository(&format!("web: {{build: {{dockerfile: Dockerfile.dev}}, {keys}}}"), &files);
    assert!(file["build"].is_null() && file["processes"]["web"] == json!({"port": 3000}), "{file}");

    let (file, notes) =
        repository(&format!("web: {{build: {{target: dev}}, {keys}}}"), &[("Dockerfile", "FROM node AS dev")]);
    assert_eq!((&file["build"]["target"], &file["processes"]["web"]["port"]), (&json!("dev"), &json!(5173)));
    has(&notes, &["web.command: this starts a server for development, which"]);
}

#[test]
fn a_command_does_not_reload_and_keeps_its_other_steps() {
    for (command, want) in [
        ("uvicorn main:app --reload --port 3000", json!(["uvicorn", "main:app", "--port", "3000"])),
        ("[sh, -c, 'migrate && gunicorn --reload app']", json!(["sh", "-c", "migrate && gunicorn  app"])),
        ("nodemon main.js", json!(null)),
        ("'manage.py runserver 0.0.0.0:8000'", json!(["manage.py", "runserver", "0.0.0.0:8000"])),
        ("[sh, -c, 'migrate && npm run dev']", json!(["sh", "-c", "migrate && npm run dev"])),
    ] {
        let (file, _) = repository(&format!("web: {{build: ., command: {command}}}"), &[("Dockerfile", COPIES)]);
        assert_eq!(file["processes"]["web"]["args"], want, "{command}");
    }
}

#[test]
fn a_build_for_production_gets_no_arguments_for_development() {
    let services = "web: {build: {dockerfile: Dockerfile.dev, args: [MIX_ENV=dev, NODE_ENV=development]}}";
    let (file, _) = repository(services, &[("Dockerfile.dev", "FROM a"), ("Dockerfile", "FROM a\nARG MIX_ENV")]);
    assert_eq!(file["build"]["env"], json!({"MIX_ENV": "prod"}));
}

#[test]
fn a_triple_store_gets_no_public_host() {
    let services = "web: {build: ., ports: ['80:80']}, db: {image: tenforce/virtuoso, ports: ['8890:8890']}";
    let db = &repository(services, &[]).0["processes"]["db"];
    assert!(db.is_object() && db["sites"].is_null() && db["publicPorts"].is_null(), "{db}");
}

#[test]
fn web_keeps_a_port_variable_that_is_not_the_port_of_its_host() {
    let (file, _) = repository("web: {build: ., ports: ['80:3000'], environment: {PORT: 4000}}", &[]);
    let web = &file["processes"]["web"];
    assert_eq!(json!([web["port"], web["env"]["PORT"], web["build"]]), json!([3000, "4000", {"context": "."}]));
}
