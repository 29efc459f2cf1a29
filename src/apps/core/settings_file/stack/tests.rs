use serde_json::{Value, json};

use super::*;
use crate::api::{App, BuildSettings, ProcessBuilds, Source};
use crate::settings_file::source::SourceFile;
use crate::settings_file::{apply, outline, parse};

const WITH_SOURCE: &str =
    "processes:\n  my_proxy:\n    files:\n    - {path: /a, content: 1}\n    - path: /b\n      source: conf/b";

fn settings(text: &str) -> AppSpec {
    parse("f", text).unwrap().settings
}

fn app(spec: Value, running: Value) -> App {
    bko_base::json::from_value(&json!({"metadata": {}, "spec": spec, "status": {"processes": running}})).unwrap()
}

#[test]
fn every_field_of_a_stack_reaches_the_app_and_goes_with_its_line() {
    let file = json!({
        "processes": {"db": {
            "image": "mongo:8", "env": {"A": "${KEY}", "EMPTY": ""}, "user": "999:999", "workingDir": "/srv",
            "files": [{"path": "/init.sh", "content": "a\n", "expand": true, "executable": true}],
            "sharedMemory": "256Mi", "hostNames": ["mongo"], "after": ["other"], "once": true,
            "sites": {"admin": {"port": 81, "access": "authenticated", "domains": ["a.test"]}},
            "publicPorts": [{"port": 53, "target": 5353, "transport": "udp"}],
            "volumes": [{"name": "data", "path": "/data", "subPath": "db", "readOnly": true, "fill": false}],
        }},
        "config": {
            "KEY": {"generate": true, "format": "base64", "length": 32},
            "JWT": {"generate": true, "token": {"signedWith": "KEY", "claims": "{}"}},
        },
        "volumes": {"data": {"size": "1Gi", "stopForBackup": true}},
    });
    let mut app = App::default();
    apply(&settings(&file.to_string()), &mut app);
    assert_eq!(json!(app.spec), file);
    assert!(outline("f", &file.to_string()).is_ok());
    apply(&settings("processes: {db: {image: mongo}}"), &mut app);
    assert_eq!(json!(app.spec), json!({"processes": {"db": {"image": "mongo"}}}));
}

#[test]
fn plain_yaml_values_become_text() {
    let read = settings(
        "processes:\n  db:\n    user: 999\n    env: {PORT: 80, DEBUG: true, EMPTY: }\n\
         config:\n  JWT: {generate: true, token: {signedWith: KEY, claims: {role: anon}}}",
    );
    let want = json!({"user": "999", "env": {"PORT": "80", "DEBUG": "true", "EMPTY": ""}});
    assert_eq!(json!(read.processes["db"]), want);
    assert_eq!(json!(read.config["JWT"])["token"]["claims"], r#"{"role":"anon"}"#);
}

#[test]
fn a_fault_of_a_stack_names_its_key() {
    for (process, want) in [
        ("env: [A=1]", "processes.db.env: expected lines such as"),
        ("env: {V: 1.10}", "processes.db.env.V: YAML reads this as 1.1"),
        ("files: [{path: /a, source: a, content: b}]", "processes.db.files.0.source: content also gives"),
        ("files: [{path: /a, source: ../a}]", "processes.db.files.0.source: expected a file inside"),
        ("files: [{path: /a, source: /a}]", "processes.db.files.0.source: expected a file inside"),
        ("files: [{path: /a, sorce: a}]", "processes.db.files.0.sorce: unknown key; did you mean \"source\"?"),
    ] {
        let said = parse("f", &format!("processes:\n  db:\n    {process}")).unwrap_err().message;
        assert!(said.starts_with(want), "{said}");
    }
}

#[test]
fn a_source_is_read_byte_for_byte() {
    let mut file = parse("f", WITH_SOURCE).unwrap();
    file.read_sources(|path| (path == "conf/b").then(|| Ok("\u{feff}b\r\n".into()))).unwrap();
    let want = json!([{"path": "/a", "content": "1"}, {"path": "/b", "content": "\u{feff}b\r\n"}]);
    assert_eq!(json!(file.settings.processes["my-proxy"].files), want);
    assert!(SourceFile::new("", file).is_ok());
    assert!(SourceFile::new("", parse("f", WITH_SOURCE).unwrap()).unwrap_err().contains("have not been read"));
}

#[test]
fn a_source_must_be_a_small_text_file() {
    for (bytes, want) in [
        (None, "is not a file"),
        (Some(vec![0xff]), "is not text"),
        (Some(vec![0]), "is not text"),
        (Some(vec![b'a'; validate::LARGEST_FILE + 1]), "is larger than 256 KiB"),
    ] {
        let fault = parse("f", WITH_SOURCE).unwrap().read_sources(|_| bytes.clone().map(Ok)).unwrap_err();
        let start = format!("f:6: processes.my-proxy.files.1.source: \"conf/b\" {want}");
        assert!(fault.to_string().starts_with(&start), "{fault}");
    }
}

#[test]
fn after_follows_a_process_type_that_is_renamed() {
    assert_eq!(settings("processes: {web: {after: [my_db]}, my_db: {}}").processes["web"].after, ["my-db"]);
}

#[test]
fn a_scaled_process_does_not_outlive_its_image() {
    let after = |file: &str| {
        let processes = json!({"web": {"replicas": 2}, "cache": {"image": "redis", "size": "small", "replicas": 2}});
        let mut app = app(json!({"processes": processes}), json!({"web": {}, "cache": {}}));
        apply(&settings(file), &mut app);
        json!(app.spec.processes)
    };
    assert_eq!(after("name: a"), json!({"web": {"replicas": 2}}));
    assert_eq!(after("processes: {db: {image: mongo}}"), json!({"db": {"image": "mongo"}}));
    let once = json!({"cache": {"image": "redis", "once": true, "size": "small"}});
    assert_eq!(after("processes: {cache: {image: redis, once: true}}"), once);
}

#[test]
fn a_file_of_only_images_asks_for_no_build() {
    let is_built = |text: &str| {
        let file = SourceFile::new("", parse("f", text).unwrap()).unwrap();
        file.is_built_by(&Source::default(), &BuildSettings::default(), &ProcessBuilds::default())
    };
    assert!(is_built("processes: {db: {image: mongo}, web: {}}"));
    assert!(!is_built("processes: {db: {image: mongo}}"));
}
