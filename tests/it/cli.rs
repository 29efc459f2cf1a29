//! The command line as a whole: reference, completions, exit codes.
#![allow(clippy::disallowed_methods, reason = "reads and, on request, rewrites the reference")]
#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::panic,
    clippy::print_stderr,
    reason = "a test fails by panicking"
)]

mod errors;
mod helm;
mod missing;
mod verbs;

use std::fmt::Write as _;
use std::path::Path;
use std::process::{Command, Output};

use bko_engine::cli::exit::Code;
use bko_engine::commands;
use bko_farm::cli::server::ServerCommand;
use bko_install::PLATFORM;
use clap::FromArgMatches as _;

fn run(args: &[&str]) -> Output {
    Command::new(crate::executable()).args(args).env_clear().output().unwrap()
}

fn stderr(output: &Output) -> String {
    String::from_utf8(output.stderr.clone()).unwrap()
}

const HEAD: &str = "# Command line\n\n\
    Generated from the program. After a change: `BKO_UPDATE=1 cargo test --test it cli::reference`.\n\n\
    Data goes to standard output, messages to standard error. An error is printed as `error: …`, its causes as\n\
    `caused by: …`, and how to fix it, after a blank line, as `hint: …`. The global options of the first section\n\
    are those of every command. Wherever there is `--output json`, `-o json` and `--json` mean the same. `help VERB`\n\
    is `VERB --help`.\n";

const ERRORS: &str = r#"
## Errors and exit codes

With `--json`, a command that fails prints one more line on standard output, also for a wrong flag or verb:

```json
{"event": "failed", "ok": false, "reason": "NotFound", "message": "app \"shop\" does not exist", "exitCode": 7}
```

Programs read `reason` and `exitCode`, and treat an unknown reason like `Failed`. `message` and the optional `hint` are
for people. A failed deploy or rehearsal exits with 1, has [its own reason](reasons.md), such as `CrashLoop`, and adds
the fields of its result, such as `logTail`.

**Only exit code 4 means that waiting and trying again can help.** A change may already have been applied when the
connection broke, and some commands only gave up waiting, so read the hint before you repeat one.

| Code | Reasons | Meaning |
|---|---|---|
"#;

const EXCEPTIONS: &str = "
The installer's checks before its first write give 1, also for a missing permission, and so does a registry or a proxy
that refuses. Two kinds of commands do not end with that line:

- A report is the only output, and the exit code is its verdict. These are `cluster plan`, `check`, `status`, `verify`,
  `backup` and `housekeeping`, `app backups`, `pkg lint` and `pkg run`, `store check`, `migrate plan`, `erase-log` and
  `audit`. If one cannot make its report, it prints the error instead.
- `app run`, shells, database clients and `exec` exit with the code of the program that they have started. So do
  `build` and `bake`, which take `--result-file` instead of `--json`, and have [their own
  reasons](reasons.md#the-build-command).
";

const CODES: [(u8, Option<Code>, &str); 11] = [
    (0, None, "| success"),
    (1, Some(Code::Failed), "`Failed`, `MethodNotAllowed` | something failed"),
    (2, Some(Code::Usage), "`Invalid`, `TooLarge` | the command line, a profile or a value is wrong"),
    (3, Some(Code::ChangesPending), "| `cluster plan`, `migrate plan`: there are changes"),
    (
        4,
        Some(Code::NotReady),
        "`Unavailable`, `DatabaseUnavailable`, `Timeout`, `TooMany` | not ready, unreachable, busy or timed out",
    ),
    (5, Some(Code::Refused), "`Refused`, `Outdated` | the present state or a safety brake does not allow it"),
    (6, Some(Code::Forbidden), "`Forbidden` | you lack a role or a right"),
    (7, Some(Code::NotFound), "`NotFound` | an app, an add-on or something else that you named does not exist"),
    (8, Some(Code::Unauthenticated), "`Unauthenticated` | you are not signed in, or your credential is refused"),
    (130, Some(Code::Interrupted), "`Interrupted` | interrupted by a signal"),
    (143, None, "| `build`: interrupted by SIGTERM"),
];

/// Every code in the table above; a new one does not compile until it is there.
fn is_documented(code: Code) -> bool {
    match code {
        Code::Failed
        | Code::Usage
        | Code::ChangesPending
        | Code::NotReady
        | Code::Refused
        | Code::Forbidden
        | Code::NotFound
        | Code::Unauthenticated
        | Code::Interrupted => CODES.iter().any(|(number, of, _)| *of == Some(code) && *number == code as u8),
    }
}

fn reference() -> String {
    let mut text = HEAD.to_owned();
    text.push_str(ERRORS);
    for (number, _, meaning) in CODES {
        writeln!(text, "| {number} | {meaning} |").unwrap();
    }
    text.push_str(EXCEPTIONS);
    let mut root = commands::command(&PLATFORM).term_width(100).max_term_width(100);
    root.build();
    describe(&root, &mut text);
    text
}

/// What the command says itself to `--help`, at a fixed width and without the
/// values that variables have where the test runs.
fn describe(command: &clap::Command, text: &mut String) {
    let is_root = command.get_bin_name().is_none();
    let path = command.get_bin_name().unwrap_or(command.get_name()).to_owned();
    let mut shown = command.clone().term_width(100).max_term_width(100).mut_args(|arg| {
        let everywhere =
            arg.is_global_set() || arg.get_id() == "help" || matches!(arg.get_action(), clap::ArgAction::Version);
        let hidden = arg.is_hide_set() || (everywhere && !is_root);
        arg.hide_env_values(true).hide(hidden)
    });
    writeln!(text, "\n## `{path}`\n\n```text").unwrap();
    // The help of `app` has this heading even when all of its options are hidden.
    for line in shown.render_long_help().to_string().replace("\nOptions:\n\n\n", "\n").lines() {
        text.push_str(line.trim_end());
        text.push('\n');
    }
    text.push_str("```\n");
    command.get_subcommands().filter(|sub| !sub.is_hide_set()).for_each(|sub| describe(sub, text));
}

#[test]
fn reference_is_what_the_commands_say_of_themselves() {
    let path = Path::new("docs/reference/cli.md");
    let want = reference();
    if std::env::var_os("BKO_UPDATE").is_some_and(|value| value == "1") {
        std::fs::write(path, &want).unwrap();
    }
    let have = std::fs::read_to_string(path).unwrap_or_default();
    let diff = similar::TextDiff::from_lines(&have, &want).unified_diff().to_string();
    assert!(diff.is_empty(), "docs/reference/cli.md is out of date: BKO_UPDATE=1 cargo test --test it cli\n{diff}");
}

#[test]
fn reference_documents_every_exit_code() {
    for (_, code, _) in CODES {
        assert!(code.is_none_or(is_documented), "{code:?}");
    }
    let reference = reference();
    for (code, _, _) in CODES {
        assert!(reference.contains(&format!("\n| {code} | ")));
    }
}

#[test]
fn help_of_every_command_is_what_the_reference_shows() {
    fn walk(command: &clap::Command, found: &mut Vec<String>) {
        found.push(command.get_bin_name().unwrap_or_default().to_owned());
        command.get_subcommands().for_each(|sub| walk(sub, found));
    }
    let mut root = commands::command(&PLATFORM);
    root.build();
    let mut paths = Vec::new();
    walk(&root, &mut paths);
    assert!(paths.len() > 8, "{paths:?}");
    for path in crate::sample(paths) {
        let args: Vec<_> = path.split(' ').skip(1).chain(["--help"]).collect();
        let output = run(&args);
        assert_eq!(output.status.code(), Some(0), "{path}: {}", stderr(&output));
        let help = String::from_utf8(output.stdout).unwrap();
        assert!(help.contains("Usage: ") && help.contains(&path), "{help}");
    }
}

#[test]
fn every_command_prints_the_version() {
    fn walk(command: &clap::Command) {
        let short = command.get_arguments().find(|arg| arg.get_short() == Some('V'));
        assert!(matches!(short.map(clap::Arg::get_action), Some(clap::ArgAction::Version)), "{command}");
        command.get_subcommands().for_each(walk);
    }
    let mut root = commands::command(&PLATFORM);
    root.build();
    walk(&root);
    let output = run(&["app", "redis", "update", "-V"]);
    assert!(output.status.success(), "{}", stderr(&output));
    assert!(String::from_utf8(output.stdout).unwrap().contains(bko_base::VERSION));
}

#[test]
fn the_help_of_each_verb_begins_with_its_line_of_the_overview() {
    for verb in crate::sample(commands::command(&PLATFORM).get_subcommands().filter(|verb| !verb.is_hide_set())) {
        let help = String::from_utf8(run(&[verb.get_name(), "--help"]).stdout).unwrap();
        let unwrapped = Vec::from_iter(help.split_whitespace()).join(" ");
        assert!(unwrapped.starts_with(&verb.get_about().unwrap().to_string()), "{verb}: {help}");
    }
}

#[test]
fn help_lists_every_verb_once_under_its_family() {
    let help = String::from_utf8(run(&["--help"]).stdout).unwrap();
    let headings = |verb: &str| {
        let groups = help.split("\n\n").filter(|group| group.contains(&format!("\n  {verb} ")));
        Vec::from_iter(groups.filter_map(|group| group.lines().next()))
    };
    for verb in commands::command(&PLATFORM).get_subcommands().filter(|verb| !verb.is_hide_set()) {
        assert_eq!(headings(verb.get_name()).len(), 1, "{}:\n{help}", verb.get_name());
    }
    let families = ["build", "migrate", "app"].map(headings).concat();
    assert_eq!(families, ["Farm commands:", "Delivery commands:", "App commands:"]);
}

#[test]
fn every_option_and_command_has_a_description() {
    fn walk(command: &clap::Command) {
        let path = command.get_bin_name().unwrap_or_default();
        assert!(command.get_about().is_some(), "{path}");
        for arg in command.get_arguments() {
            assert!(arg.get_help().is_some(), "{path}: {}", arg.get_id());
        }
        command.get_subcommands().for_each(walk);
    }
    let mut root = commands::command(&PLATFORM);
    root.build();
    walk(&root);
    root.debug_assert();
}

#[test]
#[ignore = "needs bash, zsh and fish; run make test"]
fn completions_are_generated_and_their_shells_can_read_them() {
    let scratch = tempfile::tempdir().unwrap();
    for (shell, marker, check) in [
        ("bash", "complete -F _bko", Some(("bash", "-n"))),
        ("zsh", "#compdef bko-install", Some(("zsh", "-n"))),
        ("fish", "complete -c bko-install", Some(("fish", "--no-execute"))),
        ("elvish", "edit:completion", None),
        ("powershell", "Register-ArgumentCompleter", None),
    ] {
        let output = run(&["completions", shell]);
        assert!(output.status.success(), "{shell}: {}", stderr(&output));
        let script = String::from_utf8(output.stdout).unwrap();
        assert!(script.contains(marker) && script.contains("gateway-host"), "{shell}");
        let path = scratch.path().join(shell);
        std::fs::write(&path, script).unwrap();
        let Some((program, flag)) = check else { continue };
        let parsed = Command::new(program).arg(flag).arg(&path).output();
        let parsed = parsed.unwrap_or_else(|error| panic!("{program} (`make tools` installs it): {error}"));
        assert!(parsed.status.success(), "{shell}: {}", stderr(&parsed));
    }
}

#[test]
fn older_spellings_of_the_same_are_taken() {
    let parses =
        |args: &[&str]| commands::command(&PLATFORM).try_get_matches_from([&["bko-install"], args].concat()).is_ok();
    for args in [
        &["ps", "--format", "table"][..],
        &["ps", "--format=json"],
        &["ps", "-o", "json"],
        &["credentials", "--format", "json"],
        &["credentials", "--output", "json"],
        &["image", "--output", "x", "--json"],
    ] {
        assert!(parses(args), "{args:?}");
    }
    assert!(!parses(&["credentials", "--format", "env", "--output", "json"]));
    assert!(!parses(&["credentials", "--format", "env", "--json"]));
    assert!(parses(&["ps", "--cluster", "--json"]) && parses(&["usage", "--cluster", "--json"]));
}

#[test]
#[ignore = "make test-full PART=variants"]
fn in_variants_every_command_has_a_man_page_that_reads_well_and_holds_no_value_of_a_variable() {
    fn walk(command: &clap::Command, found: &mut Vec<String>) {
        found.push(command.get_bin_name().unwrap_or(command.get_name()).replace(' ', "-"));
        command.get_subcommands().filter(|sub| !sub.is_hide_set()).for_each(|sub| walk(sub, found));
    }
    let scratch = tempfile::tempdir().unwrap();
    let dir = scratch.path().join("share/man/man1");
    let mut command = Command::new(crate::executable());
    command.arg("man").arg(&dir).env_clear();
    for name in ["TOKEN", "KEY", "BUILDD_URL", "REPO"] {
        command.env(format!("BUILDKIT_OPERATOR_{name}"), "https://user:hunter2@h/x");
    }
    let output = command.output().unwrap();
    assert!(output.status.success(), "{}", stderr(&output));
    let mut root = commands::command(&PLATFORM);
    root.build();
    let mut pages = Vec::new();
    walk(&root, &mut pages);
    assert!(pages.len() > 30 && pages.contains(&"bko-install-certs-rotate".to_owned()), "{pages:?}");
    for page in &pages {
        let text = std::fs::read_to_string(dir.join(format!("{page}.1")));
        assert!(!text.unwrap_or_else(|error| panic!("{page}: {error}")).contains("hunter2"), "{page}");
    }
    for page in crate::sample(&pages) {
        let path = dir.join(format!("{page}.1"));
        let shown = Command::new("groff").args(["-Kutf8", "-man", "-Tutf8", "-ww"]).arg(&path).output();
        let shown = shown.unwrap_or_else(|error| panic!("groff (`make tools` installs it): {error}"));
        assert!(shown.status.success() && stderr(&shown).is_empty(), "{page}: {}", stderr(&shown));
        assert!(shown.stdout.len() > 200, "{page}");
    }
    let text = std::fs::read_to_string(dir.join("bko-install-build.1")).unwrap();
    assert!(text.contains("\\-\\-stage") && text.contains("\\-\\-buildd\\-url"), "{text}");
}

#[test]
fn a_wrong_command_line_is_exit_code_2_and_says_what_is_wrong() {
    for (args, want) in [
        (vec![], "Usage: bko-install"),
        (vec!["frobnicate"], "unrecognized subcommand 'frobnicate'"),
        (vec!["key", "--repo=x", "--frobnicate"], "unexpected argument '--frobnicate'"),
        (vec!["key", "--repo=x", "--outptu=json"], "'--output'"),
        (vec!["key", "--repo=x", "--output=yaml"], "[possible values: text, json]"),
        (vec!["key", "--repo=x", "--quiet", "--verbose"], "cannot be used with"),
        (vec!["completions", "tcsh"], "[possible values: bash"),
        (vec!["image"], "--output <FILE>"),
        (vec!["certs"], "Usage: bko-install certs"),
        (vec!["certs", "export"], "--dir <DIR>"),
        (vec!["cluster", "setup"], "hint: pass --yes"),
        (vec!["cluster", "setup", "--kubeconfig=other.yaml"], "not the cluster of a kubeconfig"),
        (vec!["cluster", "setup", "--domain=203.0.113.7"], "expected a domain such as apps.example.com"),
        (vec!["cluster", "setup", "--restore=file", "--local-backups"], "cannot be used with"),
    ] {
        let output = run(&args);
        assert_eq!(output.status.code(), Some(2), "{args:?}");
        assert!(stderr(&output).contains(want), "{args:?}: {}", stderr(&output));
        assert!(output.stdout.is_empty(), "{args:?}");
    }
}

/// Command lines written for the reference's gateway stay as they are.
#[test]
fn the_gateway_s_own_names_of_flags_are_taken() {
    let line = "bko-install server --roles=gateway --listen=:1 --health-listen=:2 --domain=b.example.org \
                --namespace=n --daemon-port=3 --max-conns=4 --drain-seconds=5";
    let cli = commands::command(&PLATFORM).try_get_matches_from(line.split_whitespace()).unwrap();
    let command = ServerCommand::from_arg_matches(cli.subcommand_matches("server").unwrap()).unwrap();
    let server = command.server;
    assert_eq!(server.metrics_addr.to_string(), ":2");
    let mut config = bko_farm_core::config::FarmConfig::defaults().clone();
    server.gateway.apply(&mut config.gateway);
    let (settings, limits) = (server.farm.settings(&config).unwrap(), server.gateway.limits.or((&config).into()));
    assert_eq!((settings.port, limits.connections, config.gateway.drain_seconds), (3, 4, 5));
}

#[test]
fn an_unusable_kubeconfig_is_one_clear_error() {
    for command in [["certs", "list"].as_slice(), &["certs", "export", "--dir=/nowhere/x"]] {
        let output = run(&[command, &["--kubeconfig", "/nowhere/config"]].concat());
        assert_eq!(output.status.code(), Some(1), "{command:?}");
        let text = stderr(&output);
        assert!(text.starts_with("error: ") && text.contains("/nowhere/config"), "{text}");
        assert!(output.stdout.is_empty());
    }
}

#[test]
fn help_and_version_succeed_on_standard_output() {
    for args in [["--help"].as_slice(), &["--version"], &["key", "--version"], &["certs", "list", "-h"]] {
        let output = run(args);
        assert_eq!((output.status.code(), output.stderr.len()), (Some(0), 0), "{args:?}");
        assert!(!output.stdout.is_empty());
    }
}

#[test]
fn a_wrong_file_is_not_quoted() {
    let file = tempfile::Builder::new().suffix(".yaml").tempfile().unwrap();
    std::fs::write(file.path(), "hush:x:0:0:hush:/root:/bin/bash\nhush:x:1:1:hush:/:/bin/false\n").unwrap();
    let path = file.path().to_str().unwrap();
    for args in
        [["profile", "show", "--image=r/i:1", path].as_slice(), &["profile", "show", "--image=r/i:1", "-f", path]]
    {
        let output = run(args);
        assert_eq!(output.status.code(), Some(2), "{args:?}");
        let said = stderr(&output);
        assert!(said.contains("expected a mapping, found a string") && !said.contains("hush"), "{said}");
    }
}

#[test]
fn a_file_without_end_is_refused_at_its_limit() {
    for (args, code) in [
        (["profile", "show", "--image=r/i:1", "/dev/zero"].as_slice(), 2),
        (&["profile", "show", "--image=r/i:1", "-f", "/dev/zero"], 2),
        (&["cluster", "status", "--kubeconfig", "/dev/zero"], 1),
    ] {
        // Without the limit, the machine's memory would be the end.
        let mut limited = Command::new("/bin/sh");
        limited.args(["-c", "ulimit -d 2000000; exec \"$@\"", "sh"]).arg(crate::executable());
        let output = limited.args(args).env_clear().output().unwrap();
        let said = stderr(&output);
        assert!(output.status.code() == Some(code) && said.contains("limit of 8 MiB"), "{args:?}: {said}");
    }
}

#[test]
fn the_gateways_file_is_checked_before_a_cluster_is_asked() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let path = file.path().to_str().unwrap();
    for (text, want) in
        [("limit: {}", "unknown field `limit`"), ("proxyFrom: [x]", "proxyFrom: \"x\" is not a network")]
    {
        std::fs::write(path, text).unwrap();
        let args = ["server", "--roles=gateway", "--domain=a.test", "--kubeconfig=/nowhere/config", "--config", path];
        let output = run(&args);
        let said = stderr(&output);
        assert_eq!(output.status.code(), Some(2), "{said}");
        assert!(said.starts_with("error: --config\n") && said.contains(path) && said.contains(want), "{said}");
    }
    let output =
        run(&["server", "--roles=gateway", "--domain=a.test", "--kubeconfig=/nowhere/config", "--config=/nowhere/x"]);
    assert_eq!(output.status.code(), Some(2), "{}", stderr(&output));
}

/// The executable behind `bash -c`, with `$BKO` for its path.
fn bash(script: &str) -> Output {
    Command::new("bash").args(["-c", script]).env("BKO", crate::executable()).output().expect("bash")
}

#[test]
#[ignore = "needs bash; run make test"]
fn bash_completes_below_the_first_word() {
    for (words, cur, want) in crate::sample([
        ("bko-install", "", "cluster"),
        ("bko-install cluster", "", "status"),
        ("bko-install cluster", "in", "init"),
        ("bko-install cluster init", "--", "--force-conflicts"),
        ("bko-install certs list", "--", "--output"),
    ]) {
        let script = format!(
            "source <($BKO completions bash); words=({words}); COMP_WORDS=(\"${{words[@]}}\" '{cur}'); \
             COMP_CWORD=${{#words[@]}}; _bko__install bko-install '{cur}' \"${{words[-1]}}\"; printf '%s\\n' \"${{COMPREPLY[@]}}\""
        );
        let output = bash(&script);
        let offered = String::from_utf8(output.stdout.clone()).unwrap();
        assert!(offered.lines().any(|line| line == want), "{words} {cur}: {offered}{}", stderr(&output));
    }
}

#[test]
#[ignore = "needs bash; run make test"]
fn nobody_who_reads_is_no_panic() {
    for (script, code) in [
        // Data without a reader: a quiet success, as for `--help`.
        ("$BKO profile show --image r/i:1 | true; exit ${PIPESTATUS[0]}", 0),
        ("$BKO completions zsh | true; exit ${PIPESTATUS[0]}", 0),
        ("{ sleep 0.2; $BKO profile show --image r/i:1; } 2>&1 | true; exit ${PIPESTATUS[0]}", 0),
        // Errors without a reader keep their code.
        ("$BKO profile show --image r/i:1 /nowhere/x.yaml 2>&-", 2),
        ("{ sleep 0.2; $BKO profile show --image r/i:1 /nowhere/x.yaml; } 2>&1 | true; exit ${PIPESTATUS[0]}", 2),
        ("$BKO profile show --image r/i:1 /nowhere/x.yaml 2>/dev/full", 2),
        ("$BKO key --repo=x 2>/dev/full >/dev/full", 1),
    ] {
        let output = bash(script);
        assert_eq!(output.status.code(), Some(code), "{script}: {}", stderr(&output));
        assert_eq!(stderr(&output), "", "{script}");
    }
}

#[test]
#[ignore = "needs bash; run make test"]
fn a_full_output_is_a_plain_error() {
    for command in ["completions bash", "profile show --image r/i:1", "profile list -o json", "key --repo=x"] {
        let output = bash(&format!("$BKO {command} >/dev/full"));
        let said = stderr(&output);
        assert_eq!(output.status.code(), Some(1), "{command}: {said}");
        assert!(said.starts_with("error: cannot write to standard output\ncaused by: No space left"), "{said}");
    }
}

#[test]
fn every_fault_of_values_is_told_at_once() {
    let folder = tempfile::tempdir().unwrap();
    let dir = folder.path().join("out");
    let output = run(&[
        "export",
        "--image=registry.test/bko:1",
        "--dir",
        dir.to_str().unwrap(),
        "-f",
        "/nonexistent/values.yaml",
        "--set=gateway.domains=A.test,b.test,C.test",
        "--set=server.replicas=x",
        "--set=oidc.providers=[{type: forgejo}, {type: nope}]",
    ]);
    assert_eq!(output.status.code(), Some(2));
    let err = stderr(&output);
    for said in [
        "4 faults",
        "/nonexistent/values.yaml: cannot read the file: No such file",
        "found \"A.test\" as item 0; ",
        "found \"C.test\" as item 2",
        "--set server.replicas",
        "at item 0: issuer: is missing",
        "at item 1: ",
    ] {
        assert!(err.contains(said), "\"{said}\" is not in:\n{err}");
    }
}

#[test]
fn a_webhook_as_an_argument_is_refused_and_not_quoted() {
    let line = "cluster notify add team --webhook https://hooks.test/s3cret";
    let output = Command::new(crate::executable()).args(line.split(' ')).output().unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(2), "{said}");
    assert!(said.contains("standard input") && !said.contains("s3cret"), "{said}");
}
