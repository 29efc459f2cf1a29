use std::path::Path;

use crate::api::App;
use serde_json::{Value, json};

use crate::settings_file::{File, apply, find, outline, parse};
use bko_base::fault::Fault;

#[test]
fn faults_have_a_line_and_a_suggestion() {
    for (text, line, want) in [
        ("name: a\nproceses: {}", 2, "proceses: unknown key; did you mean \"processes\"?"),
        ("processes:\n  web:\n    replica: 2", 3, "processes.web.replica: unknown key; did you mean \"replicas\"?"),
        ("env:\n- name: A\n- name: B\n  valeu: b", 4, "env.1.valeu: unknown key; did you mean \"value\"?"),
        ("processes:\n  web:\n    port: x", 3, "processes.web.port: expected a whole number, found \"x\""),
        ("env:\n  A: 1.5\n  V: 1.10", 3, "env.V: YAML reads this as 1.1; put it in quotes"),
        ("build: {env: {A: true, H: 0x1F}}", 1, "build.env.H: YAML reads this as 31; put it in quotes"),
        ("env: [A=1]", 1, "env: expected lines such as `NAME: value`, not a list of NAME=value"),
        ("processes:\n  web: node a.js", 2, "processes.web: expected a mapping; put the line under its key `command`"),
        ("projet: a", 1, "projet: unknown key; did you mean \"project\"?"),
        ("processes: {web: {memroy: 1Gi}}", 1, "processes.web.memroy: unknown key; did you mean \"memory\"?"),
        ("name: a\nproject: b", 2, "project: the app is also named \"a\"; keep one of the two"),
        (
            "processes:\n  a-b: {}\n  a_b: {}",
            3,
            "processes.a_b: another process type is also named \"a-b\"; rename one",
        ),
        (
            "processes:\n  web:\n    command: [a, 1.10]",
            3,
            "processes.web.command.1: YAML reads this as 1.1; put it in quotes",
        ),
        (
            "processes:\n  web:\n    command: a\n    args: [b]",
            4,
            "processes.web.args: add these arguments to command, or write command as a list",
        ),
        (
            "processes:\n  web:\n    cpu: 1\n    resources: {limits: {cpu: 2}}",
            3,
            "processes.web.cpu: is also set in resources.limits; keep one of the two",
        ),
        (
            "subPath: a\nbuild: {context: ..}",
            2,
            "build.context: subPath also sets the folder to build; keep one of the two",
        ),
        (
            "maintenance: true",
            1,
            "maintenance: a deploy does not change maintenance mode; use `bko-install app maintenance on`",
        ),
        ("tls:\n- host: a.test\n  isuer: acme", 3, "tls.0.isuer: unknown key; did you mean \"issuer\"?"),
        (
            "config:\n  KEY: canary",
            2,
            "config.KEY: expected `{generate: true}` or `{required: true}`; a value belongs in env, or in `app config set`",
        ),
        ("config: {KEY: {requierd: true}}", 1, "config.KEY.requierd: unknown key; did you mean \"required\"?"),
        ("name: a\nimage: b", 2, "image: unknown key"),
    ] {
        assert_eq!(parse("f", text).unwrap_err(), Fault::at("f", line, want));
    }
}

#[test]
fn maps_defaults_and_empty_keys_are_read() {
    let text = "env: {A: 1, B: }\nbuild: {env: {C: c}}\nglobals: {disabled: false}\nallow:\nprocesses: {worker: }";
    let env = json!([{"name": "A", "value": "1"}, {"name": "B"}]);
    let want = json!({"build": {"env": [{"name": "C", "value": "c"}]}, "processes": {"worker": {}}, "env": env});
    assert_eq!(json!(parse("f", text).unwrap().settings), want);
}

#[test]
fn the_settings_of_the_edge_are_read() {
    let want = json!({
        "processes": {"web": {"protocol": "h2c", "sleep": {"after": "10m", "resuming": "page"}}},
        "domains": ["a.test"], "tls": [{"host": "a.test", "secretName": "own"}],
    });
    assert_eq!(json!(parse("f", &want.to_string()).unwrap().settings), want);
}

#[test]
fn the_file_replaces_settings_but_keeps_scale_and_size() {
    let mut app: App = bko_base::json::from_value(&json!({
        "metadata": {},
        "spec": {"id": "i", "domains": ["old.example.com"], "processes": {
            "web": {"port": 1, "replicas": 3, "size": "small"},
            "worker": {"replicas": 2},
            "clock": {"command": ["tick"], "replicas": 1},
            "wrker": {"replicas": 2},
        }},
        "status": {"processes": {"web": {}, "worker": {}, "clock": {}}},
    }))
    .unwrap();
    apply(&parse("f", "processes: {web: {size: tiny}}").unwrap().settings, &mut app);
    let processes = json!({"web": {"replicas": 3, "size": "tiny"}, "worker": {"replicas": 2}});
    assert_eq!(json!(app.spec), json!({"id": "i", "processes": processes}));
}

#[test]
fn the_file_replaces_config_vars_that_are_needed_and_the_compatibility() {
    let mut app = App::default();
    let want = json!({"config": {"KEY": {"generate": true}}, "compatibility": "heroku"});
    apply(&parse("f", &want.to_string()).unwrap().settings, &mut app);
    assert_eq!(json!(app.spec), want);
    apply(&parse("f", "name: a").unwrap().settings, &mut app);
    assert_eq!(json!(app.spec), json!({}));
}

#[test]
fn an_empty_list_of_bindings_detaches_nothing_and_says_so() {
    let mut app = App::default();
    apply(&parse("f", "bindings: [{kind: Postgres, name: db}]").unwrap().settings, &mut app);
    let file = parse("f", "bindings: []").unwrap();
    apply(&file.settings, &mut app);
    assert_eq!(app.spec.bindings.len(), 1);
    assert!(file.warnings[0].message.contains("`app detach`"), "{:?}", file.warnings);
}

#[test]
fn only_a_file_that_names_the_access_changes_it() {
    for (text, want) in [
        ("name: a", json!("authenticated")),
        ("access:", json!("authenticated")),
        ("access: identified", json!("identified")),
        ("access: public", Value::Null),
    ] {
        let mut app: App = bko_base::json::from_value(
            &json!({"metadata": {}, "spec": {"access": "authenticated"}, "status": {"latestRelease": 1}}),
        )
        .unwrap();
        apply(&parse("f", text).unwrap().settings, &mut app);
        assert_eq!(json!(app.spec.access), want, "{text}");
    }
    assert!(parse("f", "access: private").is_err());
}

/// Files in the shapes that users of shpyrd write.
const EXAMPLES: [(&str, &str); 4] = [
    ("service", include_str!("../examples/service.yaml")),
    ("static", include_str!("../examples/static.yaml")),
    ("catalog", include_str!("../examples/catalog.yaml")),
    ("workers", include_str!("../examples/workers.yaml")),
];

/// The name, the settings, and the line and key of each warning.
fn understood(file: &File) -> Value {
    let warning = |one: &Fault| format!("{} {}", one.line.unwrap(), one.message.split(':').next().unwrap());
    json!([file.name, file.settings, Vec::from_iter(file.warnings.iter().map(warning))])
}

#[test]
fn the_keys_of_shpyrd_are_read_or_warned_of() {
    let web = json!({"size": "shared-m", "healthCheck": {"path": "/up"}});
    let env = json!([{"name": "RAILS_ENV", "value": "production"}, {"name": "WEB_CONCURRENCY", "value": "2"}]);
    let large = json!({"port": 4000, "size": "shared-xl", "resources": {"limits": {"cpu": "0.5", "memory": "4Gi"}}});
    let want = [
        json!(["shop", {"processes": {"web": web}, "env": env, "globals": {"disabled": true}, "allow": ["billing"]},
            ["14 allow.1"]]),
        json!(["site", {"build": {"buildpacks": ["nginx"], "env": [{"name": "BP_WEB_SERVER_ROOT", "value": "dist"}]}},
            ["3 build.stack", "5 build.workspace", "6 build.builder"]]),
        json!([null, {"build": {"strategy": "dockerfile"}, "processes": {"web": large}}, ["1 catalog"]]),
        json!(["queue", {"build": {"root": true}, "processes": {
            "mail-worker": {"command": ["send", "-c", "$QUEUE"]},
            "release": {"command": ["sh", "-c", "$MIGRATE"]},
            "web": {"command": ["httpd", "-p", "$PORT", "-n", "4"]},
        }}, ["8 processes.mail_worker.command.2", "7 processes.mail_worker"]]),
    ];
    for ((name, text), want) in EXAMPLES.into_iter().zip(want) {
        assert_eq!(understood(&parse(name, text).unwrap()), want);
    }
}

#[test]
fn a_string_as_command_is_a_line_of_a_procfile() {
    let line = "serve --port $PORT && echo $(date) $$";
    let file =
        parse("f", &format!("processes:\n  web:\n    command: {line}\n    healthCheck: {{command: test -e up}}"));
    let web = &file.unwrap().settings.processes["web"];
    assert_eq!(web.command, ["/bin/sh", "-c", "serve --port $PORT && echo $$(date) $$$$"]);
    assert_eq!(web.health_check.as_ref().unwrap().command, ["/bin/sh", "-c", "test -e up"]);
}

#[test]
fn a_file_is_the_same_however_it_was_saved() {
    for (name, plain) in EXAMPLES {
        let windows = format!("\u{feff}{}", plain.replace('\n', "\r\n"));
        let wide = |bytes: fn(u16) -> [u8; 2]| windows.encode_utf16().flat_map(bytes).collect::<Vec<_>>();
        for bytes in [windows.clone().into_bytes(), wide(u16::to_le_bytes), wide(u16::to_be_bytes)] {
            let file = parse(name, &bko_base::text::of_file(bytes).unwrap()).unwrap();
            assert_eq!(understood(&file), understood(&parse(name, plain).unwrap()));
        }
    }
}

#[test]
fn what_is_passed_over_is_told() {
    let found = |files: &[(&str, &str)]| {
        let load = |name: &str| files.iter().find(|file| file.0 == name).map(|file| Ok(file.1.to_owned()));
        let found = find(Path::new("."), load);
        found.map(|(file, notes)| (file.map(|file| file.place).unwrap_or_default(), notes.join("\n")))
    };
    for (text, key) in [("runtime: custom\nenv: flex", "runtime"), ("apiVersion: {{ .v }}\n---\nkind: a", "apiVersion")]
    {
        let note = format!("app.yaml is ignored: its key \"{key}\" shows that it belongs to another platform");
        assert_eq!(found(&[("app.yaml", text), ("shpyrd.yml", "")]), Ok(("shpyrd.yml".into(), note)));
        assert_eq!(found(&[("app.yaml", text), ("shpyrd.yaml", "")]), Ok(("shpyrd.yaml".into(), String::new())));
        assert!(found(&[("shpyrd.yaml", text)]).is_err());
    }
    let note = "warning: shpyrd.yml is ignored, because app.yaml takes precedence";
    assert_eq!(found(&[("app.yaml", "name: a"), ("shpyrd.yml", "")]), Ok(("app.yaml".into(), note.into())));
    for ours in ["proceses: {}", "image: a\nprocesses: {}"] {
        assert!(found(&[("app.yaml", ours)]).unwrap_err().contains("unknown key"), "{ours}");
    }
}

#[test]
fn keys_that_begin_with_x_hold_anchors() {
    let text = "x-closed: &closed {access: authenticated}\nx-small: &small {size: tiny}\n<<: *closed\nprocesses: {web: *small}";
    let want = json!({"processes": {"web": {"size": "tiny"}}, "access": "authenticated"});
    assert_eq!(json!(parse("f", text).unwrap().settings), want);
    assert_eq!(outline("f", text).unwrap().unwrap().unread, ["processes"]);
}

#[test]
fn a_time_without_a_unit_or_in_days_is_told_the_form() {
    for (text, want) in [
        ("processes: {job: {timeout: 300}}", "such as 5m or 1h30m, found 300"),
        ("processes: {web: {sleep: {after: 300}}}", "such as 5m or 1h30m, found 300"),
        ("processes: {web: {healthCheck: {interval: '10'}}}", "such as 5m"),
        ("rollout: {deadline: 600}", "rollout.deadline: expected a duration"),
        ("build: {timeout: 1d12h}", "d is not a supported unit, so write a day as 24h"),
    ] {
        let said = super::parse("f", text).err().unwrap().message;
        assert!(said.contains(want), "{said}");
    }
    assert!(super::parse("f", "build: {timeout: 1h30m}").is_ok());
}
