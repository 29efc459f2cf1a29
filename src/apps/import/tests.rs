//! The examples of all formats, and the rules of the frame.
#![expect(clippy::disallowed_methods, reason = "the examples are files")]

mod account;
mod env_examples;
mod env_files;
mod exposure;
mod folders;
mod fresh_clones;
mod hosts;
mod known_secrets;
mod limits;
mod needs;
mod passwords;
mod paths;
mod production;
mod projects;
mod proxies;
mod secret_files;
mod settings;
mod unset;
mod volumes;

use std::path::{Path, PathBuf};

use bko_apps_core::settings_file;
use serde_json::{Value, json};

use super::note::{Kind, Step};
use super::{Imported, Node, Request, choice, sources, translate, unread};

/// Every secret of an example has it.
const CANARY: &str = "s3cr3t";

pub(super) fn with(request: &Request<'_>, files: &[(&str, &str)]) -> Result<Imported, String> {
    let load = |name: &str| files.iter().find(|file| file.0 == name).map(|file| Ok(file.1.as_bytes().to_vec()));
    super::import(request, &load).map(|imported| imported.expect("a foreign file"))
}

pub(super) fn request() -> Request<'static> {
    Request { default_name: "shop", ..Request::default() }
}

pub(super) fn lines(imported: &Imported) -> String {
    let lines = imported.notes.iter().map(|note| format!("{}: {}: {}\n", note.file(), note.key(), note.advice));
    lines.collect()
}

/// The file that these become, and the notes, a line each.
pub(super) fn import(files: &[(&str, &str)]) -> (Value, String) {
    parsed(&request(), files)
}

/// The file and the notes that an import with `--service` produces.
pub(super) fn import_service(service: &str, files: &[(&str, &str)]) -> (Value, String) {
    parsed(&Request { service: Some(service), ..request() }, files)
}

fn parsed(request: &Request<'_>, files: &[(&str, &str)]) -> (Value, String) {
    let imported = with(request, files).unwrap();
    settings_file::parse("shpyrd.yaml", &imported.text).unwrap();
    (bko_base::document::parse_value(&imported.text).unwrap(), lines(&imported))
}

/// Imports `web` of a Compose file with these services, which are in flow style.
fn compose(services: &str) -> (Value, String) {
    import_service("web", &[("compose.yaml", &format!("services: {{{services}}}"))])
}

fn app_json(top: &Value) -> (Value, String) {
    import(&[("app.json", &top.to_string())])
}

#[track_caller]
pub(super) fn has(text: &str, parts: &[&str]) {
    assert!(parts.iter().all(|part| text.contains(part)) && !text.contains(CANARY), "want {parts:?} in:\n{text}");
}

fn examples() -> Vec<PathBuf> {
    let all = std::fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/apps/imports")).unwrap();
    let folders = Vec::from_iter(all.map(|entry| entry.unwrap().path()).filter(|path| path.is_dir()));
    assert!(folders.len() >= 15, "want three of each format: {folders:?}");
    folders
}

fn load(folder: &Path) -> impl Fn(&str) -> Option<std::io::Result<Vec<u8>>> {
    move |name| folder.join(name).exists().then(|| std::fs::read(folder.join(name)))
}

fn leaves(node: &Node<'_>) -> Vec<Vec<Step>> {
    match node.children().as_slice() {
        [] => Vec::from_iter(node.says_something().then(|| node.origin().path)),
        children => children.iter().flat_map(leaves).collect(),
    }
}

fn at<'a>(top: &'a mut Value, path: &[Step]) -> &'a mut Value {
    path.iter().fold(top, |value, step| match step.is_index {
        true => &mut value[step.name.parse::<usize>().unwrap()],
        false => &mut value[&step.name],
    })
}

/// It keeps its type, since a wrong one is named even where the value counts for nothing.
fn change(top: &mut Value, path: &[Step]) {
    let leaf = at(top, path);
    *leaf = match &*leaf {
        Value::Bool(flag) => json!(!flag),
        Value::Number(number) => json!(number.as_i64().unwrap_or(1) * 2 + 1),
        other => json!(format!("x{}", other.as_str().unwrap_or_default())),
    };
}

fn remove(top: &mut Value, path: &[Step]) {
    let (last, above) = path.split_last().unwrap();
    match at(top, above) {
        Value::Array(items) => drop(items.remove(last.name.parse().unwrap())),
        other => drop(other.as_object_mut().unwrap().shift_remove(&last.name)),
    }
}

#[test]
fn each_key_of_each_example_is_carried_over_or_named() {
    let mut lost = Vec::new();
    for folder in examples() {
        let (load, request) = (load(&folder), request());
        let outcome = |imported: Imported| (imported.text, imported.notes);
        let originals = sources(&request, &load).unwrap();
        let whole = outcome(translate(&originals, &request, &load).unwrap());
        for (number, source) in originals.iter().enumerate() {
            for path in leaves(&source.top()) {
                let mut naming = whole.1.iter().filter(|note| note.kind != Kind::Remark && note.file() == source.file);
                let has_effect = |edit: fn(&mut Value, &[Step])| {
                    let mut edited = sources(&request, &load).unwrap();
                    edit(&mut edited[number].value, &path);
                    translate(&edited, &request, &load).map(outcome).as_ref() != Ok(&whole)
                };
                if !naming.any(|note| path.starts_with(&note.origin.path)) && !has_effect(change) && !has_effect(remove)
                {
                    let key = Vec::from_iter(path.iter().map(|step| step.name.as_str())).join(".");
                    lost.push(format!("{}: {key}", folder.join(&source.file).display()));
                }
            }
        }
    }
    assert!(lost.is_empty(), "neither carried over nor named:\n{}", lost.join("\n"));
}

#[test]
fn no_example_shows_a_secret_or_gets_a_warning() {
    for folder in examples() {
        let request = request();
        let imported = super::import(&request, &load(&folder)).unwrap().unwrap();
        has(&format!("{}\n{}{}", folder.display(), imported.text, lines(&imported)), &[]);
        let warnings = settings_file::parse("shpyrd.yaml", &imported.text).unwrap().warnings;
        assert!(warnings.is_empty(), "{}: {warnings:?}", folder.display());
    }
}

#[test]
fn a_key_that_no_reader_knows_is_named_at_any_depth() {
    let top = json!({"adons": ["a"], "env": {"A": {"vaule": "1"}}, "formation": {"web": {"quantity": "many"}}});
    has(
        &app_json(&top).1,
        &["app.json: adons: this key is not", "env.A.vaule: this key is not", "web.quantity: this value is not"],
    );
}

#[test]
fn what_a_deploy_would_refuse_is_named_and_left_out() {
    let (file, notes) = app_json(&json!({
        "env": {"PORT": "80", "A-B": "1", "OK": "1", "DATABASE_URL": "postgres://u:s3cr3t@h/d"},
        "addons": ["heroku-postgresql"],
        "formation": {"web": {"quantity": 5000}},
        "cron": [{"command": "report", "schedule": "each day"}],
    }));
    assert_eq!(
        (&file["env"], &file["processes"], &file["config"]),
        (&json!({"OK": "1"}), &json!({"web": {}}), &Value::Null)
    );
    has(
        &notes,
        &[
            "env.PORT: env: PORT is set by the platform",
            "env.A-B: env: \"A-B\" is not a valid variable name",
            "env.DATABASE_URL: Postgres db gives DATABASE_URL",
            "quantity: processes.web: expected 0 to 1000",
            "cron[0].schedule: processes.cron-1",
            "cron[0].command: its process type was skipped",
        ],
    );
}

#[test]
fn a_secret_is_asked_for_and_never_repeated() {
    let (file, notes) = app_json(&json!({
        "env": {
            "API_TOKEN": {"value": "a-s3cr3t", "description": "such as a-s3cr3t"},
            "AMQP": "amqp://me:s3cr3t@queue",
            "SIGNING": "s3cr3t0123456789abcdef0123456789",
            "A=s3cr3t": "",
            "SESSION_DRIVER": "cookie",
        },
        "cron": [
            {"command": "notify a-s3cr3t", "schedule": "@daily"},
            {"command": "psql postgres://app:$PASS@db", "schedule": "@daily"},
        ],
    }));
    assert_eq!(Vec::from_iter(file["config"].as_object().unwrap().keys()), ["API_TOKEN", "AMQP", "SIGNING"]);
    assert_eq!(file["env"], json!({"SESSION_DRIVER": "cookie"}));
    has(&format!("{file}{notes}"), &["cron[0].command: this seems to contain a secret", "app:$PASS@db"]);
    for (name, text, want) in [
        ("fly.toml", "[env]\nKEY = s3cr3t\n", "fly.toml:2: "),
        ("app.json", "{\"env\": {\n\"KEY\": s3cr3t}}", "app.json:2: expected value"),
        ("heroku.yml", "setup: {config: {KEY: !s3cr3t }}", "heroku.yml: setup: config: KEY: YAML treats"),
    ] {
        has(&with(&request(), &[(name, text)]).err().unwrap(), &[want]);
    }
}

#[test]
fn values_arrive_as_they_are_written() {
    let texts = ["yes", "1.0", "a: b", "a #b", "", " a", "a\nb", "null", "é\u{2028}", "12:30", "*"];
    let env = Value::from_iter(texts.iter().zip(1..).map(|(text, at)| (format!("V{at}"), *text)));
    assert_eq!(app_json(&json!({"env": env})).0["env"], env);
    let (file, _) = import(&[("heroku.yml", "setup:\n  config: {A: 1.10, B: 1.1, C: 0x1F, D: True, E: 022}")]);
    assert_eq!(file["env"], json!({"A": "1.10", "B": "1.1", "C": "0x1F", "D": "True", "E": "022"}));
    assert_eq!(import(&[("heroku.yml", "setup:\r  config:\r    A: 1.10\r")]).0["env"]["A"], "1.10");
    assert_eq!(app_json(&json!({"formation": {"web": {"quantity": 2.0}}})).0["processes"]["web"]["replicas"], 2);
    has(&import(&[("heroku.yml", "run: {web: serve\u{a0}now}")]).1, &["run.web: this contains a no-break"]);
    has(&with(&request(), &[("heroku.yml", "# nothing\n")]).err().unwrap(), &["heroku.yml is empty"]);
    has(&with(&request(), &[("app.json", r#"{"env": {"A": "1", "A": "2"}}"#)]).err().unwrap(), &["A has two values"]);
    assert_eq!(import(&[("app.json", r#"{"env": {"A": "1", "A": "1"}}"#)]).0["env"], json!({"A": "1"}));
}

#[test]
fn the_languages_of_an_early_manifest_are_buildpacks() {
    let (file, _) = import(&[("heroku.yml", "build: {languages: [heroku/go, nodejs]}")]);
    assert_eq!(file["build"], json!({"buildpacks": ["heroku/go", "heroku/nodejs"]}));
}

#[test]
fn an_address_at_heroku_is_pointed_out() {
    has(
        &app_json(&json!({"env": {"URL": {"value": "https://a.herokuapp.com"}}})).1,
        &["env.URL: this refers to a host"],
    );
}

#[test]
fn the_files_of_heroku_are_read_together_and_others_are_named() {
    let files = [
        ("compose.yaml", "services: {web: {build: .}}"),
        ("app.json", r#"{"addons": ["heroku-redis"], "env": {"A": "1"}, "formation": {"mail": {"quantity": 2}}}"#),
        ("heroku.yml", "setup: {addons: [{plan: heroku-redis}], config: {A: 2}}\nrun: {mail: ./send}"),
    ];
    let imported = with(&request(), &files).unwrap();
    assert_eq!(
        (imported.read.join(" "), imported.unread.join(" ")),
        ("app.json heroku.yml".into(), "compose.yaml".into())
    );
    let (file, notes) = import(&files);
    assert_eq!(file["bindings"], json!([{"kind": "Redis", "name": "redis"}]));
    assert_eq!(file["processes"], json!({"mail": {"command": "./send", "replicas": 2}}));
    has(&notes, &["app.json: env.A: env.A already has another value"]);

    let from = ["compose.yaml".to_owned(), "app.json".to_owned()];
    assert_eq!(with(&Request { from: &from[..1], ..request() }, &files).unwrap().unread, ["app.json", "heroku.yml"]);
    has(&with(&Request { from: &from, ..request() }, &files).err().unwrap(), &["can be imported together"]);
    has(&with(&Request { service: Some("web"), ..request() }, &files).err().unwrap(), &["omit --service"]);
}

#[test]
fn a_password_in_a_connection_string_and_a_pepper_are_asked_for() {
    for (name, value) in [
        ("CONN", "Server=x;Uid=sa;Pwd=s3cr3t"),
        ("CONN", "Server=x; PWD = s3cr3t;"),
        ("BLOBS", "AccountName=shop;AccountKey=s3cr3t"),
        ("PEPPER", "s3cr3t"),
        ("HASH_PEPPER", "s3cr3t"),
    ] {
        let (file, notes) =
            app_json(&json!({"env": {name: value}, "cron": [{"command": "notify s3cr3t", "schedule": "@daily"}]}));
        assert_eq!(file["config"], json!({name: {"required": true}}), "{value}");
        has(&format!("{file}{notes}"), &["looks secret"]);
    }
    let env = json!({"CONN": "Server=x;Uid=sa;Pwd=;Pooling=true"});
    assert_eq!(app_json(&json!({"env": env})).0["env"], env);
}

#[test]
fn an_amount_is_no_secret_and_a_password_of_digits_is_one() {
    let env = json!({"MAX_TOKENS": "4096", "TOKEN_LIMIT": "128000", "RSA_KEY_SIZE": "2048"});
    assert_eq!(app_json(&json!({"env": env})).0["env"], env);
    for (name, value) in [("DB_PASSWORD", "4096"), ("API_KEY", "123456"), ("PIN", "4096"), ("API_TOKENS", "abcd,efgh")]
    {
        assert_eq!(app_json(&json!({"env": {name: value}})).0["config"][name]["required"], true, "{name}");
    }
}

#[test]
fn an_app_json_that_seems_to_be_another_tools_is_named() {
    for text in [r#"{"name": "a", "image": "heroku/nodejs"}"#, r#"{"envs": {"A": "1"}}"#] {
        let load = |name: &str| (name == "app.json").then(|| Ok(text.as_bytes().to_vec()));
        assert!(super::import(&request(), &load).unwrap().is_none());
        has(&choice::of_files(&unread(&[], &load)), &["Skipped app.json", "--from app.json"]);
        let files = [("app.json", text), ("compose.yaml", "services: {web: {build: .}}")];
        assert_eq!(with(&request(), &files).unwrap().unread, ["app.json"]);
        let from = ["app.json".to_owned()];
        assert_eq!(with(&Request { from: &from, ..request() }, &files).unwrap().unread, ["compose.yaml"]);
    }
    assert_eq!(choice::of_files(&unread(&[], &|_| None)), "");
}

#[test]
fn a_file_in_place_of_the_name_gets_a_hint() {
    has(choice::of_name("compose.yaml"), &["--from FILE"]);
    has(choice::of_name("My_Shop"), &["app init NAME"]);
}
