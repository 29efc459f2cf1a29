//! Env files have the values that Compose gives them, and a file that cannot be read stops the import.

use std::io;

use serde_json::{Value, json};

use super::{Imported, Request, has, import, request};

const APP: &[u8] = b"services: {app: {image: 'app:${TAG:-latest}', ports: ['${BIND:-0.0.0.0}:8080:8000']}}";

/// A file without bytes is one that may not be opened.
fn of_bytes(request: &Request<'_>, files: &[(&str, &[u8])]) -> Result<Imported, String> {
    let read =
        |bytes: &[u8]| if bytes.is_empty() { Err(io::ErrorKind::PermissionDenied.into()) } else { Ok(bytes.to_vec()) };
    let load = |name: &str| files.iter().find(|file| file.0 == name).map(|file| read(file.1));
    crate::import::import(request, &load).map(Option::unwrap)
}

fn env_of(keys: &str, files: &[(&str, &str)]) -> Value {
    let text = format!("services: {{job: {{image: job, {keys}}}}}");
    import(&[&[("compose.yaml", text.as_str())], files].concat()).0["processes"]["job"]["env"].clone()
}

#[test]
fn no_line_that_compose_accepts_lets_the_defaults_take_over() {
    let utf_16 = Vec::from_iter("\u{feff}TAG=2.4\r\nBIND=127.0.0.1\r\n".encode_utf16().flat_map(u16::to_le_bytes));
    for dotenv in [
        &b"# R\xe9glages\nTAG=2.4 # \xe9t\xe9\nBIND=127.0.0.1"[..],
        b"TAG=2.4\nERROR_REPORTS\nBIND=127.0.0.1\nLAST",
        b"TAG: 2.4\nexport BIND : '127.0.0.1'\nmy-name=1\nlist[0]=1\n2FA=1",
        b"TAG=1\nTAG=2.4$SUFFIX\nBIND=${ADDRESS:-127.0.0.1}",
        &utf_16,
    ] {
        let beside = ["../shop/compose.yaml".to_owned()];
        for imported in [
            of_bytes(&request(), &[("compose.yaml", APP), (".env", dotenv)]),
            of_bytes(&Request { from: &beside, ..request() }, &[(&beside[0], APP), ("../shop/.env", dotenv)]),
        ] {
            let summary = imported.unwrap().summary.unwrap();
            assert_eq!((summary.images["web"].as_str(), summary.hosts.len()), ("app:2.4", 0), "{dotenv:?}");
        }
    }
}

/// The values are those that `docker compose config` prints.
#[test]
fn each_form_of_a_line_has_the_value_of_compose() {
    for (line, want) in [
        ("A=one # the first", "one"),
        ("A=a#b", "a#b"),
        ("A= #fff", "#fff"),
        ("A=`x y`", "`x y`"),
        ("A=http://a:1/?b=c", "http://a:1/?b=c"),
        (r#"A="a\nb \$Z \\ \q \0101 \"x\"" # c"#, "a\nb $$Z \\ \\q A \"x\""),
        (r"A='a\'b \\ $Z'", r"a'b \\ $$Z"),
        ("A=\"one\n# two\"", "one\n# two"),
        ("Z=1\nZ=2\nA=a\\$Z $$Z", "a\\2 $$Z"),
        ("Z='x' A=y", "y"),
        ("Z=$NONE\nA=${Z:-a}${Z+b}", "ab"),
    ] {
        assert_eq!(env_of("env_file: a.env", &[("a.env", line)])["A"], want, "{line}");
    }
    let raw = env_of("env_file: [{path: a.env, format: raw}]", &[("a.env", "# c\n A=\"q\" $Z # x\nB")]);
    assert_eq!(raw, json!({"A": "\"q\" $$Z # x"}));
}

#[test]
fn an_env_file_reads_dotenv_then_the_environment_then_earlier_files() {
    let files = [(".env", "A=dotenv\nD=d"), ("1.env", "A=1\nB=1\nC=1"), ("2.env", "ALL=$A $B ${C}\nD")];
    let env = env_of("env_file: [1.env, 2.env], environment: {B: own}", &files);
    assert_eq!(env, json!({"A": "1", "B": "own", "C": "1", "ALL": "dotenv own 1", "D": "d"}));
    let built = ("compose.yaml", "services: {web: {build: ., env_file: [1.env, 2.env], environment: {B: own}}}");
    assert_eq!(import(&[&[built], &files[..]].concat()).0["env"], env);
}

#[test]
fn a_value_that_is_made_of_a_secret_is_not_copied() {
    let dotenv = (".env", "TOKEN=s3cr3t-1\nFEED=/feed/$TOKEN\nDB_PASSWORD=s3cr3t$rest");
    let env = env_of("environment: {A: $FEED, B: $DB_PASSWORD}", &[dotenv]);
    assert_eq!(env, json!({"A": "${FEED}", "B": "${DB_PASSWORD}"}));
}

#[test]
fn a_file_that_cannot_be_read_stops_the_import_with_its_name_and_the_reason() {
    let stack = ("compose.yaml", &b"services: {web: {image: a, env_file: a.env}}"[..]);
    let built = ("compose.yaml", &b"services: {web: {build: ., env_file: a.env}}"[..]);
    let stops = |files: &[(&str, &[u8])], why: &str| {
        has(&of_bytes(&request(), files).err().unwrap(), &[&format!("cannot read {}: {why}", files[1].0)]);
    };
    for (bytes, why) in [
        (&b"A=1\nB=s3cr3t\xe9"[..], "line 2: this is not UTF-8"),
        (b"A\0=\x001\0", "line 1: this is not UTF-8"),
        (b"A='1\n2'\n\nB=\"s3cr3t", "line 4: a quote is never closed"),
        (b"A=-----BEGIN KEY-----\ns3cr3t/a+b", "line 2: expected NAME=VALUE"),
        (b"A=s3cr3t${B", "line 1: expected ${NAME}"),
        (b"", "permission denied"),
    ] {
        for (compose, name) in [(stack, ".env"), (stack, "a.env"), (built, ".env"), (built, "a.env")] {
            stops(&[compose, (name, bytes)], why);
        }
    }
    let doubling = format!("A=text\n{}", "A=$A$A\n".repeat(40));
    stops(&[stack, (".env", doubling.as_bytes())], "line 1");
    let render = ("render.yaml", &b"services: [{type: web, name: a, runtime: docker}]"[..]);
    let heroku = ("app.json", &br#"{"env": {"A": "1"}}"#[..]);
    for (file, name) in [(stack, "template.toml"), (built, "Dockerfile"), (render, "Dockerfile"), (heroku, "Procfile")]
    {
        stops(&[file, (name, b"\n# caf\xe9")], "line 2: the file is not UTF-8");
    }
}

#[test]
fn a_mounted_file_that_is_no_text_does_not_become_an_empty_volume() {
    let compose = b"services: {job: {image: job, volumes: ['./tool:/bin/tool']}}";
    let imported = of_bytes(&request(), &[("compose.yaml", compose), ("tool", b"\x7fELF\0")]).unwrap();
    assert!(!imported.text.contains("volumes") && !imported.summary.unwrap().whole, "{}", imported.text);
}

#[test]
fn the_address_of_an_incoming_webhook_is_secret_under_any_name() {
    for (address, is_copied) in [
        ("hooks.slack.com/services/T0/B0/abcdef", false),
        ("discord.com/api/webhooks/12/abcdef", false),
        ("shop.webhook.office.com/webhookb2/abcdef", false),
        ("prod-1.westus.logic.azure.com/workflows/a?sig=abcdef", false),
        ("discord.com/invite/abcdef", true),
    ] {
        let env = env_of("env_file: .env", &[(".env", &format!("CHAT=https://{address}"))]);
        assert_eq!(env.to_string().contains("abcdef"), is_copied, "{address}: {env}");
    }
}
