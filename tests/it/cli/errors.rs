//! Every verb of the command tree fails in the same form for a program.

use std::path::Path;
use std::process::Stdio;

use clap::{Arg, Command};
use futures::StreamExt as _;
use serde_json::{Value, json};

use super::verbs::{tree, verbs};

/// Verbs that get only the wrong flag, with the verbs below them.
#[rustfmt::skip]
const WITHOUT_A_SERVER: [&str; 26] = [
    // They would change this machine.
    "cluster prepare", "cluster setup", "cluster create", "cluster delete", "cluster upgrade",
    // They work on files.
    "export", "profile", "image", "images", "bundle", "key", "logout", "app init", "pkg lint", "pkg build",
    // Their servers are registries, forges and buckets, which tests/servers and tests/host stop.
    "pkg push", "pkg inspect", "pkg pull", "pkg copy", "pkg sign", "pkg verify", "pkg promote", "pkg rollback",
    "s3-lifecycle",
    // They open a browser.
    "dashboard", "cluster dashboard",
];

/// Most of a run is the pause between its attempts.
const PARALLEL_RUNS: usize = 16;

/// A value for an argument that the verb requires.
fn value(arg: &Arg) -> String {
    if let Some(first) = arg.get_possible_values().first() {
        return first.get_name().into();
    }
    let name = arg.get_value_names().and_then(<[_]>::first).map_or("", |name| name.as_str());
    match name {
        "N" | "PORT" => "1",
        "SIZE" => "1Gi",
        "TYPE=N" => "web=1",
        "TYPE=SIZE" => "web=small",
        "KEY" | "KEYS" => "p0000000000000000",
        "EMAIL" | "EMAIL|TEAM" => "ada@example.test",
        "HOST" | "ADDRESS" => "shop.example.test",
        "URL" => "https://logs.example.test",
        "FILE" => "file",
        _ => "x",
    }
    .into()
}

fn required(verb: &Command) -> Vec<String> {
    let word = |arg: &Arg| arg.get_long().map_or_else(|| value(arg), |long| format!("--{long}={}", value(arg)));
    verb.get_arguments().filter(|arg| arg.is_required_set()).map(word).collect()
}

/// Runs a verb for which the console, the cluster and the proxy are all at `address`. Returns its error, after
/// checking the form.
async fn error_of(words: &[String], home: &Path, address: &str) -> Result<Value, String> {
    let mut command = tokio::process::Command::new(crate::executable());
    command.args(words).current_dir(home).stdin(Stdio::null()).kill_on_drop(true).env_clear();
    command.env("HOME", home).env("PATH", home).env("KUBECONFIG", home.join("kubeconfig"));
    command.envs(["SHPYRD_URL", "HTTP_PROXY", "HTTPS_PROXY"].map(|name| (name, format!("http://{address}"))));
    command.env("SHPYRD_TOKEN", "token").env("NO_PROXY", "127.0.0.1");
    // With either, no verb looks for a farm on this machine.
    if !words.iter().any(|word| word == "--cluster") {
        command.env("BKO_STATE_DIR", home.join("state"));
    }
    let output = crate::within(command.output()).await.unwrap();
    let error: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
    let has_form = error["event"] == "failed"
        && error["ok"] == false
        && ["reason", "message"].iter().all(|field| error[*field].as_str().is_some_and(|text| !text.is_empty()))
        && error["exitCode"] == json!(output.status.code());
    if has_form { Ok(error) } else { Err(format!("{words:?}: {output:?}")) }
}

#[tokio::test]
async fn every_verb_reports_a_wrong_flag_and_an_unreachable_server_in_one_form() {
    let ((_socket, address), home) = (crate::reserved(), tempfile::tempdir().unwrap());
    let address = address.to_string();
    let kubeconfig = json!({
        "current-context": "it",
        "contexts": [{"name": "it", "context": {"cluster": "it", "user": "it"}}],
        "clusters": [{"name": "it", "cluster": {"server": format!("http://{address}")}}],
        "users": [{"name": "it", "user": {}}],
    });
    for (name, text) in [("kubeconfig", kubeconfig.to_string().as_str()), ("shpyrd.yaml", "name: shop"), ("file", "")] {
        std::fs::write(home.path().join(name), text).unwrap();
    }

    let root = tree();
    let all = verbs(&root);
    for name in WITHOUT_A_SERVER {
        assert!(all.iter().any(|(path, _)| *path == name), "there is no verb {name}");
    }
    let line = |text: String| Vec::from_iter(text.split(' ').map(str::to_owned));
    let mut runs = vec![(line("no-such-verb -o json".into()), true), (line("app --json no-such-verb".into()), true)];
    for (path, verb) in all {
        runs.push((line(format!("{path} --json --no-such-flag")), true));
        let takes = |long| verb.get_arguments().any(|arg| arg.get_long() == Some(long));
        let is_exempt = WITHOUT_A_SERVER.iter().any(|name| format!("{path} ").starts_with(&format!("{name} ")));
        if takes("json") && !verb.is_subcommand_required_set() && !is_exempt {
            let flags = if takes("cluster") {
                "--json --cluster"
            } else if path.starts_with("app registry") {
                // These do not work through the console.
                "--json --kubeconfig=kubeconfig"
            } else {
                "--json"
            };
            runs.push(([line(format!("{path} {flags}")), required(verb)].concat(), false));
        }
    }

    let (home, address) = (home.path(), address.as_str());
    let ended = futures::stream::iter(&runs)
        .map(|(words, is_wrong)| async move { (words, *is_wrong, error_of(words, home, address).await) });
    let (mut faults, mut unreached) = (Vec::new(), 0);
    for (words, is_wrong, error) in ended.buffer_unordered(PARALLEL_RUNS).collect::<Vec<_>>().await {
        let Ok(error) = error.map_err(|fault| faults.push(fault)) else { continue };
        let want = match error["message"].as_str() {
            _ if is_wrong => json!(["Invalid", 2]),
            Some(message) if message.contains(address) => {
                unreached += 1;
                json!(["Unavailable", 4])
            }
            // It has refused its arguments or its input before it asked a server.
            _ => continue,
        };
        if json!([error["reason"], error["exitCode"]]) != want {
            faults.push(format!("{words:?}: want {want}, got {error}"));
        }
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
    let asked = runs.iter().filter(|(_, is_wrong)| !is_wrong).count();
    assert!(asked > 100 && unreached * 4 > asked * 3, "only {unreached} of {asked} verbs came as far as their server");
}

#[test]
fn a_missing_sign_in_has_its_own_code_and_a_flag_of_another_program_asks_for_no_json() {
    let output = super::run(&["whoami", "--json"]);
    let error: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!((output.status.code(), &error["reason"]), (Some(8), &json!("Unauthenticated")));
    let output = super::run(&["app", "run", "--kubeconfig=/nowhere/config", "--app=shop", "--", "jq", "--json"]);
    assert!(!output.status.success() && output.stdout.is_empty(), "{output:?}");
}
