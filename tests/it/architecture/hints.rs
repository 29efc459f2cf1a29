//! A hint is a field of an error, and is joined to the message only where that is shown or stored.

use std::path::Path;

use super::{product_sources, string_literals};

/// The files whose strings may contain `hint: `, exactly how often, and why.
const ALLOWED: &[(&str, usize, &str)] = &[
    ("src/api/server/git.rs", 1, "prints an error for Git's client"),
    ("src/apps/addons/core/health.rs", 1, "picks the errors from a server's log"),
    ("src/apps/addons/core/job_failure.rs", 1, "a typed error displays its hint"),
    ("src/apps/addons/core/job_failure/legacy.rs", 1, "reads the failure of an earlier release"),
    ("src/apps/api/routes/git.rs", 1, "prints an error for Git's client"),
    ("src/apps/builder/farm.rs", 1, "prints a hint in a build's log"),
    ("src/apps/builder/progress.rs", 1, "prints the farm's notices in a build's log"),
    ("src/apps/cli/follow/steps/build.rs", 1, "keeps the hints of a build's log on the screen"),
    ("src/apps/ops/follow/progress.rs", 1, "prints the hint of a rollout that is still waiting"),
    ("src/backup/cluster/backup.rs", 1, "prints what an archive lacks"),
    ("src/backup/cluster/outcome.rs", 1, "reads the warning of an earlier release"),
    ("src/backup/owner.rs", 2, "a typed error displays its hint"),
    ("src/backup/place/mount.rs", 1, "a typed error displays its hint"),
    ("src/backup/place/refusal.rs", 1, "a typed error displays its hint"),
    ("src/backup/place/s3.rs", 1, "a typed error displays its hint"),
    ("src/backup/warning.rs", 1, "a warning displays its hint"),
    ("src/base/error.rs", 1, "joins message and hint for a status or a log"),
    ("src/commit.rs", 1, "the build script has no error type"),
    ("src/engine/cli/exit.rs", 1, "prints a command's failure"),
    ("src/engine/commands/export.rs", 1, "prints a hint after a success"),
    ("src/farm/client/progress.rs", 1, "prints a build's notices"),
    ("src/verify/report.rs", 1, "prints a failed check"),
];

/// Counts `hint: ` in the string literals of a source file, up to its unit tests.
fn hints_in_strings(source: &str) -> usize {
    string_literals(source).map(|string| string.matches("hint: ").count()).sum()
}

#[test]
fn no_message_has_a_hint_inside() {
    let mut counts = vec![0; ALLOWED.len()];
    for path in product_sources() {
        let found = hints_in_strings(&std::fs::read_to_string(&path).unwrap());
        match ALLOWED.iter().position(|(allowed, ..)| path == Path::new(allowed)) {
            Some(index) => counts[index] += found,
            None => assert_eq!(found, 0, "{}: use bko_base::error::hinted", path.display()),
        }
    }
    for ((path, want, why), found) in ALLOWED.iter().zip(counts) {
        assert_eq!(found, *want, "hints in the strings of {path} ({why})");
    }
}

#[test]
fn only_hints_in_strings_are_counted() {
    assert_eq!(hints_in_strings("bail!(\"it is full; \\\n hint: enlarge it\")"), 1);
    assert_eq!(hints_in_strings("// \"hint: a\"\nProblem { quote: '\"', hint: \"b\" }"), 0);
}
