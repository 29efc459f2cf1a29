//! The control plane in a simulated cluster: the real routing API, writer, controller and lease, over a modelled API
//! server with faults, on simulated time. A seed decides the kind of world, its [`Theme`], and each theme is one test.
//!
//! Of a hundred seeds, 80 are storms over one project, ten are storms over several, and ten are plots. Requests are
//! lost, refused or delayed; watches lag, end and expire; servers crash and freeze; clocks jump; pods are killed; and
//! a modelled storage driver is late or fails. One world in a hundred lasts for hours, so that a roll can be overdue.
//! A test on a real API server compares it with the model, except for claims and snapshots.
//!
//! Seeds from 10,000,000 on are worlds in which caches are reset and expire: five plots, then a storm, and so on.
//! Their bucket is only a record of which layers each name holds.
//!
//! Daemons have no companion and no gateway, which shows that the entries and the gate suffice. So no volume grows by
//! its usage here. CRDs are always present. A freeze stops a server's network but not its timers.

mod admin;
mod builds;
mod check;
mod client;
mod cluster;
mod context;
mod plot;
mod regressions;
mod replica;
mod scenario;
mod states;
mod storage;
mod theme;

use std::sync::Arc;

use bko_simulation::{Series, Suite, seeds};
use libtest_mimic::Trial;
use scenario::play;
use theme::{DISCARDS, Theme};

/// The long run plays all seeds below this one.
const LONG_SEEDS: u64 = 10_000;
/// It also plays so many seeds of the worlds that discard caches.
const LONG_DISCARD_SEEDS: u64 = 1_200;

static SUITE: Suite = Suite {
    name: "farm",
    regressions: regressions::REGRESSIONS,
    states: states::STATES,
    rare_seeds: states::RARE_SEEDS,
};

pub(crate) fn trials() -> Vec<Trial> {
    for &(test, seed, fault) in SUITE.regressions {
        assert_eq!(Theme::of(seed).test(), test, "seed {seed} has another theme, so {fault:?} needs a new seed");
    }
    let mut trials = SUITE.trials(Theme::all().map(series));
    if let Some(seed) = seeds::chosen() {
        trials.retain(|trial| trial.name() == format!("{}::{}", SUITE.name, Theme::of(seed).test()));
    }
    let discards = Series::new("a_seed_that_discards_repeats_its_history", 1, DISCARDS + 12, play);
    trials.push(SUITE.repeats(Series::new("a_seed_repeats_its_history", 2, 100, play)));
    trials.push(SUITE.repeats(Series { seeds: Box::new(DISCARDS..), ..discards }));
    trials
}

fn series(theme: Theme) -> Series {
    let count = match theme {
        Theme::One => 8,
        // One history of hours costs as much as seven others, and the regression cases have two.
        Theme::Hours => 0,
        // Each round of these plots is another race.
        Theme::Plot(..) if theme.discards() => 3,
        Theme::Several | Theme::Discards | Theme::Plot(..) => 1,
    };
    let long_end = if theme.discards() { DISCARDS + LONG_DISCARD_SEEDS } else { LONG_SEEDS };
    Series { name: theme.test(), seeds: Box::new(theme.seeds()), count, long_end, play: Arc::new(play) }
}
