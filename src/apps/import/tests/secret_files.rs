//! A secret file of a stack becomes a config var, and a secret that stays in the settings is named.

use serde_json::json;

use super::{has, import};

#[test]
fn a_secret_file_becomes_a_required_config_var() {
    let text = "
services:
  job: {image: job, secrets: [signing, absent], volumes: ['./.env:/app/.env:ro', './tls/a.pem:/a.pem', './b.pem:/b.pem']}
  other: {image: job, secrets: [signing], volumes: ['./old/a.pem:/a.pem']}
secrets: {signing: {file: ./signing.txt}, absent: {file: /etc/shop/absent}}
";
    let key = "-----BEGIN EC PRIVATE KEY-----\ns3cr3t\n-----END EC PRIVATE KEY-----\n";
    let (file, notes) = import(&[
        ("compose.yaml", text),
        ("signing.txt", "s3cr3t"),
        (".env", "API_TOKEN=s3cr3t"),
        ("tls/a.pem", key),
        ("old/a.pem", key),
        ("b.pem", "-----BEGIN CERTIFICATE-----\n"),
    ]);
    let held = |path: &str, content: &str| json!({"path": path, "expand": true, "content": content});
    let signing = held("/run/secrets/signing", "${FILE_SIGNING}");
    let want = json!([
        held("/app/.env", "${FILE_ENV}"), held("/a.pem", "${FILE_A_PEM}\n"), {"path": "/b.pem", "source": "b.pem"},
        signing, held("/run/secrets/absent", "${FILE_ABSENT}"),
    ]);
    assert_eq!(file["processes"]["job"]["files"], want);
    assert_eq!(file["processes"]["other"]["files"], json!([held("/a.pem", "${FILE_A_PEM_2}\n"), signing]));
    let required = file["config"].as_object().unwrap().values().filter(|var| var["required"] == true);
    assert_eq!(required.count(), 5, "{file}");
    has(&format!("{file}{notes}"), &["app config set FILE_SIGNING=\"$(cat signing.txt)\""]);
}

#[test]
fn a_secret_in_a_command_or_in_a_file_of_settings_is_named() {
    for (keys, named) in [
        ("command: [serve, --admin-password, s3cr3t]", "job.command"),
        ("command: 'serve --requirepass ${WORD:-s3cr3t}'", "job.command"),
        ("entrypoint: [send, 'amqp://me:s3cr3t@queue']", "job.entrypoint"),
        ("healthcheck: {test: 'ping --password=s3cr3t'}", "job.healthcheck.test"),
        ("volumes: ['./app.yml:/app.yml']", "job.volumes[0]"),
        ("command: [serve, --password, '${WORD:?}'], volumes: ['./plain.yml:/app.yml']", ""),
    ] {
        let text = format!("services: {{job: {{image: job, {keys}}}}}");
        let files =
            [("compose.yaml", text.as_str()), ("app.yml", "mail:\n  password: s3cr3t"), ("plain.yml", "title: Shop")];
        let notes = import(&files).1;
        assert_eq!(notes.contains("seems to contain a secret"), !named.is_empty(), "{keys}: {notes}");
        has(&notes, &[named]);
    }
}

#[test]
fn a_secret_is_known_by_its_use_or_its_content() {
    let text = "
services:
  job: {image: job, secrets: [db], volumes: ['./users:/users', './secrets.yaml:/app.yaml']}
secrets: {db: {environment: DB}}
";
    let files =
        [("compose.yaml", text), (".env", "DB=s3cr3t"), ("users", "ann:$apr1$s3cr3t"), ("secrets.yaml", "a: s3cr3t")];
    let (file, notes) = import(&files);
    let contents =
        Vec::from_iter(file["processes"]["job"]["files"].as_array().unwrap().iter().map(|one| &one["content"]));
    assert_eq!(contents, ["${FILE_USERS}", "${FILE_SECRETS_YAML}", "${DB}"]);
    has(&format!("{file}{notes}"), &[]);
}
