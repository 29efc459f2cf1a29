//! The one second chance: a test that only missed a deadline runs again, alone, on a fresh tier.

use std::path::{Path, PathBuf};

use anyhow::{Context, Result};

use crate::run::{Outcome, Runner};

/// More late tests than this are no accident.
const MOST: usize = 3;

/// A test may be flaky once in so many runs.
pub(crate) const RUNS: usize = 20;

/// A test that passed only the second time.
pub(crate) struct Flaky {
    pub(crate) name: String,
    /// Of its first run.
    pub(crate) log: PathBuf,
}

/// Runs nothing again if anything else has failed. A tier whose late tests all pass now has passed.
pub(crate) fn run_late_tests_again(runner: &Runner, outcomes: &mut [Outcome]) -> Result<Vec<Flaky>> {
    let is_only_late =
        |it: &Outcome| !it.was_stopped && it.output.failed > 0 && it.output.failed == it.output.late.len();
    let late: usize = outcomes.iter().map(|outcome| outcome.output.late.len()).sum();
    let mut flaky = Vec::new();
    if late > MOST || outcomes.iter().any(|outcome| outcome.has_failed && !is_only_late(outcome)) {
        return Ok(flaky);
    }
    for outcome in outcomes.iter_mut().filter(|outcome| outcome.has_failed) {
        for (number, test) in outcome.output.late.iter().enumerate() {
            let name = format!("{}::{test}", outcome.tier.name);
            println!("{name} missed a deadline, and runs once more");
            let log = format!("{}-again-{number}", outcome.tier.name);
            let again = runner.run(&outcome.tier, &log, &["--exact", test])?;
            if !again.has_failed && again.output.passed == 1 {
                outcome.output.passed += 1;
                outcome.output.failed -= 1;
                flaky.push(Flaky { name, log: outcome.log.clone() });
            }
        }
        outcome.has_failed = outcome.output.failed > 0;
    }
    Ok(flaky)
}

/// Adds this run to a tier's history, a line a run. Returns the tests that are flaky for the second time in it.
pub(crate) fn remember(history: &Path, flaky: &[&Flaky]) -> Result<Vec<String>> {
    let text = std::fs::read_to_string(history).unwrap_or_default();
    let lines: Vec<&str> = text.lines().collect();
    let earlier = &lines[lines.len().saturating_sub(RUNS - 1)..];
    let names: Vec<&str> = flaky.iter().map(|test| test.name.as_str()).collect();
    let text = [earlier, &[&names.join(" "), ""]].concat().join("\n");
    std::fs::write(history, text).with_context(|| format!("writing \"{}\"", history.display()))?;
    let was_flaky = |name: &&str| earlier.iter().any(|run| run.split(' ').any(|other| other == *name));
    Ok(names.into_iter().filter(was_flaky).map(str::to_owned).collect())
}
