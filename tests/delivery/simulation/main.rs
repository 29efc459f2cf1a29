//! The controller of packages in a simulated cluster: the real election, caches, queue and passes, over a
//! modelled API server with faults, on simulated time. A story and a seed are always the same history.
//!
//! `BKO_SEED=<seed> cargo test --test delivery_simulation <test>` prints one history.
//! `BKO_SEEDS=<count>` plays so many seeds of each story.
//!
//! The resolver stands for the registry. A history has one `PackageDeployment`, all rights, and no Deployment that
//! follows a semantic package. `tests/delivery/cluster/model.rs` compares the model's writes with a real API server.
//! The model adds no defaults, and its controllers of workloads are not compared with the real ones.

#![expect(clippy::disallowed_methods, reason = "tests read clocks and the environment")]
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stdout, reason = "tests")]

mod check;
mod cluster;
#[path = "../../farm/simulation/entropy.rs"]
mod entropy;
mod network;
#[path = "../../farm/simulation/node.rs"]
mod node;
mod plots;
mod read;
mod registry;
mod rest;
mod server;
mod storm;
mod user;
mod world;

/// The controller's sources, with all broken variants in them behind a switch.
#[allow(warnings, clippy::all, clippy::restriction, reason = "generated; its original is checked")]
mod copy {
    include!(concat!(env!("OUT_DIR"), "/copy.rs"));
}

use std::collections::BTreeMap;
use std::ops::Range;
use std::process::ExitCode;

use libtest_mimic::{Arguments, Failed, Trial};
use plots::PLOTS;
use server::Code;
use world::{Outcome, Story};

const STORM: Story = |world| Box::pin(storm::tell(world));

fn main() -> ExitCode {
    world::notice_panics();
    // What a process sets up once would shift the random numbers of its first history.
    world::play(|world| Box::pin(storm::warm_up(world)), 0, Code::Product, false);
    let mut trials = vec![Trial::test("storms", storms), Trial::test("the_copy_repeats_a_history", copy_repeats)];
    for &(name, story) in PLOTS {
        trials.push(Trial::test(format!("plot::{name}"), move || holds(story, seeds(1)).map(drop)));
    }
    for (number, (name, _)) in copy::VARIANTS.iter().enumerate() {
        trials.push(Trial::test(format!("variant::{}", name.replace(' ', "_")), move || is_caught(number)));
    }
    libtest_mimic::run(&Arguments { test_threads: Some(1), ..Arguments::from_args() }, trials).exit_code()
}

fn number(variable: &str) -> Option<u64> {
    std::env::var(variable).ok().filter(|value| !value.is_empty()).map(|value| value.parse().expect(variable))
}

fn seeds(usual: u64) -> Range<u64> {
    let count = if std::env::var("BKO_REPEAT").as_deref() == Ok("full") { usual * 10 } else { usual };
    number("BKO_SEED").map_or(0..number("BKO_SEEDS").unwrap_or(count), |seed| seed..seed + 1)
}

fn play(story: Story, seed: u64, code: Code) -> Outcome {
    world::play(story, seed, code, number("BKO_SEED").is_some())
}

/// Returns how often each state was reached.
fn holds(story: Story, seeds: Range<u64>) -> Result<BTreeMap<&'static str, u64>, Failed> {
    let (mut reached, mut failures) = (BTreeMap::new(), Vec::new());
    for seed in seeds {
        let outcome = play(story, seed, Code::Product);
        outcome.reached.into_iter().for_each(|what| *reached.entry(what).or_default() += 1);
        failures.extend(outcome.violation.map(|violation| format!("BKO_SEED={seed}: {violation}")));
    }
    if failures.is_empty() { Ok(reached) } else { Err(failures.join("\n").into()) }
}

fn storms() -> Result<(), Failed> {
    let reached = holds(STORM, seeds(50))?;
    println!();
    reached.iter().for_each(|(what, times)| println!("{times:>9}  {what}"));
    let is_chosen = number("BKO_SEED").or(number("BKO_SEEDS")).is_some();
    match storm::STATES.iter().find(|what| !is_chosen && !reached.contains_key(*what)) {
        Some(never) => Err(format!("never reached: {never}").into()),
        None => Ok(()),
    }
}

/// So a seed is one history, and what catches a variant is the variant alone.
fn copy_repeats() -> Result<(), Failed> {
    match seeds(2).find(|&seed| play(STORM, seed, Code::Product) != play(STORM, seed, Code::Copy(None))) {
        Some(seed) => Err(format!("seed {seed} tells two histories").into()),
        None => Ok(()),
    }
}

/// The product passes the very seeds that a variant must fail.
fn is_caught(variant: usize) -> Result<(), Failed> {
    let (name, aim) = copy::VARIANTS[variant];
    if copy::UNWOVEN.contains(&name) {
        return Err("its passage in the sources has changed: mend variants.diff".into());
    }
    let (plot, expected) = aim.split_once(": ").ok_or("it names no plot and violation")?;
    let &(_, story) = PLOTS.iter().find(|known| known.0 == plot).ok_or("its plot is unknown")?;
    match seeds(1).find_map(|seed| play(story, seed, Code::Copy(Some(variant))).violation) {
        Some(violation) if violation.contains(expected) => Ok(()),
        other => Err(format!("expected {expected:?}, found {other:?}").into()),
    }
}
