//! The controller of apps in a simulated cluster: the real watches, caches, queue, passes and requests, over a
//! modelled API server with faults, on simulated time. A story and a seed are always the same history.
//!
//! The kubelet, the registry, Traefik, the console, the forge and Kubernetes' controllers are models that are not
//! compared with the real ones. No story has a monorepo, a `shpyrd.yaml`, a certificate, a bucket, a snapshot, a
//! write-ahead log or an election. A test on a real API server compares its writes with the model's, but not those
//! of namespaces, roles and quotas.

mod addons;
mod check;
mod cluster;
mod data;
mod edge;
mod forge;
mod kubelet;
mod namespaces;
mod objects;
mod plots;
mod previews;
mod registry;
mod regressions;
mod requests;
mod rest;
mod server;
mod states;
mod storage;
mod storm;
mod user;
mod world;

use bko_simulation::{Outcome, Series, Story, Suite, seeds};
use libtest_mimic::Trial;
use plots::{LONG_PLOTS, PLOTS};
use world::World;

static SUITE: Suite =
    Suite { name: "apps", regressions: regressions::REGRESSIONS, states: states::STATES, rare_seeds: &[] };

pub(crate) fn trials() -> Vec<Trial> {
    let plot = |&(name, story): &(&str, Story<World>), long_end| {
        Series::new(format!("plot::{name}"), 1, long_end, move |seed| play(story, seed))
    };
    let mut all = vec![Series::new("storm", 2, 50, play_storm)];
    all.extend(PLOTS.iter().map(|row| plot(row, 10)));
    all.extend(LONG_PLOTS.iter().filter(|_| seeds::is_long()).map(|row| plot(row, 1)));
    let mut trials = SUITE.trials(all);
    trials.push(SUITE.repeats(Series::new("a_seed_repeats_its_history", 1, 10, play_storm)));
    trials
}

fn play(story: Story<World>, seed: u64) -> Outcome {
    bko_simulation::play(seed, || World::tell(story))
}

fn play_storm(seed: u64) -> Outcome {
    play(|world| Box::pin(storm::tell(world)), seed)
}
