//! The controller of packages in a simulated cluster: the real election, caches, queue and passes, over a
//! modelled API server with faults, on simulated time. A story and a seed are always the same history.
//!
//! The resolver stands for the registry. A history has one `PackageDeployment`, all rights, and no Deployment that
//! follows a semantic package. A test on a real API server compares its writes with the model's.
//! The model adds no defaults, and its controllers of workloads are not compared with the real ones.

mod check;
mod cluster;
mod plots;
mod read;
mod registry;
mod regressions;
mod rest;
mod server;
mod storm;
mod user;
mod world;

use bko_simulation::{Outcome, Series, Story, Suite};
use libtest_mimic::Trial;
use plots::PLOTS;
use world::World;

static SUITE: Suite = Suite {
    name: "delivery",
    regressions: regressions::REGRESSIONS,
    states: &[("storm", storm::STATES)],
    rare_seeds: &[],
};

pub(crate) fn trials() -> Vec<Trial> {
    let plots =
        PLOTS.iter().map(|&(name, story)| Series::new(format!("plot::{name}"), 1, 10, move |seed| play(story, seed)));
    let mut trials = SUITE.trials(plots.chain([Series::new("storm", 8, 500, play_storm)]));
    trials.push(SUITE.repeats(Series::new("a_seed_repeats_its_history", 1, 20, play_storm)));
    trials
}

fn play(story: Story<World>, seed: u64) -> Outcome {
    bko_simulation::play(seed, || World::tell(story))
}

fn play_storm(seed: u64) -> Outcome {
    play(|world| Box::pin(storm::tell(world)), seed)
}
