//! Plays many seeds, and reads from the environment which ones are asked for.

use std::collections::BTreeMap;
use std::num::NonZero;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::thread;

use crate::history::{Counts, Outcome};

/// No further seed is played after so many have failed.
const MAX_FAILURES: usize = 10;

/// The result of many seeds.
#[derive(Debug, Default)]
pub(crate) struct Played {
    pub(crate) seeds: usize,
    /// The violation of each seed that has one.
    pub(crate) failures: BTreeMap<u64, String>,
    pub(crate) reached: Counts,
}

/// Plays the seeds in their order: one at a time, or on all cores if [`use_all_cores`].
pub(crate) fn play_all(seeds: &[u64], play: impl Fn(u64) -> Outcome + Sync) -> Played {
    let (next, played) = (AtomicUsize::new(0), Mutex::new(Played::default()));
    let work = || {
        while let Some(&seed) = seeds.get(next.fetch_add(1, Ordering::Relaxed)) {
            let outcome = play(seed);
            let mut played = played.lock().unwrap();
            played.seeds += 1;
            if played.seeds % 5_000 == 0 {
                println!("{} of {} seeds, {} failed", played.seeds, seeds.len(), played.failures.len());
            }
            for (what, times) in outcome.reached {
                *played.reached.entry(what).or_default() += times;
            }
            played.failures.extend(outcome.violation.map(|violation| (seed, violation)));
            if played.failures.len() >= MAX_FAILURES {
                return;
            }
        }
    };
    let threads = if use_all_cores() { thread::available_parallelism().map_or(1, NonZero::get) } else { 1 };
    thread::scope(|scope| (0..threads).for_each(|_| drop(scope.spawn(work))));
    played.into_inner().unwrap()
}

/// Whether a test has so many seeds that it plays them in parallel.
pub fn use_all_cores() -> bool {
    is_long() || count().is_some()
}

/// The only seed to play, from `BKO_SEED`.
pub fn chosen() -> Option<u64> {
    variable("BKO_SEED").map(|seed| seed.parse().expect("BKO_SEED is a number"))
}

/// How many seeds each test plays, from `BKO_SEEDS`.
pub(crate) fn count() -> Option<usize> {
    variable("BKO_SEEDS").map(|count| count.parse().expect("BKO_SEEDS is a number"))
}

/// Whether this is the long run.
pub fn is_long() -> bool {
    variable("BKO_PART").as_deref() == Some("simulation")
}

/// A variable of the environment, unless it is empty.
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}
