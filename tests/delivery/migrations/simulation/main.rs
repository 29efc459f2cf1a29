//! Planner and driver on a model of the databases, in paused time. `BKO_SEED` runs one seed.

#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "tests")]

mod folders;
mod foreign;
#[path = "../../../fuzz/sql.rs"]
mod fuzz;
#[path = "../model.rs"]
mod model;
mod rows;
mod story;
mod text;
#[path = "../texts.rs"]
mod texts;
mod traces;
mod undo;

#[allow(warnings, unreachable_pub, clippy::all, reason = "a copy of the sources, with the broken variants")]
mod product {
    include!(concat!(env!("OUT_DIR"), "/copy.rs"));
}

use bko_simulation::{Code, Outcome, seeds, violate};

fn repetitions(full: u64) -> u64 {
    if seeds::is_full() { full } else { full / 10 }
}

fn play(seed: u64, code: Code) -> Outcome {
    bko_simulation::play(seed, code, async || {
        story::tell(seed).await.unwrap_or_else(|error| violate(format_args!("{error:#}")));
    })
}

#[test]
fn every_seed_keeps_the_promises() {
    seeds::hold(&seeds::first(200), |seed| play(seed, Code::Copy(None))).unwrap();
}

#[test]
fn every_broken_variant_is_caught() {
    for variant in product::VARIANTS {
        let seed = variant.catch(&Vec::from_iter(0..2000), play);
        let seed = seed.unwrap_or_else(|failed| panic!("{}: {failed:?}", variant.name));
        assert_eq!(play(seed, Code::Copy(None)).violation, None, "seed {seed} fails without {} too", variant.name);
    }
}
