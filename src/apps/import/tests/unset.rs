//! A variable that `.env` does not set stays a config var in a stack, or is named.

use serde_json::json;

use super::{has, import};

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
    let want = json!({"SITE": "${SITE:-}", "MAIL_PASSWORD": "${MAIL_PASSWORD:-}", "COMPOSE_ALLOWED": "${ALLOWED}"});
    assert_eq!(job["env"], want);
    assert_eq!(Vec::from_iter(file["config"].as_object().unwrap().keys()), ["ALLOWED"]);
    has(&notes, &["FLAGS is not set, so it is left out", "MORE is not set", "DEBUG has no value"]);
}
