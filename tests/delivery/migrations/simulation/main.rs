//! Planner and driver on a model of the databases, in paused time. `BKO_SEED` runs one seed.

#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "tests")]

mod folders;
mod foreign;
#[path = "../../../fuzz/sql.rs"]
mod fuzz;
#[path = "../model.rs"]
mod model;
mod story;
mod text;
#[path = "../texts.rs"]
mod texts;
mod undo;

#[allow(warnings, unreachable_pub, clippy::all, reason = "a copy of the sources, with the broken variants")]
mod product {
    include!(concat!(env!("OUT_DIR"), "/product.rs"));
}

use std::cell::Cell;

thread_local!(static VARIANT: Cell<Option<usize>> = const { Cell::new(None) });

fn in_force(variant: usize) -> bool {
    VARIANT.get() == Some(variant)
}

fn repetitions(full: u64) -> u64 {
    if std::env::var("BKO_REPEAT").is_ok_and(|value| value == "full") { full } else { full / 10 }
}

fn run(seed: u64) -> anyhow::Result<()> {
    tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build()?.block_on(story::tell(seed))
}

#[test]
fn every_seed_keeps_the_promises() {
    let chosen = std::env::var("BKO_SEED").map(|seed| seed.parse().unwrap());
    for seed in chosen.map_or(0..repetitions(2000), |seed| seed..seed + 1) {
        run(seed).unwrap_or_else(|error| panic!("BKO_SEED={seed}: {error:#}"));
    }
}

#[test]
fn every_broken_variant_is_caught() {
    assert_eq!(product::UNWOVEN, [""; 0], "these no longer fit the sources");
    let mut missed = Vec::new();
    for (variant, name) in product::VARIANTS.iter().enumerate() {
        VARIANT.set(Some(variant));
        match (0..2000).find_map(|seed| Some((seed, run(seed).err()?))) {
            Some((seed, error)) => {
                println!("{name}: seed {seed}: {:.90}", error.to_string());
                VARIANT.set(None);
                run(seed).expect("the seed fails without the variant too");
            }
            None => missed.push(name),
        }
    }
    VARIANT.set(None);
    assert!(missed.is_empty(), "{missed:#?}");
}
