//! The simulation can fail: broken variants of the decision code, each caught
//! by some seed. The code under test is a copy of the sources, made by
//! `weave.rs` when the package is built, with all variants in it behind a switch.
//!
//! `make simulation MUTANT=<test> SEED=<seed>` plays one seed and prints what happened.

#![expect(clippy::disallowed_methods, reason = "tests read clocks and the environment")]
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stdout, reason = "tests")]
#![allow(dead_code, reason = "some of the simulation is for its other user")]

mod admin;
mod builds;
mod check;
mod client;
mod cluster;
mod context;
mod entropy;
mod network;
mod node;
mod plot;
mod replica;
mod scenario;
mod seeds;
mod states;
mod storage;
mod theme;
mod trap;

/// The copy.
#[allow(warnings, clippy::all, clippy::pedantic, reason = "generated; its original is checked")]
mod product {
    include!(concat!(env!("OUT_DIR"), "/product.rs"));
}

/// Which variant is in force.
mod mutant {
    use std::sync::atomic::{AtomicUsize, Ordering};

    static IN_FORCE: AtomicUsize = AtomicUsize::new(usize::MAX);

    pub(crate) fn is(number: usize) -> bool {
        IN_FORCE.load(Ordering::Relaxed) == number
    }

    pub(crate) fn set(number: usize) {
        IN_FORCE.store(number, Ordering::Relaxed);
    }
}

use std::process::ExitCode;

use libtest_mimic::{Arguments, Failed, Trial};
use product::VARIANTS;
use theme::Theme;

fn main() -> ExitCode {
    if let (Some(name), Some(seed)) = (seeds::named("BKO_MUTANT"), seeds::named("BKO_SEED")) {
        let number = VARIANTS.iter().position(|variant| test_name(variant) == name);
        mutant::set(number.expect("BKO_MUTANT is the name of a test"));
        return seeds::replay(seed.parse().expect("BKO_SEED is a number"));
    }
    let caught =
        VARIANTS.iter().enumerate().map(|(number, variant)| Trial::test(test_name(variant), move || is_caught(number)));
    let woven = Trial::test("all_variants_fit_the_sources", || match product::UNWOVEN {
        [] => Ok(()),
        unwoven => Err(format!("their passages in the sources have changed: {unwoven:?}").into()),
    });
    let trials = std::iter::once(woven).chain(caught).collect();
    // One switch for all: one at a time, each on all cores.
    libtest_mimic::run(&Arguments { test_threads: Some(1), ..Arguments::from_args() }, trials).exit_code()
}

fn test_name(variant: &str) -> String {
    variant.replace(' ', "_")
}

fn is_caught(number: usize) -> Result<(), Failed> {
    if product::UNWOVEN.contains(&VARIANTS[number]) {
        return Err("its passage in the sources has changed".into());
    }
    mutant::set(number);
    if product::SEEDS[number].is_some_and(|seed| scenario::play(seed, false).violation.is_some()) {
        return Ok(());
    }
    const LIMIT: usize = 2_000;
    let limit = seeds::named("BKO_SEEDS").map_or(LIMIT, |count| count.parse().expect("BKO_SEEDS is a number"));
    let all = Theme::seeds(product::THEMES[number], limit);
    match seeds::play(&all, 1).failures.first() {
        Some(failure) => {
            println!("write \"= {}\" into variants.diff; caught by {failure}", failure.seed);
            Ok(())
        }
        None => Err(format!("not caught by {limit} seeds").into()),
    }
}
