//! Runs the compiled tests in lanes beside each other, and tells what they cost. `make test` starts it.

#![expect(clippy::disallowed_methods, reason = "it reads clocks, files and the environment")]
#![expect(clippy::print_stdout, reason = "it speaks to a person")]

mod artifacts;
mod flakes;
mod output;
mod plan;
mod processes;
mod report;
mod run;
mod stop;
#[cfg(test)]
mod tests;

use std::path::PathBuf;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::Parser;

use crate::plan::Tier;
use crate::run::{Outcome, Runner};

/// A sandbox takes up to 10 seconds to end, and then removes its cgroups.
const GRACE: Duration = Duration::from_secs(40);

#[derive(Parser)]
struct Options {
    /// What `cargo test --no-run --message-format=json` printed
    #[arg(long)]
    artifacts: PathBuf,
    /// The folder for the output of each tier
    #[arg(long)]
    logs: PathBuf,
    /// The file that remembers flaky tests from run to run
    #[arg(long)]
    history: PathBuf,
    /// A part of `make test-full`, in place of `make test`
    #[arg(long)]
    part: Option<String>,
    /// Only tests with this in their name
    #[arg(long)]
    filter: Option<String>,
    /// The minutes after which a tier is stopped, in place of its own deadline
    #[arg(long)]
    deadline: Option<u32>,
    /// Only these tiers
    tiers: Vec<String>,
}

fn main() -> Result<ExitCode> {
    let options = Options::parse();
    let begun = Instant::now();
    let mut stages = plan::stages(options.part.as_deref())?;
    plan::select(&mut stages, &options.tiers)?;
    // A cluster that is held for a person stays as long as they want.
    let held = std::env::var_os("BKO_HOLD").map(|_| Duration::MAX);
    if let Some(deadline) = options.deadline.map(|minutes| Duration::from_mins(minutes.into())).or(held) {
        stages.iter_mut().flatten().flatten().for_each(|tier| tier.deadline = deadline);
    }
    std::fs::create_dir_all(&options.logs).context("making the folder for logs")?;
    let (artifacts, logs) = (artifacts::read(&options.artifacts)?, std::path::absolute(options.logs)?);
    let runner = Runner { artifacts, logs, grace: GRACE };
    let forgotten = plan::forgotten(runner.artifacts.iter().map(|artifact| artifact.target.as_str()));
    ensure!(forgotten.is_empty(), "no lane has {forgotten:?}\n\nhint: add them to tests/runner/plan.rs");
    let filter = Vec::from_iter(options.filter.as_deref());
    let mut outcomes = Vec::new();
    for lanes in &stages {
        outcomes.extend(side_by_side(&runner, lanes, &filter)?);
    }
    let flaky = flakes::run_late_tests_again(&runner, &mut outcomes)?;
    // A quick run of a few tests must not push a flaky one out of the history.
    let is_whole = options.tiers.is_empty() && options.filter.is_none() && options.part.is_none();
    let repeated = if is_whole || !flaky.is_empty() { flakes::remember(&options.history, &flaky)? } else { Vec::new() };
    report::summary(&outcomes, &flaky, &repeated, begun.elapsed());
    ensure!(outcomes.iter().any(|outcome| outcome.has_failed || outcome.output.passed > 0), "no test has run");
    if let Some(empty) = outcomes.iter().find(|it| filter.is_empty() && !it.has_failed && it.output.passed == 0) {
        anyhow::bail!("the tier \"{}\" has run no test", empty.tier.name);
    }
    let is_green = repeated.is_empty() && outcomes.iter().all(|outcome| !outcome.has_failed);
    Ok(if is_green { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// A tier that fails ends no other.
fn side_by_side(runner: &Runner, lanes: &[Vec<Tier>], filter: &[&str]) -> Result<Vec<Outcome>> {
    let one_by_one = |lane: &[Tier]| -> Result<Vec<Outcome>> {
        lane.iter().map(|tier| runner.run(tier, tier.name, filter).inspect(report::tier)).collect()
    };
    std::thread::scope(|scope| {
        let threads: Vec<_> = lanes.iter().map(|lane| scope.spawn(move || one_by_one(lane))).collect();
        let mut outcomes = Vec::new();
        for thread in threads {
            outcomes.extend(thread.join().ok().context("a lane panicked")??);
        }
        Ok(outcomes)
    })
}
