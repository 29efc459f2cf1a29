//! The planner and the driver of migrations on a model of the databases, in paused time, and the reading of their
//! files. The tests on real databases compare the model with PostgreSQL and ClickHouse.

/// Lists functions as tests. The compiler warns of one that is left out.
macro_rules! tests {
    ($($test:ident),* $(,)?) => { &[$((stringify!($test), $test)),*] };
}

mod folders;
mod foreign;
mod regressions;
mod rows;
mod story;
mod text;
mod traces;
mod undo;

use bko_simulation::{Outcome, Series, Suite, seeds, violate};
use libtest_mimic::Trial;

static SUITE: Suite = Suite { name: "migrations", regressions: regressions::REGRESSIONS, states: &[], rare_seeds: &[] };

pub(crate) fn trials() -> Vec<Trial> {
    let mut trials = SUITE.trials([Series::new("storm", 70, 2_000, play)]);
    let modules = [
        ("folders", folders::TESTS),
        ("foreign", foreign::TESTS),
        ("rows", rows::TESTS),
        ("text", text::TESTS),
        ("traces", traces::TESTS),
        ("undo", undo::TESTS),
    ];
    for (module, tests) in modules {
        trials.extend(tests.iter().map(|&(name, test)| {
            Trial::test(format!("migrations::{module}::{name}"), move || {
                test();
                Ok(())
            })
        }));
    }
    trials
}

fn repetitions(long: u64) -> u64 {
    if seeds::is_long() { long } else { long / 10 }
}

fn play(seed: u64) -> Outcome {
    bko_simulation::play(seed, async || {
        story::tell(seed).await.unwrap_or_else(|error| violate(format_args!("{error:#}")));
    })
}
