//! Keys and values count for more than names do.

use serde_json::json;

use super::{app_json, compose, has, import, import_service};

#[test]
fn only_a_migration_that_runs_and_ends_is_the_release_command() {
    for (name, keys, want) in [
        ("db-migrate", "command: up, restart: on-failure", Some("release")),
        ("worker-migrations", "command: go", Some("worker-migrations")),
        ("migrations", "command: celery worker", Some("migrations")),
        ("migrations", "command: go, restart: unless-stopped", Some("migrations")),
        ("migrations", "command: go, deploy: {restart_policy: {condition: any}}", Some("migrations")),
        ("migrations", "command: go, scale: 2", Some("migrations")),
        ("immigration", "command: go", Some("immigration")),
        ("console", "command: go, restart: always", Some("console")),
        ("migration", "command: up, deploy: {replicas: '${MIGRATE:-0}'}", Some("migration")),
        ("migration", "command: up, scale: 0", Some("migration")),
        ("migration", "command: 'artisan migrate:fresh'", None),
        ("migration-api", "command: go, healthcheck: {test: 'curl localhost:81'}", Some("migration-api")),
        ("migrations", "command: sleep infinity", None),
        ("migrations", "command: [tail, -f, /dev/null]", None),
        ("migrate-down", "command: go", None),
    ] {
        let (file, _) = compose(&format!("web: {{build: .}}, {name}: {{build: ., {keys}}}"));
        let other = file["processes"].as_object().unwrap().keys().find(|process| *process != "web");
        assert_eq!(other.map(String::as_str), want, "{name}: {keys}");
        assert_eq!(file["processes"]["migration"]["replicas"] == 0, want == Some("migration"), "{keys}");
    }
}

#[test]
fn a_login_or_the_hash_of_a_password_is_asked_for() {
    for (name, value) in [
        ("PAD_USER", "admin:s3cr3t"),
        ("CREATE_SUPERUSER", "me@example.org:s3cr3t"),
        ("SFTP_USERS", "ann:s3cr3t:1001 bob:s3cr3t:1002"),
        ("FIRST", "admin:s3cr3t7hq2zk9w"),
        ("UPSTREAM", "Bearer s3cr3t99"),
        ("ADMIN_HASH", "$2y$10$s3cr3t"),
    ] {
        let text = format!("services: {{web: {{image: a, environment: {{{name}: ${name}}}}}}}");
        for (file, notes) in [
            import_service("web", &[("compose.yaml", &text), (".env", &format!("{name}='{value}'"))]),
            import(&[("fly.toml", &format!("env = {{{name} = '{value}'}}"))]),
            app_json(&json!({"env": {name: value}})),
        ] {
            assert_eq!(file["config"][name]["required"], true, "{name}");
            has(&format!("{file}{notes}"), &[]);
        }
    }
    let env = json!({"RUN_USER": "1000:1000", "ADMIN": "mailto:a@example.org", "MODEL": "llama3:8b", "AT": "12:30"});
    assert_eq!(app_json(&json!({"env": env})).0["env"], env);
}

#[test]
fn values_that_come_from_an_env_file_are_named() {
    let text = "services: {web: {image: a, env_file: app.env, environment: [B=x$B, C, 'D=${D:-1}', E=1]}}";
    let (_, notes) = import_service("web", &[("compose.yaml", text), (".env", "B=1\nC=1"), ("app.env", "A=1")]);
    has(&notes, &["before you commit: A, B, C\n"]);
}

#[test]
fn a_path_in_the_folder_of_heroku_is_pointed_out() {
    has(&app_json(&json!({"env": {"FILES": "/app/files"}})).1, &["env.FILES: buildpacks put the app in /workspace"]);
}
