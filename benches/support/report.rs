//! How every bench measures and reports: sides take turns, and each row is a ratio of medians beside a peer.
//!
//! Tables go to standard output, from where `benches/run.sh` copies them into `docs/develop/benchmarks.md`. Progress
//! goes to standard error.

#![allow(dead_code, reason = "each bench uses a part")]
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "speaks to a person")]

use std::process::ExitCode;

use anyhow::{Result, ensure};

/// How often each side is measured: `BKO_BENCH_ROUNDS`, or else `usual`.
pub(crate) fn rounds(usual: usize) -> usize {
    let asked = std::env::var("BKO_BENCH_ROUNDS").ok().and_then(|rounds| rounds.parse().ok());
    asked.filter(|rounds| *rounds > 0).unwrap_or(usual)
}

/// What a trial divides sizes and durations by: `BKO_BENCH_DIVISOR`, or else 1.
pub(crate) fn divisor() -> u64 {
    let asked = std::env::var("BKO_BENCH_DIVISOR").ok().and_then(|divisor| divisor.parse().ok());
    asked.filter(|divisor| *divisor > 0).unwrap_or(1)
}

/// Measures each of `N` sides once in each round, and returns the results of each side.
///
/// Each round begins with another side, so that none always follows the same one.
pub(crate) async fn in_turn<const N: usize, T: std::fmt::Debug>(
    rounds: usize,
    mut measure: impl AsyncFnMut(usize) -> Result<T>,
) -> Result<[Vec<T>; N]> {
    let mut results = [const { Vec::new() }; N];
    for round in 0..rounds {
        for side in (0..N).map(|turn| (round + turn) % N) {
            let result = measure(side).await?;
            eprintln!("round {}, side {side}: {result:.3?}", round + 1);
            results[side].push(result);
        }
    }
    Ok(results)
}

/// One figure of each round's result.
pub(crate) fn each<T>(results: &[T], figure: impl Fn(&T) -> f64) -> Vec<f64> {
    results.iter().map(figure).collect()
}

/// There must be a figure.
pub(crate) fn median(figures: &[f64]) -> f64 {
    let mut sorted = figures.to_vec();
    sorted.sort_by(f64::total_cmp);
    f64::midpoint(sorted[(sorted.len() - 1) / 2], sorted[sorted.len() / 2])
}

/// The smallest figure that `percent` of all do not exceed. There must be a figure.
pub(crate) fn percentile(figures: &[f64], percent: usize) -> f64 {
    let mut sorted = figures.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted[(sorted.len() * percent).div_ceil(100).max(1) - 1]
}

/// The table that follows the line `<!-- table: NAME -->` on the page.
pub(crate) struct Table {
    name: &'static str,
    rows: Vec<String>,
}

impl Table {
    pub(crate) const fn new(name: &'static str) -> Self {
        Self { name, rows: Vec::new() }
    }

    /// `ours` and `theirs` have one figure for each round, in `unit`. `peer` is another program, or a floor.
    pub(crate) fn row(&mut self, work: &str, unit: &str, ours: &[f64], peer: &str, theirs: &[f64]) -> Result<()> {
        ensure!(!ours.is_empty() && ours.len() == theirs.len(), "{work}: {ours:?} and {theirs:?} are not in pairs");
        let ratios = Vec::from_iter(ours.iter().zip(theirs).map(|(ours, theirs)| ours / theirs));
        ensure!(ratios.iter().all(|ratio| ratio.is_finite()), "{work}: {ours:?} has no ratio to {theirs:?}");
        let (ours, theirs) = (median(ours), median(theirs));
        let range = match ratios.len() {
            1 => "one round".to_owned(),
            _ => format!("{}–{}", ratio(percentile(&ratios, 0)), ratio(percentile(&ratios, 100))),
        };
        let cell = |value: f64| format!("{} {unit}", figure(value)).trim_end().to_owned();
        let row =
            format!("| {work} | {} | {peer} | {} | {} | {range} |", cell(ours), cell(theirs), ratio(ours / theirs));
        eprintln!("{row}");
        self.rows.push(row);
        Ok(())
    }

    pub(crate) fn print(&self) {
        println!("<!-- table: {} -->", self.name);
        println!("| Work | Ours | Beside | Theirs | Ratio | Its range |\n|---|---|---|---|---|---|");
        println!("{}\n", self.rows.join("\n"));
    }
}

/// Three digits, or all that stand before the point.
fn figure(value: f64) -> String {
    if value < 999.5 {
        let decimals = [99.95, 9.995, 0.9995, 0.09995].into_iter().take_while(|limit| value < *limit).count();
        return format!("{value:.decimals$}");
    }
    let mut digits = format!("{value:.0}");
    for at in (1..digits.len()).rev().skip(2).step_by(3) {
        digits.insert(at, ',');
    }
    digits
}

fn ratio(value: f64) -> String {
    let decimals = [9.95, 1.995].into_iter().take_while(|limit| value < *limit).count() + usize::from(value < 0.0995);
    format!("{value:.decimals$}")
}

/// The end of a bench's `main`.
pub(crate) fn exit(outcome: Result<()>) -> ExitCode {
    outcome.map_or_else(
        |error| {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        },
        |()| ExitCode::SUCCESS,
    )
}
