//! Generates Compose projects from a seed, with builds, override files, `include`, `extends`, `.env` and mounted files.

use std::collections::BTreeMap;

use fastrand::Rng;
use serde_json::{Map, Value, json};

/// No value of these may be called lost.
pub(super) const HARMLESS: [&str; 7] = ["logging", "restart", "networks", "container_name", "labels", "init", "expose"];

const NAMES: [&str; 4] = ["alpha", "beta", "gamma", "delta"];
/// JSON has no tags, so this text stands for `!reset null`.
const RESET: &str = "@reset";

/// Whether no process can have what this value asks for.
pub(super) fn cannot_work(attribute: &str, value: &Value) -> bool {
    match attribute {
        "privileged" => *value == true,
        "cap_add" => *value == "NET_ADMIN",
        "volumes" => value["source"] == "/var/run/docker.sock",
        _ => ["devices", "group_add", "post_start"].contains(&attribute),
    }
}

fn one_of(random: &mut Rng, choices: &Value) -> Value {
    random.choice(choices.as_array().unwrap()).unwrap().clone()
}

fn some_of(random: &mut Rng, choices: &Value) -> Vec<Value> {
    let mut all = choices.as_array().unwrap().clone();
    random.shuffle(&mut all);
    all.truncate(random.usize(1..=3));
    all
}

/// As a mapping, or as a list of `NAME=value`.
fn pairs(random: &mut Rng, names: &Value, values: &Value) -> Value {
    let names = some_of(random, names);
    let pairs = Vec::from_iter(names.iter().map(|name| (super::text(name), one_of(random, values))));
    if random.bool() {
        return pairs.into_iter().collect();
    }
    let line = |(name, value): (String, Value)| match value {
        Value::Null => name,
        value => format!("{name}={}", super::text(&value)),
    };
    pairs.into_iter().map(line).collect()
}

/// `base` keeps the published ports of the services apart.
fn ports(base: usize) -> Value {
    json!([
        format!("{}:8000", base + 1),
        format!("{}:${{INNER:-3000}}", base + 2),
        format!("{}:8443", base + 3),
        format!("{}:8443/udp", base + 4),
        format!("{}:443", base + 5),
        format!("127.0.0.1:{}:9000", base + 6),
        {"target": 1883, "published": (base + 7).to_string(), "mode": "host"},
        {"target": 53, "published": (base + 8).to_string(), "protocol": "udp", "name": "dns"},
    ])
}

fn volumes() -> Value {
    json!([
        "first:/srv/a",
        "second:/srv/b:ro",
        "third:/srv/${PLACE:-c}",
        "/srv/anonymous",
        "./data:/data",
        "./app.ini:/etc/app.ini",
        "./conf:/etc/app:ro",
        {"type": "volume", "source": "third", "target": "/srv/d", "read_only": true},
        {"type": "bind", "source": "./app.ini", "target": "/opt/app.ini", "bind": {"create_host_path": true}},
    ])
}

/// The keys that one file gives a service. `earlier` are the services that it may depend on.
fn keys(random: &mut Rng, number: usize, earlier: &[&str]) -> Map<String, Value> {
    let values = json!(["plain", "two words", 8, "$$5", "${LEVEL}", "${LEVEL:-info}", "a-${UNSET:-b}", "", null]);
    let mut likely = json!({
        "environment": pairs(random, &json!(["MODE", "LEVEL", "COLOUR", "REGION"]), &values),
        "labels": pairs(random, &json!(["org.example.team", "org.example.tier"]), &json!(["core", "${LEVEL:-x}"])),
        "ports": some_of(random, &ports(10_000 + 100 * number)),
        "volumes": some_of(random, &volumes()),
        "command": one_of(random, &json!(["serve --level ${LEVEL:-info}", ["serve", "${PLACE:-here}", "$$HOME"]])),
    });
    if let Some(name) = random.choice(earlier) {
        let long = json!({*name: {"condition": "service_started", "restart": true}});
        likely["depends_on"] = one_of(random, &json!([[name], long]));
    }
    let occasional = json!({
        "entrypoint": [["/start", "--now"], "/launch -v"],
        "env_file": ["one.env", ["one.env", "two.env"], [{"path": "none.env", "required": false}]],
        "user": ["1000:1000", "${OWNER:-999}"],
        "working_dir": ["/srv", "/srv/${PLACE:-c}"],
        "healthcheck": [{"test": ["CMD", "ping"], "interval": "30s", "retries": 3}, {"test": "ping || exit 1", "timeout": "7s"}],
        "deploy": [{"resources": {"limits": {"memory": "256m"}}}, {"replicas": 1, "update_config": {"parallelism": 2}}],
        "configs": [[{"source": "settings", "target": "/etc/settings.ini"}]],
        "tmpfs": ["/scratch", ["/spool"]],
        "shm_size": ["128m", "1g"],
        "stop_grace_period": ["45s"],
        "expose": [["7000"]],
        "restart": ["always", "unless-stopped"],
        "logging": [{"driver": "json-file", "options": {"max-size": "1m"}}],
        "networks": [["back"], {"back": null, "front": {"priority": 1}}],
        "init": [true],
        "cap_add": [["CHOWN"]],
        "ulimits": [{"nofile": {"soft": 1024, "hard": 2048}}],
    });
    let rare = json!({
        "privileged": [true, false],
        "cap_add": [["NET_ADMIN"]],
        "devices": [["/dev/fuse"]],
        "group_add": [["video"]],
        "post_start": [[{"command": "warm"}]],
        "volumes": [["/var/run/docker.sock:/var/run/docker.sock"]],
    });
    let mut keys = likely.as_object().unwrap().clone();
    keys.retain(|_, _| random.bool());
    for (choices, odds) in [(occasional, 6), (rare, 50)] {
        for (key, values) in choices.as_object().unwrap() {
            keys.extend((random.u8(..odds) == 0).then(|| (key.clone(), one_of(random, values))));
        }
    }
    keys
}

/// The files of a project, by their paths.
pub(super) fn generate(seed: u64) -> BTreeMap<String, String> {
    let random = &mut Rng::with_seed(seed);
    let mut main = json!({
        "services": {},
        "volumes": {"first": {"name": "shared"}, "second": {"name": "shared"}, "third": null},
        "networks": {"back": null, "front": null},
        "configs": {"settings": {"file": "./app.ini"}},
    });
    let (mut bases, mut overrides, mut included) = (Map::new(), Map::new(), Map::new());
    for (number, name) in NAMES.into_iter().enumerate().take(random.usize(1..=NAMES.len())) {
        let mut own = keys(random, number, &NAMES[..number]);
        own.insert("image".into(), format!("example/{name}:${{TAG:-1}}").into());
        own.extend(random.bool().then(|| ("container_name".to_owned(), json!(format!("shop-{name}")))));
        if number == NAMES.len() - 1 {
            // An included file is a project of its own, which knows no name of the main one.
            own.retain(|key, _| !["depends_on", "networks", "configs", "volumes"].contains(&key.as_str()));
            own.insert("volumes".into(), json!(["./app.ini:/etc/app.ini:ro", "./conf:/etc/app:ro"]));
            included.insert(name.into(), own.into());
            continue;
        }
        if random.u8(..3) == 0 {
            let arguments = pairs(random, &json!(["FLAVOUR", "EDITION"]), &json!(["plain", "${LEVEL:-info}"]));
            let context = one_of(random, &json!([".", "./common"]));
            own.insert("build".into(), json!({"context": context, "dockerfile": "Dockerfile", "args": arguments}));
        }
        if random.u8(..3) == 0 {
            bases.insert(format!("base-{name}"), keys(random, number, &[]).into());
            own.insert("extends".into(), json!({"file": "common/base.yaml", "service": format!("base-{name}")}));
        }
        if random.u8(..3) == 0 {
            let mut later = keys(random, number, &NAMES[..number]);
            let removed = random.choice(["ports", "environment", "volumes", "privileged"]).unwrap();
            later.extend(random.bool().then(|| (removed.to_owned(), json!(RESET))));
            overrides.insert(name.into(), later.into());
        }
        main["services"][name] = own.into();
    }
    if !included.is_empty() {
        main["include"] = json!(["extra/compose.yaml"]);
    }
    let mut files = BTreeMap::from([("compose.yaml".to_owned(), main.to_string())]);
    let others = [("common/base.yaml", bases), ("compose.override.yaml", overrides), ("extra/compose.yaml", included)];
    for (path, services) in others.into_iter().filter(|(_, services)| !services.is_empty()) {
        let text = json!({"services": services}).to_string().replace(&format!("\"{RESET}\""), " !reset null");
        files.insert(path.into(), text);
    }
    let dotenv = some_of(random, &json!(["TAG=2.4", "LEVEL=warn", "PLACE=there", "INNER=4000", "OWNER=1001", "MODE="]));
    let dotenv = Vec::from_iter(dotenv.iter().map(super::text)).join("\n");
    files.extend(random.bool().then(|| (".env".to_owned(), dotenv)));
    // Each folder has other contents, which shows a path that is resolved from the wrong one.
    for folder in ["", "common/", "extra/"] {
        for path in ["app.ini", "conf/a.conf", "conf/b.conf"] {
            files.insert(format!("{folder}{path}"), format!("from {folder}{path}\n"));
        }
        files.insert(format!("{folder}Dockerfile"), "FROM example/base\nCMD [\"serve\"]\n".into());
        files.insert(format!("{folder}one.env"), format!("COLOUR=red\nSHAPE=in-{folder}\n"));
        files.insert(format!("{folder}two.env"), "COLOUR=blue\nSIZE=${PLACE:-large}\n".into());
    }
    files
}
