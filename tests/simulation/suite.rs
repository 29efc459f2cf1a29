//! Turns a simulation's storms and plots into tests. No test depends on another, so each can have its own process.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::future::LocalBoxFuture;
use libtest_mimic::{Failed, Trial};

use crate::history::Outcome;
use crate::seeds::{self, Played};

/// How many further seeds a test plays at most, in search of a state that its usual seeds miss.
const MAX_FURTHER_SEEDS: usize = 200;

/// What happens in a world.
pub type Story<W> = fn(&W) -> LocalBoxFuture<'_, ()>;

/// Names async functions as plots.
#[macro_export]
macro_rules! plots {
    ($($plot:ident),* $(,)?) => { &[$((stringify!($plot), |world| Box::pin($plot(world)))),*] };
}

/// A test, a seed that it always plays, and a fault of the product that this history is known to expose.
pub type Regression = (&'static str, u64, &'static str);

/// The histories of one storm or plot. They are one test.
pub struct Series {
    /// The test's name within its simulation.
    pub name: String,
    /// The seeds of these histories, in their order.
    pub seeds: Box<dyn Iterator<Item = u64> + Send>,
    /// How many of them a default run plays.
    pub count: usize,
    /// The long run plays those below this one.
    pub long_end: u64,
    pub play: Arc<dyn Fn(u64) -> Outcome + Send + Sync>,
}

impl Series {
    /// A series of the seeds from 0 on.
    pub fn new(
        name: impl Into<String>,
        count: usize,
        long_end: u64,
        play: impl Fn(u64) -> Outcome + Send + Sync + 'static,
    ) -> Self {
        Self { name: name.into(), seeds: Box::new(0..), count, long_end, play: Arc::new(play) }
    }

    /// Takes the seeds that the environment asks for.
    fn first_seeds(&mut self) -> Vec<u64> {
        match (seeds::chosen(), seeds::count()) {
            (Some(seed), _) => vec![seed],
            (None, None) if seeds::is_long() => self.seeds.by_ref().take_while(|seed| *seed < self.long_end).collect(),
            (None, count) => self.seeds.by_ref().take(count.unwrap_or(self.count)).collect(),
        }
    }
}

/// What one simulation requires of its tests, which the tables name as their [`Series`] does.
pub struct Suite {
    /// The first part of each test's name.
    pub name: &'static str,
    pub regressions: &'static [Regression],
    /// The states that a test must reach, or its invariants would be checked in vain.
    pub states: &'static [(&'static str, &'static [&'static str])],
    /// Further seeds of a test, which reach the states that its other seeds miss.
    pub rare_seeds: &'static [(&'static str, &'static [u64])],
}

impl Suite {
    /// One test for each series, which requires that no history breaks an invariant.
    pub fn trials(&'static self, all: impl IntoIterator<Item = Series>) -> Vec<Trial> {
        let all = Vec::from_iter(all);
        let named = self.regressions.iter().map(|row| row.0).chain(self.states.iter().map(|row| row.0));
        for test in named.chain(self.rare_seeds.iter().map(|row| row.0)) {
            assert!(all.iter().any(|series| series.name == test), "a table names no test: {}::{test}", self.name);
        }
        let trial = |series: Series| Trial::test(format!("{}::{}", self.name, series.name), || self.check(series));
        all.into_iter().map(trial).collect()
    }

    /// A test that plays each seed twice, and requires the same history. In a process of its own, it also shows that
    /// what a process sets up once does not change its first history.
    pub fn repeats(&self, mut series: Series) -> Trial {
        let trial = Trial::test(format!("{}::{}", self.name, series.name), move || {
            match series.first_seeds().into_iter().find(|&seed| (series.play)(seed) != (series.play)(seed)) {
                Some(seed) => Err(format!("BKO_SEED={seed} has two histories; `--ignored` prints both").into()),
                None => Ok(()),
            }
        });
        // `BKO_SEED` shall print one history, and not three.
        trial.with_ignored_flag(seeds::chosen().is_some())
    }

    fn check(&self, mut series: Series) -> Result<(), Failed> {
        let mut seeds = BTreeSet::from_iter(series.first_seeds());
        let is_chosen = seeds::chosen().is_some() || seeds::count().is_some();
        if !is_chosen {
            seeds.extend(self.regressions.iter().filter(|row| row.0 == series.name).map(|row| row.1));
            seeds.extend(entries(self.rare_seeds, &series.name));
        }
        let played = self.hold(&series, &Vec::from_iter(seeds.iter().copied()))?;
        if is_chosen || seeds::is_long() {
            println!("\n{} seeds, with", played.seeds);
            played.reached.iter().for_each(|(state, times)| println!("{times:>9}  {state}"));
        }
        if is_chosen { Ok(()) } else { self.reach_states(series, &seeds, &played) }
    }

    /// Requires that no seed breaks an invariant. A failure names the faults that its seed is known to expose.
    fn hold(&self, series: &Series, seeds: &[u64]) -> Result<Played, Failed> {
        let played = seeds::play_all(seeds, &*series.play);
        let mut lines = Vec::new();
        for (seed, violation) in &played.failures {
            lines.push(format!("BKO_SEED={seed}: {violation}"));
            let known = self.regressions.iter().filter(|row| row.0 == series.name && row.1 == *seed);
            lines.extend(known.map(|(.., fault)| format!("  this is the regression case of code that {fault}")));
        }
        if lines.is_empty() { Ok(played) } else { Err(lines.join("\n").into()) }
    }

    /// A change of the product changes every history, so a state may have moved to a later seed.
    fn reach_states(&self, mut series: Series, done: &BTreeSet<u64>, played: &Played) -> Result<(), Failed> {
        let states = entries(self.states, &series.name);
        let mut missing = Vec::from_iter(states.filter(|state| !played.reached.contains_key(*state)));
        let later = series.seeds.by_ref().take_while(|seed| *seed < series.long_end);
        let mut further = Vec::from_iter(later.filter(|seed| !done.contains(seed)).take(MAX_FURTHER_SEEDS)).into_iter();
        while !missing.is_empty() {
            let seed = further.next().ok_or_else(|| format!("never reached: {missing:?}"))?;
            let reached = self.hold(&series, &[seed])?.reached;
            for state in missing.extract_if(.., |state| reached.contains_key(*state)) {
                println!("add {seed} to the rare_seeds of {}::{}; it reaches: {state}", self.name, series.name);
            }
        }
        Ok(())
    }
}

/// What a table lists for a test.
fn entries<T: Copy>(table: &[(&str, &[T])], test: &str) -> impl Iterator<Item = T> {
    table.iter().filter(move |row| row.0 == test).flat_map(|row| row.1).copied()
}
