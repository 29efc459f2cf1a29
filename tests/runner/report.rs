//! What a person reads: each tier as it ends, and at last where the time went.

use std::time::Duration;

use jiff::Timestamp;

use crate::flakes::{Flaky, RUNS};
use crate::output::RECORD;
use crate::plan::Tier;
use crate::run::Outcome;

const SLOWEST: usize = 20;

/// One line for a tier that has ended; with what went wrong, if it has failed.
pub(crate) fn tier(outcome: &Outcome) {
    let Outcome { tier, output, wall, .. } = outcome;
    let verdict = if outcome.has_failed { format!("{}\n{}", verdict(outcome), failures(outcome)) } else { "ok".into() };
    println!("{}: {} tests in {} s: {verdict}", tier.name, output.passed + output.failed, wall.as_secs());
}

pub(crate) fn skipped(tier: &Tier, passed: Timestamp) {
    println!("{}: skipped, since it passed with the same inputs on {}", tier.name, passed.strftime("%F at %R UTC"));
}

/// The time that was used, and the budget if there is one.
pub(crate) fn spent(cpu: Duration, budget: Option<u64>) -> String {
    let (used, shown) = (cpu.as_secs(), budget.map(|seconds| seconds.to_string()).unwrap_or_default());
    let over = if budget.is_some_and(|seconds| used > seconds) { "  over its budget" } else { "" };
    format!("{used:>9}{shown:>11}{over}").trim_end().to_owned()
}

/// Of a tier that has failed.
pub(crate) fn verdict(outcome: &Outcome) -> String {
    if !outcome.was_stopped {
        return "FAILED".to_owned();
    }
    let minutes = outcome.tier.deadline.as_secs() / 60;
    format!("FAILED (stopped at its deadline of {minutes} min; DEADLINE=MINUTES sets another)")
}

/// The harness's own list of failures, or else the end of the log.
fn failures(outcome: &Outcome) -> String {
    let log = std::fs::read(&outcome.log).unwrap_or_default();
    let log = String::from_utf8_lossy(&log);
    let lines: Vec<&str> = log.lines().filter(|line| !line.starts_with(RECORD) && !line.contains(" ... ok")).collect();
    let from = lines.iter().position(|line| *line == "failures:").unwrap_or(lines.len().saturating_sub(40));
    let shown = lines[from..].iter().take(300).map(|line| line.chars().take(600).chain(['\n']).collect::<String>());
    format!("{}all of it: {}", shown.collect::<String>(), outcome.log.display())
}

pub(crate) fn summary(outcomes: &[Outcome], flaky: &[Flaky], repeated: &[String], wall: Duration) {
    let row = |name: &str, tests: usize, wall: Duration, cpu: Duration, budget: Option<u64>| {
        println!("{name:<24}{tests:>6}{:>9}{}", wall.as_secs(), spent(cpu, budget));
    };
    println!("\n{:<24}{:>6}{:>9}{:>9}{:>11}", "tier", "tests", "wall, s", "CPU, s", "budget, s");
    for Outcome { tier, output, wall, cpu, .. } in outcomes {
        row(tier.name, output.passed + output.failed, *wall, *cpu, tier.budget());
    }
    let passed: usize = outcomes.iter().map(|outcome| outcome.output.passed).sum();
    let failed: usize = outcomes.iter().map(|outcome| outcome.output.failed).sum();
    let budget = outcomes.iter().map(|outcome| outcome.tier.budget()).sum();
    row("in all", passed + failed, wall, outcomes.iter().map(|outcome| outcome.cpu).sum(), budget);

    let mut times: Vec<_> =
        outcomes.iter().flat_map(|it| it.output.times.iter().map(|(test, time)| (*time, it.tier.name, test))).collect();
    times.sort_by(|a, b| b.0.total_cmp(&a.0));
    println!("\nthe slowest tests, s");
    for (seconds, tier, test) in times.iter().take(SLOWEST) {
        println!("{seconds:>6.0}  {tier}::{test}");
    }
    println!();
    for Flaky { name, log } in flaky {
        println!("FLAKY: {name} passed only the second time; the first is in {}", log.display());
    }
    for name in repeated {
        println!("FAILED: {name} was flaky twice in {RUNS} runs; mend its cause");
    }
    for outcome in outcomes.iter().filter(|outcome| outcome.has_failed) {
        println!("{}: {}, see {}", verdict(outcome), outcome.tier.name, outcome.log.display());
    }
    println!("{passed} passed, {failed} failed");
}
