//! Edits of `values.yaml`, what is rendered from it, and the recorded promotions of the reference.

use bko_delivery_core::policy::Policy;
use bko_delivery_core::promotion::Promotion;
use bko_delivery_core::tree::render::render;
use bko_delivery_core::tree::values::with_pin;
use bko_delivery_core::tree::{Files, Pin, Place};
use serde_json::{Value, json};

fn pin(version: &str, digest: &str) -> Pin {
    Pin { version: version.to_owned(), digest: Some(digest.to_owned()) }
}

/// Entries that tempt an editor. `N` becomes a number, so that keys differ.
const NOISE: [&str; 13] = [
    "# appVersion: 0.0.1 größer 日本 🙂",
    "",
    "aN: &xN {appVersion: 1.10, digest: 'é'}\nbN: *xN",
    "aN: &xN\n    digest: old   # nested\nbN:\n  <<: *xN",
    "aN: |\n  appVersion: 7\n\n  digest: ü日",
    "aN: >-\n  folded 🙂\n  text",
    "aN: \"two\n  digest: lines ß\"",
    "aN:\n- appVersion\n- digest: 1",
    "aN: appVersion",
    "äN:   plain é   ",
    "aN: [yes, 0x1F90, 2026-03-14, \"1.10\"]",
    "aN:",
    "appVersionN: 'it''s'\t# tab",
];

/// A file with the holes `<V>` and `<D>`, so that the expected bytes do not come from the editor.
fn template(random: &mut fastrand::Rng) -> String {
    let noise = |index: usize| NOISE[random.usize(..NOISE.len())].replace('N', &index.to_string());
    let mut entries: Vec<String> = (0..6).map(noise).collect();
    entries.truncate(random.usize(..7));
    for (key, hole) in [("appVersion", "<V>"), ("digest", "<D>")] {
        let mut pick = |options: &[&'static str]| options[random.usize(..options.len())];
        let (around, quote) = (pick(&["", "", "\""]), pick(&["", "'", "\""]));
        let gap = pick(&[": ", ":    ", " : ", ":\n  ", ": &pin ", ": !!str ", ": # ö\n  "]);
        let entry =
            format!("{around}{key}{around}{gap}{quote}{hole}{quote}{}", pick(&["", "  ", "  # by 'promotion' ✓"]));
        entries.insert(random.usize(..=entries.len()), entry);
    }
    let start = ["", "", "---\n", "\u{feff}", "# head\n---\n"][random.usize(..5)];
    let text = [start, &entries.join("\n"), ["", "\n", "\n\n", "\n...\n"][random.usize(..4)]].concat();
    if random.bool() { text.replace('\n', "\r\n") } else { text }
}

#[test]
fn nothing_but_the_two_scalars_changes() {
    for seed in 0..bko_testkit::repetitions(10_000) {
        let template = template(&mut fastrand::Rng::with_seed(seed as u64));
        let filled = |version, digest| template.replace("<V>", version).replace("<D>", digest);
        let before = filled(["1.10", "0.9.0", "latest"][seed % 3], "sha256:0");
        let after = with_pin("f", &before, &pin("2.0.0-rc.1+b", "sha256:abc"));
        assert_eq!(after, Ok(filled("2.0.0-rc.1+b", "sha256:abc")), "{before:?}");
    }
}

#[test]
fn what_is_missing_is_added_in_the_style_of_the_file() {
    for (before, after) in [
        ("", "appVersion: \"1.10\"\ndigest: sha256:a\n"),
        ("# only", "# only\nappVersion: \"1.10\"\ndigest: sha256:a\n"),
        ("---\n  a: |\n    x", "---\n  appVersion: \"1.10\"\n  digest: sha256:a\n  a: |\n    x"),
        ("a: 1\r\nappVersion: '1' # c", "a: 1\r\nappVersion: '1.10' # c\r\ndigest: sha256:a"),
        ("digest: # c\nappVersion: ~\n", "digest: sha256:a # c\nappVersion: \"1.10\"\n"),
        ("a: &v x\nappVersion: *v\ndigest: ''", "a: &v x\nappVersion: \"1.10\"\ndigest: 'sha256:a'"),
        ("{}\n", "{appVersion: \"1.10\", digest: \"sha256:a\"}\n"),
        ("{a: 1}", "{appVersion: \"1.10\", digest: \"sha256:a\", a: 1}"),
    ] {
        assert_eq!(with_pin("f", before, &pin("1.10", "sha256:a")).as_deref(), Ok(after));
    }
    for bad in
        ["appVersion: [", "appVersion: [1]", "appVersion: |\n  1\n", "- a", "a: 1\n---\nb: 2", "digest: a\ndigest: b"]
    {
        assert!(with_pin("f", bad, &pin("1.10", "sha256:a")).is_err(), "{bad}");
    }
}

fn spec(values: Option<&str>) -> Result<Value, String> {
    let policy = Policy::parse("environments: [{name: dev, registry: registry.example.org/data}]").unwrap();
    let files = Files { values: values.map(str::to_owned), ..Files::default() };
    let pin = pin("1.0.0", &format!("sha256:{:064}", 0));
    let rendered = render(&policy.environments[0], &Place::new("dev", "c0", "a"), &files, None, &pin);
    rendered.map(|rendered| rendered.object["spec"].clone()).map_err(|faults| faults.to_string())
}

#[test]
fn values_become_the_spec_or_a_fault_at_their_line() {
    let made =
        spec(Some("x: &x {cpu: 2, memory: 1Gi}\nresources: {limits: {<<: *x, memory: 2Gi}}\nschedule: 0 2 * * *"))
            .unwrap();
    assert_eq!(made["resources"], json!({"limits": {"cpu": "2", "memory": "2Gi"}}));
    assert_eq!(made["schedule"], json!({"cron": "0 2 * * *"}));
    for line in [
        "registry: elsewhere.example.org",
        "cell: prod",
        "package: {name: b}",
        "mode: fast",
        "replicas: -1",
        "timeout: 1d",
        "schedule: 61 * * * *",
        "resources: {limit: {}}",
        "resources: {limits: {cpu: much}}",
        "livenessProbe: {exec: {command: [a]}, tcpSocket: {port: 1}}",
        "readinessProbe: {tcpSocket: {port: 70000}}",
        "nonRetryableExitCodes: [0]",
    ] {
        let said = spec(Some(&format!("backoffLimit: 1\n{line}"))).unwrap_err();
        assert!(said.contains(&format!("values.yaml:2: {}", line.split(':').next().unwrap())), "{said}");
    }
}

#[test]
fn a_number_that_becomes_text_keeps_its_spelling() {
    let values = "note: é 1.0\nreplicas: &n 0x2\npodLabels: {version: 1.10, n: *n, on: true}\nenv:\n  A: &a 1e3\n  B: 007\n  C: *a\n";
    let spec = spec(Some(values)).unwrap();
    assert_eq!(
        (&spec["replicas"], &spec["podLabels"]),
        (&json!(2), &json!({"version": "1.10", "n": "0x2", "on": "true"}))
    );
    assert_eq!(
        spec["env"],
        json!([{"name": "A", "value": "1e3"}, {"name": "B", "value": "007"}, {"name": "C", "value": "1e3"}])
    );
}

#[test]
fn names_are_those_of_the_reference_and_its_files_are_read() {
    let recorded: Value = serde_json::from_str(include_str!("../../../vectors/promotion.json")).unwrap();
    for case in &recorded["cases"].as_array().unwrap()[..7] {
        let word = |index: usize| case["arguments"][index].as_str().unwrap();
        let place = Place::new(word(4), "c0", word(1));
        let promotion = Promotion { place, pin: pin(word(2), "sha256:a"), previous: None, rollback: false };
        let branch = case["branch"].as_str().unwrap();
        let time = format!("{}Z", branch.rsplit('/').next().unwrap().replace('-', "T"));
        assert_eq!(promotion.branch(time.parse().unwrap()), branch);
        assert_eq!(promotion.place.values(), case["file"]);
        assert_eq!(promotion.message().lines().next(), case["commitMessage"].as_str());
        assert_eq!(promotion.title(), case["pullRequest"]["title"]);
        assert_eq!(json!(promotion.labels()), case["labels"]);
        let [mut before, mut after] = ["before", "after"].map(|file| spec(case[file].as_str()).unwrap());
        // The reference writes the file anew, and changes the spelling of numbers and dates.
        assert_eq!(before["env"].take().as_array().map(Vec::len), after["env"].take().as_array().map(Vec::len));
        assert_eq!(before, after);
    }
}
