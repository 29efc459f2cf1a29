//! The rules that all verbs keep, of whichever family they are.

use bko_engine::cli::{Output, OutputArgs};
use bko_engine::commands;
use bko_install::PLATFORM;
use clap::{Command, FromArgMatches as _};

use super::{run, stderr};

/// Verbs that do not take `--output json`, and why.
const WITHOUT_OUTPUT: [(&str, &str); 14] = [
    ("up", "it runs; `--log-format json` is for programs"),
    ("logs", "prints what a daemon has said, as it said it"),
    ("pkg init", "writes files"),
    ("pkg init-tree", "writes files"),
    ("pkg export", "prints manifests"),
    ("build", "the output is the builder's; `--output` is an export, as Docker's"),
    ("bake", "the output is the builder's"),
    ("exec", "the output is the command's"),
    ("image", "`--output` is the file; `--json` is for programs"),
    ("server", "it runs"),
    ("companion", "it runs"),
    ("mcp", "it speaks a protocol"),
    ("completions", "prints a script"),
    ("man", "writes pages"),
];

#[rustfmt::skip]
const MOST_USED: [&str; 20] = [
    "cluster init", "cluster plan", "cluster status", "cluster backup", "build", "up", "ps",
    "pkg push", "pkg promote", "pkg status", "migrate status", "login",
    "app create", "app deploy", "app logs", "app rollback", "app scale", "app run", "app config", "app pg",
];

pub(super) fn tree() -> Command {
    let mut root = commands::command(&PLATFORM);
    root.build();
    root
}

/// All that are not hidden, each with its words.
pub(super) fn verbs(parent: &Command) -> Vec<(&str, &Command)> {
    let shown = parent.get_subcommands().filter(|verb| !verb.is_hide_set());
    let own = |verb| (Command::get_bin_name(verb).unwrap().strip_prefix("bko-install ").unwrap(), verb);
    shown.flat_map(|verb| [own(verb)].into_iter().chain(verbs(verb))).collect()
}

fn refusal(line: &str) -> String {
    let output = run(&Vec::from_iter(line.split(' ')));
    assert_eq!(output.status.code(), Some(2), "{line}: {}", stderr(&output));
    assert!(output.stdout.is_empty(), "{line}");
    stderr(&output)
}

#[test]
fn every_verb_keeps_the_rules() {
    let (mut parser, root) = (tree(), tree());
    let all = verbs(&root);
    assert!(all.len() > 100, "{}", all.len());
    for name in WITHOUT_OUTPUT.map(|(name, _)| name).iter().chain(&MOST_USED) {
        assert!(all.iter().any(|(path, _)| path == name), "there is no verb {name}");
    }
    let mut suggested = std::collections::BTreeMap::new();
    for (path, verb) in all {
        takes_json(path, verb);
        let examples = examples(verb);
        assert!(!examples.is_empty() || !MOST_USED.contains(&path), "{path} has no example");
        for line in examples {
            assert!(format!("{line} ").starts_with(&format!("bko-install {path} ")), "{path}: {line}");
            parser.try_get_matches_from_mut(line.split(' ')).unwrap_or_else(|error| panic!("{line}: {error}"));
        }
        let takes = |long| verb.get_arguments().any(|arg| arg.get_long() == Some(long));
        assert!(!path.starts_with("migrate ") || takes("cell"), "{path} takes no --cell");
        if path.split(' ').count() == 2 && root.find_subcommand(verb.get_name()).is_none() {
            let said: &String = suggested.entry(verb.get_name()).or_insert_with(|| refusal(verb.get_name()));
            assert!(said.contains(&format!("'bko-install {path}'")), "{path}: {said}");
        }
    }
}

fn takes_json(path: &str, verb: &Command) {
    if verb.is_subcommand_required_set() {
        return;
    }
    let find = |long| verb.get_arguments().find(|arg| arg.get_long() == Some(long));
    let values = find("output").map(clap::Arg::get_possible_values).unwrap_or_default();
    let is_exempt = WITHOUT_OUTPUT.iter().any(|(name, _)| format!("{path} ").starts_with(&format!("{name} ")));
    assert_eq!(values.iter().any(|value| value.get_name() == "json"), !is_exempt, "{path}: flatten `OutputArgs`");
    if is_exempt {
        return;
    }
    for (flags, want) in [
        (&[][..], Output::Text),
        (&["--json"], Output::Json),
        (&["--output", "json"], Output::Json),
        (&["-o", "json"], Output::Json),
    ] {
        assert!(find("json").is_some(), "{path} takes no --json");
        // Its required arguments are missing here.
        let matches = verb.clone().ignore_errors(true).get_matches_from([path].iter().chain(flags));
        assert_eq!(OutputArgs::from_arg_matches(&matches).unwrap().output, want, "{path} {flags:?}");
    }
}

/// The command lines that its help ends with. `-h` and `--help` must agree.
fn examples(verb: &Command) -> Vec<String> {
    let [short, long] = [verb.clone().render_help(), verb.clone().render_long_help()].map(|help| {
        let help = help.to_string();
        let lines = help.lines().skip_while(|line| *line != "Examples:").skip(1).map(str::trim);
        Vec::from_iter(lines.filter(|line| !line.starts_with('#')).map(str::to_owned))
    });
    assert_eq!(short, long, "{}", verb.get_name());
    long
}

#[test]
fn json_is_asked_for_before_or_after_a_verb_below() {
    for line in ["app --json list", "app list --json", "app -o json list", "app list -o json", "app whoami -o json"]
        .into_iter()
        .chain(["tokens --json list", "tokens list -o json", "whoami --output json", "cluster database --json revert"])
    {
        let output = run(&Vec::from_iter(line.split(' ').chain(["--kubeconfig", "/nowhere/config"])));
        let printed = serde_json::from_slice::<serde_json::Value>(&output.stdout);
        assert!(printed.is_ok_and(|it| it["event"] == "failed"), "{line}: {}", stderr(&output));
    }
}

#[test]
fn the_verbs_of_the_console_work_below_app_and_are_hidden_there() {
    let root = tree();
    let app = root.find_subcommand("app").unwrap();
    let hidden = Vec::from_iter(app.get_subcommands().filter(|verb| verb.is_hide_set()).map(Command::get_name));
    assert_eq!(hidden, ["login", "logout", "whoami", "tokens", "members", "teams", "people", "audit"]);
    let short = String::from_utf8(run(&["app", "-h"]).stdout).unwrap();
    for name in hidden {
        assert!(!short.contains(&format!("\n  {name}")), "{short}");
        assert!(run(&["app", name, "--help"]).status.success() && root.find_subcommand(name).is_some(), "{name}");
    }
}

#[test]
fn a_slip_between_families_gets_a_tip() {
    for (line, tip) in crate::sample([
        ("status", "'bko-install cluster status'"),
        ("backup", "did you mean 'bko-install cluster backup' or 'bko-install app volumes backup' or"),
        ("logs", "'bko-install pkg logs'"),
        ("logs -a shop", "did you mean 'bko-install app logs'?"),
        ("ps -a shop", "'bko-install app ps'"),
        ("-v pkg deploy", "'bko-install app deploy'"),
        ("app -a config backup", "did you mean 'bko-install app volumes backup' or 'bko-install app pg backup' or"),
        ("app deplyo", "'deploy'"),
        ("help deploy", "'bko-install app deploy'"),
        ("cluster init --dry-run", "'bko-install cluster plan'"),
        ("cluster init --yes", "'--confirm-prune'"),
        ("app destroy --yes", "'--confirm NAME'"),
        ("cluster delete -y", "'--confirm NAME'"),
        ("cluster restore --confirm prod", "with '--yes'"),
        ("app deploy --wait", "waits by default"),
        ("pkg run totals --no-wait", "uses '--wait'"),
        ("app rollback --reason slow", "with '--message'"),
        ("migrate accept orders -m same", "with '--reason'"),
        ("app destroy shop", "with '--app NAME'"),
        ("app info -n shop", "with '--app'"),
        ("app logs -n shop", "with '--app'"),
        ("cluster status -n bko", "with '--namespace'"),
        ("pkg status -a shop", "does not work on apps"),
        ("server --roles nope", "or packages,migrations or"),
    ]) {
        let said = refusal(line);
        assert!(said.contains("tip: ") && said.contains(tip), "{line}: {said}");
    }
}

#[test]
fn neither_a_hidden_verb_nor_a_wrong_one_is_suggested() {
    for (line, wrong) in [
        ("status", "pause"),
        ("backup", "bake"),
        ("paus", "pause"),
        ("app-agen", "app-agent"),
        ("node", "app-agent"),
        ("app whoam", "whoami"),
    ] {
        let said = refusal(line);
        assert!(!said.contains(wrong), "{line}: {said}");
    }
}

#[test]
fn help_and_version_are_verbs_too() {
    for (line, same) in [
        ("help", "--help"),
        ("help pkg", "pkg --help"),
        ("pkg help status", "pkg status --help"),
        ("help server --roles console", "server --roles console --help"),
        ("version", "--version"),
    ] {
        let [output, want] = [line, same].map(|line| run(&Vec::from_iter(line.split(' '))));
        assert!(output.status.success() && !output.stdout.is_empty(), "{line}: {}", stderr(&output));
        assert_eq!(output.stdout, want.stdout, "{line}");
    }
    assert!(refusal("help app run ls").contains("unrecognized subcommand 'help'"));
}

#[test]
fn the_help_of_server_begins_with_all_roles() {
    for args in [&["server", "--help"][..], &["server", "--roles=console", "-h"]] {
        let help = String::from_utf8(run(args).stdout).unwrap();
        let first = help.split("\n\n").next().unwrap();
        let mut roles = PLATFORM.extensions.iter().filter_map(|it| it.roles).flat_map(|roles| roles.names);
        assert!(roles.all(|role| first.contains(role)), "{first}");
    }
}
