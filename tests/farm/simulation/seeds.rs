//! Many seeds, on all cores.

use std::collections::BTreeMap;
use std::num::NonZero;
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::{fmt, thread};

use crate::scenario;
use crate::theme::Theme;

/// A history is mostly JSON that is made and dropped.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// How often something happened.
pub(crate) type Counts = BTreeMap<&'static str, u64>;

/// A seed that breaks an invariant, and which.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) seed: u64,
    pub(crate) violation: String,
}

impl fmt::Display for Failure {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "seed {} ({}): {}", self.seed, Theme::of(self.seed).name(), self.violation)
    }
}

/// What came of many seeds.
#[derive(Debug, Default)]
pub(crate) struct Played {
    seeds: usize,
    /// By seed.
    pub(crate) failures: Vec<Failure>,
    pub(crate) reached: Counts,
    /// A seed that reached each state.
    pub(crate) witnesses: BTreeMap<&'static str, u64>,
}

/// Plays the seeds in their order, until `enough` have failed.
pub(crate) fn play(seeds: &[u64], enough: usize) -> Played {
    let (next, played) = (AtomicUsize::new(0), Mutex::new(Played::default()));
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().map_or(1, NonZero::get) {
            scope.spawn(|| {
                while let Some(&seed) = seeds.get(next.fetch_add(1, Ordering::Relaxed)) {
                    let outcome = scenario::play(seed, false);
                    let mut played = played.lock().unwrap();
                    played.seeds += 1;
                    if played.seeds % 5_000 == 0 {
                        println!("{} of {} seeds, {} failed", played.seeds, seeds.len(), played.failures.len());
                    }
                    for (what, times) in outcome.reached {
                        *played.reached.entry(what).or_default() += times;
                        played.witnesses.entry(what).or_insert(seed);
                    }
                    played.failures.extend(outcome.violation.map(|violation| Failure { seed, violation }));
                    if played.failures.len() >= enough {
                        return;
                    }
                }
            });
        }
    });
    let mut played = played.into_inner().unwrap();
    played.failures.sort_by_key(|failure| failure.seed);
    played
}

/// Plays one seed, and prints what happens.
pub(crate) fn replay(seed: u64) -> ExitCode {
    scenario::warm_up();
    tracing_subscriber::fmt().without_time().with_ansi(false).with_max_level(tracing::Level::INFO).init();
    let outcome = scenario::play(seed, true);
    for (what, times) in outcome.reached {
        println!("{times:>9}  {what}");
    }
    match outcome.violation {
        None => ExitCode::SUCCESS,
        Some(violation) => {
            println!("{}", Failure { seed, violation });
            ExitCode::FAILURE
        }
    }
}

/// A variable of the environment, unless it is empty.
pub(crate) fn named(variable: &str) -> Option<String> {
    std::env::var(variable).ok().filter(|value| !value.is_empty())
}
