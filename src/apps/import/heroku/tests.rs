use serde_json::{Value, json};

use crate::import::tests::{has, import};

#[test]
fn only_a_plain_migration_runs_before_each_release() {
    let with = |line: &str| import(&[("app.json", &json!({"scripts": {"postdeploy": line}}).to_string())]);
    for line in [
        "bundle exec rake db:migrate",
        "bin/rails db:migrate",
        "python src/manage.py migrate --noinput",
        "php artisan migrate --force",
        "npx prisma migrate deploy",
    ] {
        assert_eq!(with(line).0["processes"], json!({"release": {"command": line}}));
    }
    for line in [
        "php artisan migrate:fresh --force",
        "php artisan migrate --seed",
        "bundle exec rake db:schema:load db:migrate",
        "rails db:migrate:reset",
        "npx prisma migrate reset --force",
        "rake db:migrate || rake db:setup",
        "./scripts/reset-and-migrate.sh",
    ] {
        let (file, notes) = with(line);
        assert_eq!(file["processes"], Value::Null, "{line}");
        has(&notes, &["scripts.postdeploy: run it once"]);
    }
}

#[test]
fn the_image_of_a_worker_runs_once_and_needs_no_port() {
    let build = "build: {docker: {worker: Dockerfile}}";
    let (file, _) = import(&[("heroku.yml", &format!("{build}\nrun: {{worker: bash start}}"))]);
    assert_eq!(file["processes"], json!({"worker": {"command": "bash start"}, "web": {"replicas": 0}}));
    assert_eq!(file["exposure"], "internal");

    let (file, notes) = import(&[("heroku.yml", build), ("app.json", r#"{"formation": {"web": {"quantity": 0}}}"#)]);
    assert_eq!(file["processes"], json!({"web": {"healthCheck": {"disabled": true}}}));
    has(&notes, &["build.docker.worker: runs as web"]);
}

#[test]
fn a_faulty_line_of_the_procfile_is_named_and_the_other_types_keep_their_settings() {
    let app = r#"{"formation": {"worker": {"quantity": 2}}}"#;
    let (file, notes) = import(&[("app.json", app), ("Procfile", "web: a\nworker: b\nrelease python migrate.py\n")]);
    assert_eq!(file["processes"]["worker"], json!({"replicas": 2}));
    has(&notes, &["line 3 of the Procfile: expected TYPE: COMMAND"]);
}

#[test]
fn a_web_that_the_procfile_lacks_gets_no_settings() {
    let app = r#"{"formation": {"web": {"quantity": 0}, "worker": {"quantity": 2}}}"#;
    let (file, notes) = import(&[("app.json", app), ("Procfile", "worker: python bot.py")]);
    assert_eq!(file["processes"], json!({"worker": {"replicas": 2}}));
    has(&notes, &["formation.web: no Procfile gives"]);
    assert_eq!(import(&[("app.json", app)]).0["processes"], json!({"web": {"replicas": 0}}));
}

#[test]
fn files_of_classic_buildpacks_are_named_unless_a_dockerfile_is_built() {
    let (runtime, hook, dockerfile) = (("runtime.txt", "python-3.12.1"), ("bin/post_compile", ""), ("Dockerfile", ""));
    let plain = ("app.json", r#"{"name": "shop"}"#);
    has(&import(&[plain, runtime, hook]).1, &["runtime.txt: ", ".python-version", "bin/post_compile: "]);
    assert!(!import(&[plain, runtime, dockerfile]).1.contains("runtime.txt"));
    let python = ("app.json", r#"{"buildpacks": [{"url": "heroku/python"}]}"#);
    has(&import(&[python, runtime, dockerfile]).1, &["runtime.txt: "]);
}
