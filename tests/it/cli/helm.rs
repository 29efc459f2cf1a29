//! Values are given as to Helm.

use serde_json::{Value, json};

use super::{bash, stderr};

/// Runs `profile show` with these flags in a folder with some files, and `stdin` as its standard input.
fn show(flags: &str, stdin: &str) -> std::process::Output {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in [
        ("a", "server: {replicas: 3, podAnnotations: {team: ci}}"),
        ("b", "server: {replicas: 4}"),
        ("c,d", "server: {replicas: 5}"),
    ] {
        std::fs::write(folder.path().join(name), text).unwrap();
    }
    bash(&format!("cd {:?} && $BKO profile show --image r/i:1 --json {flags} <<<'{stdin}'", folder.path()))
}

fn value(flags: &str, name: &str) -> Value {
    let output = show(flags, "server: {replicas: 6}");
    assert!(output.status.success(), "{flags}: {}", stderr(&output));
    let shown: Value = serde_json::from_slice(&output.stdout).unwrap();
    shown["values"].as_array().unwrap().iter().find(|it| it["name"] == name).unwrap()["value"].clone()
}

#[test]
#[ignore = "needs bash; run make test"]
fn files_come_with_commas_and_from_standard_input() {
    for (flags, want) in
        crate::sample([("-f a,b", 4), ("-f b,a", 3), ("-f c,d", 5), ("-f -", 6), ("-f a,-", 6), ("-f - -f b", 4)])
    {
        assert_eq!(value(flags, "server.replicas"), want, "{flags}");
    }
    assert_eq!(value("-f a,b", "server.podAnnotations"), json!({"team": "ci"}));
    let said = stderr(&show("-f a,nope", ""));
    assert!(said.contains("nope: cannot read the file") && !said.contains("a,nope"), "{said}");
}

#[test]
#[ignore = "needs bash; run make test"]
fn set_string_guesses_no_type_and_wins_over_set() {
    let scheduling = value("--set-string daemon.scheduling.nodeSelector.gpu=true", "daemon.scheduling");
    assert_eq!(scheduling["nodeSelector"]["gpu"], "true");
    let both = "--set-string server.podAnnotations.a=null,server.podAnnotations.b=007 --set server.podAnnotations.b=1";
    assert_eq!(value(both, "server.podAnnotations"), json!({"a": "null", "b": "007"}));
    assert_eq!(value("--set-string server.replicas=3", "server.replicas"), 3);
    assert!(stderr(&show("--set-string server.replicas=x", "")).contains("--set-string server.replicas"));
}

#[test]
#[ignore = "needs bash; run make test"]
fn a_number_in_the_place_of_a_text_is_told_to_take_quotes() {
    let said = stderr(&show("-f -", "server: {podAnnotations: {commit: 1443e5}}"));
    assert!(said.contains("standard input:1") && said.contains("expected a string in quotes"), "{said}");
}
