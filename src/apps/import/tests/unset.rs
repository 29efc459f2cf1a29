//! A variable that `.env` does not set stays a config var in a stack, or is named.

use serde_json::json;

use super::{has, import, lines, request, with};

#[test]
fn an_unset_variable_does_not_vanish_from_a_command_or_a_check() {
    let text = "
services:
  job:
    image: job
    command: serve ${FLAGS} --allow ${ALLOWED} --site=${SITE} --quiet ${MORE:-}
    environment: {SITE: '${SITE}', MAIL_PASSWORD: null, DEBUG: null}
    healthcheck: {test: [CMD, probe, -u, '${SITE}', '${LEVEL:-1}']}
";
    let (file, notes) = import(&[("compose.yaml", text)]);
    let job = &file["processes"]["job"];
    assert_eq!(job["args"], json!(["serve", "--allow", "$(COMPOSE_ALLOWED)", "--site=$(SITE)", "--quiet"]));
    assert_eq!(job["healthCheck"]["command"], json!(["/bin/sh", "-c", "probe -u ''\"$${SITE}\"'' 1"]));
    let want = json!({"SITE": "${SITE:-}", "MAIL_PASSWORD": "${MAIL_PASSWORD-}", "DEBUG": "${DEBUG-}", "COMPOSE_ALLOWED": "${ALLOWED}"});
    assert_eq!(job["env"], want);
    assert_eq!(Vec::from_iter(file["config"].as_object().unwrap().keys()), ["ALLOWED"]);
    has(&notes, &["FLAGS is not set, so it is left out", "MORE is not set"]);
}

#[test]
fn the_review_asks_for_an_unset_variable_and_names_one_that_decides_a_port_or_a_mount() {
    let keys = "environment: {A: $ADMIN_PASSWORD, B: '${B:-b}'}, ports: ['${OUTER}:1883'], volumes: ['${DATA}/db:/db']";
    let imported =
        with(&request(), &[("compose.yaml", &format!("services: {{job: {{image: job, {keys}}}}}"))]).unwrap();
    has(&lines(&imported), &["ports[0]: OUTER is not set", "volumes[0]: DATA is not set"]);
    let summary = imported.summary.unwrap();
    assert_eq!(summary.optional, ["ADMIN_PASSWORD"]);
    has(&summary.to_string(), &["May be set:    ADMIN_PASSWORD"]);
}

#[test]
fn an_unset_port_is_that_of_the_process_or_stays_unset() {
    let text = "
services:
  web: {image: shop/pages, ports: ['80:80'], environment: {PORT: $PORT}}
  api: {build: api, ports: ['8000:3000'], environment: {PORT: $PORT}, command: serve --port=$PORT}
  job: {build: job, environment: {PORT: $JOB_PORT}}
";
    let (file, _) = import(&[("compose.yaml", text)]);
    let ports = ["web", "api", "job"].map(|name| file["processes"][name]["env"]["PORT"].clone());
    assert_eq!(ports, ["${COMPOSE_PORT-}", "3000", "${JOB_PORT-}"].map(|port| json!(port)));
    assert_eq!(file["processes"]["api"]["args"], json!(["serve", "--port=3000"]));
    assert_eq!(file["config"], json!(null));
}
