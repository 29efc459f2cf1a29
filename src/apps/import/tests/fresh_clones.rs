//! What a repository says about production only in other files, in examples, or not at all.

use serde_json::json;

use super::{Imported, has, import, lines, request, with};

const WEB: &str = "services: {web: {build: ., ports: ['80:80']}}";

fn imported(files: &[(&str, &str)]) -> Imported {
    with(&request(), files).unwrap()
}

fn is_whole(files: &[(&str, &str)]) -> bool {
    imported(files).summary.unwrap().whole
}

#[test]
fn a_file_with_the_routes_is_merged_if_the_repository_runs_it_and_is_lost_otherwise() {
    let base = ("compose.yaml", "services: {web: {build: ., expose: [80]}}");
    let labels = "services: {web: {labels: [traefik.enable=true, 'traefik.http.routers.a.rule=Host(`a.org`)']}}";
    let routes = ("compose.traefik.yaml", labels);
    let alone = imported(&[base, routes]);
    assert_eq!(alone.unread, [routes.0]);
    has(&alone.summary.unwrap().unsupported.concat(), &["compose.traefik.yaml is not read, and has routes"]);
    let guide = ("README.md", "docker compose -f compose.yaml -f compose.traefik.yaml up -d");
    assert_eq!(imported(&[base, routes, guide]).read, [base.0, routes.0]);
    assert!(is_whole(&[("compose.yaml", WEB), routes]));
}

#[test]
fn an_example_stands_in_for_a_compose_file() {
    for name in ["docker-compose.yml.production-example", "compose.prod.example.yaml"] {
        assert_eq!(imported(&[("compose.yaml", WEB), (name, WEB)]).read, [name]);
    }
    assert_eq!(imported(&[("docker-compose.yml.dist", WEB)]).read, ["docker-compose.yml.dist"]);
}

#[test]
fn a_file_of_heroku_names_the_compose_project_that_it_wins_over_and_asks_for_a_placeholder() {
    let compose = ("compose.yaml", "services: {web: {build: .}, db: {image: 'postgres:17'}}");
    let (file, notes) = import(&[("app.json", r#"{"env": {"SITE": "https://your-app.org"}}"#), compose]);
    has(&notes, &["has no add-on for its db", "--from compose.yaml"]);
    assert_eq!(file["config"]["SITE"]["required"], true);
    has(&import(&[("app.json", r#"{"addons": ["heroku-postgresql"]}"#), compose]).1, &["Compose project with db, web"]);
}

#[test]
fn the_profile_for_production_runs_if_nothing_else_does() {
    let text =
        |one: &str| format!("services: {{a: {{image: a, profiles: [{one}]}}, b: {{image: b, profiles: [dev]}}}}");
    assert_eq!(import(&[("compose.yaml", &text("prd"))]).0["processes"], json!({"a": {"image": "a"}}));
    has(&with(&request(), &[("compose.yaml", &text("x"))]).err().unwrap(), &["(dev, x)", "COMPOSE_PROFILES"]);
}

#[test]
fn an_image_whose_name_is_unset_is_built_and_advice_keeps_the_example() {
    let production = ("compose.prod.yaml", "services: {web: {image: 'ghcr.io/${REPO}/web', ports: ['80:80']}}");
    let built = imported(&[production, ("compose.yaml", WEB)]);
    assert!(!built.text.contains("image:") && built.summary.unwrap().whole, "{}", built.text);
    has(&lines(&imported(&[production, (".env.example", "A=1")])), &["REPO has no value; set it in .env.example"]);
}

#[test]
fn the_env_file_in_mounted_code_gives_variables() {
    let (file, _) = import(&[
        ("compose.yaml", "services: {web: {build: ., ports: ['8000:80'], volumes: ['.:/app'], environment: {A: b}}}"),
        ("Dockerfile", "FROM php\nWORKDIR /app\nCOPY . ."),
        (".env.example", "APP_KEY=\nA=a\nAPP_URL=http://localhost:8000\nMAIL_PASSWORD=s3cr3t"),
    ]);
    let config = &file["config"];
    assert_eq!(json!([config["APP_KEY"]["generate"], config["MAIL_PASSWORD"]["required"]]), json!([true, true]));
    assert_eq!(json!([file["env"]["A"], config["APP_URL"]["from"]]), json!(["b", "${SHPYRD_APP_URL}"]));
}

#[test]
fn a_setting_beside_a_secret_is_none() {
    let env = json!({
        "Jwt__Audience": "Shop.Client", "Jwt__ExpiryMinutes": "1440", "MAILER_DSN": "null://null",
        "CERT_RESOLVER": "letsencrypt", "GOOGLE_CREDENTIALS": "/run/google.json",
    });
    let mut all = env.clone();
    all["SENTRY_DSN"] = json!("https://s3cr3t@sentry.io/1");
    let text = json!({"services": {"web": {"build": ".", "ports": ["80:80"], "environment": all}}}).to_string();
    assert_eq!(import(&[("compose.yaml", &text)]).0["env"], env);
}

#[test]
fn a_mounted_key_that_is_not_committed_is_asked_for() {
    let files = [("compose.yaml", "services: {job: {image: job, volumes: ['./live.key:/etc/a.key:ro']}}")];
    assert!(imported(&files).required == ["FILE_LIVE_KEY"] && is_whole(&files));
}

#[test]
fn a_public_app_does_not_run_for_development_in_silence() {
    let text = |env: &str| format!("services: {{web: {{image: a, ports: ['80:80'], environment: {{{env}}}}}}}");
    let switched = text("DEBUG: '${DEBUG:-1}', APP_ENV: '${APP_ENV:-prod}'");
    let (file, _) = import(&[("compose.yaml", &switched), (".env", "APP_ENV=dev")]);
    assert_eq!(file["processes"]["web"]["env"], json!({"DEBUG": "${DEBUG:-0}", "APP_ENV": "prod"}));
    for env in ["RAILS_ENV: development", "DJANGO_SETTINGS_MODULE: shop.settings.dev"] {
        assert!(!is_whole(&[("compose.yaml", &text(env))]), "{env}");
    }
}

#[test]
fn a_placeholder_is_asked_for() {
    let text = "services: {job: {image: job, environment: {SITE: 'https://yourdomain.com', SECRET_KEY: changeme}}}";
    let config = &import(&[("compose.yaml", text)]).0["config"];
    assert_eq!(json!([config["SITE"]["required"], config["SECRET_KEY"]["generate"]]), json!([true, true]));
}

#[test]
fn a_pulled_image_gets_public_addresses_for_its_visitors() {
    let text = |env: &str| {
        format!(
            "services: {{web: {{image: a, ports: ['80:80'], environment: {{{env}}}}}, api: {{image: b, ports: ['8080:8080']}}}}"
        )
    };
    let (file, _) = import(&[("compose.yaml", &text("API: 'http://localhost:8080/v1', SELF: 'http://localhost'"))]);
    assert_eq!(
        file["processes"]["web"]["env"],
        json!({"API": "${SHPYRD_SITE_API_URL}/v1", "SELF": "http://localhost"})
    );
    assert!(!is_whole(&[("compose.yaml", &text("PUBLIC_SOCKET: 'ws://localhost:9'"))]));
}

#[test]
fn a_placeholder_in_brackets_is_asked_for() {
    let compose = ("compose.yaml", "services: {web: {build: ., ports: ['80:80'], env_file: app.env}}");
    for value in ["[Enter the zone]", "[zone name]", "<zone>", "eu/{your-zone}"] {
        let text = format!("ZONE={value}\nSPARE={value}");
        assert_eq!(imported(&[compose, ("app.env", &text)]).required, ["SPARE", "ZONE"], "{value}");
    }
    for value in ["[Shop]", "[My Shop]", "[a, b]", "[::1]", "[]", "Ann <ann@shop.org>", "[name].js", "{id}"] {
        assert!(imported(&[compose, ("app.env", &format!("ZONE={value}"))]).required.is_empty(), "{value}");
    }
    assert!(!is_whole(&[("compose.yaml", "services: {web: {build: {context: ., args: {ZONE: '<zone>'}}}}")]));
}

#[test]
fn an_unset_signing_secret_is_generated_or_asked_for() {
    for (key, name, how) in [
        ("Jwt__Secret", "Jwt__Secret", "generate"),
        ("Jwt__SecretKey", "Jwt__SecretKey", "generate"),
        ("JwtOptions__Key", "JwtOptions__Key", "required"),
        ("SESSION_SECRET", "SEAL", "required"),
    ] {
        let text = format!("services: {{web: {{build: ., environment: ['{key}=${{{name}}}', Jwt__Issuer=$BY]}}}}");
        let config = &import(&[("compose.yaml", &text)]).0["config"];
        assert!(config[name][how] == true && config["BY"].is_null(), "{key}: {config}");
    }
}

#[test]
fn a_procfile_that_adds_a_process_is_a_loss() {
    let clock = "web: serve\nclock: tick";
    let summary = imported(&[("compose.yaml", WEB), ("Procfile", clock)]).summary.unwrap();
    has(&summary.unsupported.concat(), &["Procfile, which adds clock to"]);
    assert!(!summary.whole && is_whole(&[("compose.yaml", WEB), ("Procfile", "web: serve")]));
    let nested = ("compose.yaml", "services: {web: {build: api, ports: ['80:80']}}");
    assert!(!is_whole(&[nested, ("api/Procfile", clock)]) && is_whole(&[nested, ("Procfile", clock)]));
}

#[test]
fn a_procfile_does_not_replace_the_command_of_a_dockerfile() {
    let (file, notes) = import(&[("compose.yaml", WEB), ("Dockerfile", "FROM a\nCMD new"), ("Procfile", "web: old")]);
    assert_eq!(file["processes"]["web"]["build"], json!({"context": "."}));
    has(&notes, &["Procfile is not read"]);
}

#[test]
fn a_file_that_wins_over_compose_names_the_volume_that_it_lacks() {
    let compose = "services: {web: {image: a, volumes: ['kept:/srv/state', 'gems:/usr/bundle', '.:/app']}}";
    let notes = |fly: &str| import(&[("fly.toml", fly), ("compose.yaml", compose)]).1;
    has(&notes("app = 'shop'"), &["has no volume for its /srv/state, so"]);
    assert!(!notes("app = 'shop'\n[mounts]\nsource = 'a'\ndestination = '/a'").contains("has no volume for its"));
}

#[test]
fn an_override_for_development_that_has_all_ports_is_a_loss() {
    let other = ("compose.override.yaml", "services: {web: {ports: ['80:80'], environment: [DEBUG=1]}}");
    let summary = imported(&[("compose.yaml", "services: {web: {build: .}}"), other]).summary.unwrap();
    has(&summary.unsupported.concat(), &["compose.override.yaml is not read, and has routes or ports"]);
    assert!(is_whole(&[("compose.yaml", WEB), other]));
}

#[test]
fn an_example_gives_no_default_for_development() {
    let example = (".env.example", "SPRING_PROFILES_ACTIVE=dev\nQUEUE_HOST=host.docker.internal\nWALLET=key");
    let result = imported(&[("compose.yaml", "services: {job: {image: job, env_file: .env}}"), example]);
    has(&result.text, &["${SPRING_PROFILES_ACTIVE:-prod}"]);
    assert_eq!(result.required, ["QUEUE_HOST", "WALLET"]);
}
