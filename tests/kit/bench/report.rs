//! How every bench measures and reports: sides take turns, and each row is a ratio of medians beside a peer.
//!
//! Tables go to standard output, from where `benches/run.sh` copies them into `docs/develop/benchmarks.md`. Progress
//! goes to standard error.

#![allow(dead_code, reason = "each bench uses a part")]
#![allow(clippy::disallowed_methods, reason = "it reads the clock and the environment")]
#![allow(clippy::print_stdout, clippy::print_stderr, reason = "speaks to a person")]

use std::fmt::Debug;
use std::process::ExitCode;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};

/// No further round begins once a comparison has spent this long on further rounds.
const PATIENCE: Duration = Duration::from_secs(30);
const MOST_ROUNDS: usize = 15;

fn asked_rounds() -> Option<usize> {
    let asked = std::env::var("BKO_BENCH_ROUNDS").ok().and_then(|rounds| rounds.parse().ok());
    asked.filter(|rounds| *rounds > 0)
}

/// How often each side is measured: `BKO_BENCH_ROUNDS`, or else `usual`.
pub fn rounds(usual: usize) -> usize {
    asked_rounds().unwrap_or(usual)
}

/// What a trial divides sizes and durations by: `BKO_BENCH_DIVISOR`, or else 1.
pub fn divisor() -> u64 {
    let asked = std::env::var("BKO_BENCH_DIVISOR").ok().and_then(|divisor| divisor.parse().ok());
    asked.filter(|divisor| *divisor > 0).unwrap_or(1)
}

/// The kubelet looks at containers once a second. A side that has had so many turns waits this long before its next
/// one, so that its `usual` rounds begin at moments all over that second.
pub fn offset(turns: usize, usual: usize) -> Duration {
    let rounds = rounds(usual);
    Duration::from_secs_f64((turns % rounds) as f64 / rounds as f64)
}

/// Measures each of `N` sides once in each round, and returns the results of each side.
///
/// It adds no rounds, so it is for warming up and for a baseline. Rows come from [`Table::compare`].
pub async fn in_turn<const N: usize, T: Debug>(
    rounds: usize,
    mut measure: impl AsyncFnMut(usize) -> Result<T>,
) -> Result<[Vec<T>; N]> {
    let mut results = [const { Vec::new() }; N];
    for _ in 0..rounds {
        add_round(&mut results, &mut measure).await?;
    }
    Ok(results)
}

/// Each round begins with another side, so that none always follows the same one.
async fn add_round<const N: usize, T: Debug>(
    results: &mut [Vec<T>; N],
    measure: &mut impl AsyncFnMut(usize) -> Result<T>,
) -> Result<()> {
    let round = results[0].len();
    for side in (0..N).map(|turn| (round + turn) % N) {
        let result = Box::pin(measure(side)).await?;
        eprintln!("round {}, side {side}: {result:.3?}", round + 1);
        results[side].push(result);
    }
    Ok(())
}

/// One figure of each round's result.
pub fn each<T>(results: &[T], figure: impl Fn(&T) -> f64) -> Vec<f64> {
    results.iter().map(figure).collect()
}

/// There must be a figure.
pub fn median(figures: &[f64]) -> f64 {
    let mut sorted = figures.to_vec();
    sorted.sort_by(f64::total_cmp);
    f64::midpoint(sorted[(sorted.len() - 1) / 2], sorted[sorted.len() / 2])
}

/// The smallest figure that `percent` of all do not exceed. There must be a figure.
pub fn percentile(figures: &[f64], percent: usize) -> f64 {
    let mut sorted = figures.to_vec();
    sorted.sort_by(f64::total_cmp);
    sorted[(sorted.len() * percent).div_ceil(100).max(1) - 1]
}

/// The table that follows the line `<!-- table: NAME -->` on the page.
pub struct Table {
    name: &'static str,
    rows: Vec<Row>,
}

struct Row {
    text: String,
    /// Whether its range is wider than half of its ratio.
    is_wide: bool,
}

impl Table {
    pub const fn new(name: &'static str) -> Self {
        Self { name, rows: Vec::new() }
    }

    /// Measures the sides in turn, and adds the `rows` of their results. While one is wide, it measures again, unless
    /// `BKO_BENCH_ROUNDS` is set.
    pub async fn compare<const N: usize, T: Debug>(
        &mut self,
        usual: usize,
        measure: impl AsyncFnMut(usize) -> Result<T>,
        rows: impl Fn(&mut Self, &[Vec<T>; N]) -> Result<()>,
    ) -> Result<[Vec<T>; N]> {
        let patience = if asked_rounds().is_some() { Duration::ZERO } else { PATIENCE };
        self.compare_within(rounds(usual), patience, measure, rows).await
    }

    /// The same with so many rounds at first, and this much time for further ones.
    pub async fn compare_within<const N: usize, T: Debug>(
        &mut self,
        first: usize,
        patience: Duration,
        mut measure: impl AsyncFnMut(usize) -> Result<T>,
        rows: impl Fn(&mut Self, &[Vec<T>; N]) -> Result<()>,
    ) -> Result<[Vec<T>; N]> {
        let mut results: [Vec<T>; N] = [const { Vec::new() }; N];
        for _ in 0..first {
            add_round(&mut results, &mut measure).await?;
        }
        let begun = Instant::now();
        loop {
            let mut trial = Self::new(self.name);
            rows(&mut trial, &results)?;
            let is_over = results[0].len() >= MOST_ROUNDS || begun.elapsed() >= patience;
            if is_over || trial.rows.iter().all(|row| !row.is_wide) {
                self.adopt(trial);
                return Ok(results);
            }
            add_round(&mut results, &mut measure).await?;
        }
    }

    fn adopt(&mut self, trial: Self) {
        for row in trial.rows {
            eprintln!("{}", row.text);
            self.rows.push(row);
        }
    }

    /// `ours` and `theirs` have one figure for each round, in `unit`. `peer` is another program, or a floor.
    ///
    /// A baseline that was measured earlier may have fewer rounds than `ours`, and is then repeated.
    pub fn row(&mut self, work: &str, unit: &str, ours: &[f64], peer: &str, theirs: &[f64]) -> Result<()> {
        ensure!(!theirs.is_empty() && theirs.len() <= ours.len(), "{work}: {ours:?} and {theirs:?} are not in pairs");
        let mut ratios: Vec<f64> = ours.iter().zip(theirs.iter().cycle()).map(|(ours, theirs)| ours / theirs).collect();
        ensure!(ratios.iter().all(|ratio| ratio.is_finite()), "{work}: {ours:?} has no ratio to {theirs:?}");
        ratios.sort_by(f64::total_cmp);
        let (ours, theirs) = (median(ours), median(theirs));
        let (middle, count) = (ours / theirs, ratios.len());
        // Further rounds could only widen a range from the lowest to the highest. From four independent rounds on, this
        // one holds the true median with a probability of at least 87%.
        let left_out = count.saturating_sub(4) / 3;
        let (low, high) = (ratios[left_out].min(middle), ratios[count - 1 - left_out].max(middle));
        let range = match (count, left_out) {
            (1, _) => "one round".to_owned(),
            (_, 0) => format!("{}–{}", ratio(low), ratio(high)),
            _ => format!("{}–{} in {count} rounds", ratio(low), ratio(high)),
        };
        let cell = |value: f64| format!("{} {unit}", figure(value)).trim_end().to_owned();
        let text = format!("| {work} | {} | {peer} | {} | {} | {range} |", cell(ours), cell(theirs), ratio(middle));
        self.rows.push(Row { text, is_wide: high - low > middle / 2.0 });
        Ok(())
    }

    /// The rows, without the head.
    pub fn body(&self) -> String {
        Vec::from_iter(self.rows.iter().map(|row| row.text.as_str())).join("\n")
    }

    pub fn print(&self) {
        println!("<!-- table: {} -->", self.name);
        println!("| Work | Ours | Beside | Theirs | Ratio | Its range |\n|---|---|---|---|---|---|");
        println!("{}\n", self.body());
        // `benches/run.sh` shows these lines.
        for row in self.rows.iter().filter(|row| row.is_wide) {
            eprintln!("wide: {}", row.text);
        }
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
pub fn exit(outcome: Result<()>) -> ExitCode {
    outcome.map_or_else(
        |error| {
            eprintln!("error: {error:#}");
            ExitCode::FAILURE
        },
        |()| ExitCode::SUCCESS,
    )
}
