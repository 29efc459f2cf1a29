//! The example of an env file that a fresh clone lacks gives config vars, and never a secret.

use serde_json::json;

use super::{has, import, request, with};

const EXAMPLE: &str = "
LEVEL=info
DEBUG=True
APP_ENV=local
SENTRY_DSN=
STRIPE_SECRET=s3cr3t
SITE=http://localhost:3000
Copy this file, and fill it in
";

#[test]
fn the_names_of_an_example_become_config_vars() {
    for (path, example) in [
        (".env", ".env.example"),
        (".env.prod", ".env.production.sample"),
        ("config/app.env", "config/app.example.env"),
        (".envs/.production/.django", ".envs/.local/.django"),
    ] {
        let compose = format!("services: {{job: {{image: job, env_file: {path}}}}}");
        let files = [("compose.yaml", compose.as_str()), (example, EXAMPLE)];
        let (file, notes) = import(&files);
        let want = json!({
            "LEVEL": "${LEVEL:-info}", "DEBUG": "${DEBUG:-False}", "APP_ENV": "${APP_ENV:-production}",
            "SENTRY_DSN": "${SENTRY_DSN:-}", "STRIPE_SECRET": "${STRIPE_SECRET}", "SITE": "${SITE}",
        });
        assert_eq!(file["processes"]["job"]["env"], want, "{path}");
        has(&format!("{file}{notes}"), &[&format!("the variables of {example} are config vars")]);
        let summary = with(&request(), &files).unwrap().summary.unwrap();
        assert_eq!(json!([summary.required, summary.optional]), json!([["SITE", "STRIPE_SECRET"], ["SENTRY_DSN"]]));
        assert!(summary.whole, "{:?}", summary.unsupported);
    }
}

#[test]
fn the_example_of_dotenv_fills_only_what_has_no_default() {
    let keys = "image: 'job:${LEVEL}', environment: {A: '${LEVEL:?}', B: '${SITE:-b}', C: $STRIPE_SECRET, DEBUG: null}";
    let compose = format!("services: {{job: {{{keys}}}}}");
    let job = &import(&[("compose.yaml", &compose), (".env.example", EXAMPLE)]).0["processes"]["job"];
    let env = json!({"A": "${LEVEL:-info}", "B": "${SITE:-b}", "C": "${STRIPE_SECRET}", "DEBUG": "${DEBUG:-False}"});
    assert_eq!(job, &json!({"image": "job:info", "env": env}));
    let real = import(&[("compose.yaml", &compose), (".env.example", EXAMPLE), (".env", "LEVEL=2")]).0;
    assert_eq!(
        real["processes"]["job"]["env"],
        json!({"A": "2", "B": "${SITE:-b}", "C": "${STRIPE_SECRET:-}", "DEBUG": "${DEBUG-}"})
    );
}

#[test]
fn an_env_file_without_an_example_is_lost() {
    let imported = with(&request(), &[("compose.yaml", "services: {job: {image: job, env_file: a.env}}")]).unwrap();
    has(&imported.summary.unwrap().unsupported.concat(), &["job.env_file: neither the file nor an example"]);
}

#[test]
fn an_example_is_found_in_camel_case_and_above_the_compose_file() {
    let from = ["ops/live/compose.yaml".to_owned()];
    for example in ["ops/live/.envExample", "ops/.env.example"] {
        for keys in ["env_file: .env", "environment: {LEVEL: $LEVEL}"] {
            let compose = format!("services: {{job: {{image: job, {keys}}}}}");
            let request = super::Request { from: &from, ..request() };
            let imported = with(&request, &[(from[0].as_str(), &compose), (example, EXAMPLE)]).unwrap();
            has(&imported.text, &["${LEVEL:-info}"]);
        }
    }
}
