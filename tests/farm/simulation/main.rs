//! The control plane in a simulated cluster: the real routing API, writer,
//! controller and lease, over a modelled API server with faults, on simulated
//! time. Each seed is one history; the same seed is always the same history.
//!
//! `make simulation SEED=<seed>` plays one seed and prints what happened.
//! `make simulation THEME=<name> SEEDS=<count>` plays some seeds of one kind of world.
//!
//! Of a hundred seeds, 80 are storms over one project, ten are storms over several, and ten are plots. Requests are
//! lost, refused or delayed; watches lag, end and expire; servers crash and freeze; clocks jump; pods are killed; and
//! a modelled storage driver is late or fails. One world in a hundred lasts for hours, so that a roll can be overdue.
//! A run fails if it misses one of the counted states. `tests/farm/cluster/model_conformance.rs` compares the model
//! with a real API server, except for claims and snapshots.
//!
//! Seeds from 10,000,000 on are worlds in which caches are reset and expire (`THEME=discard`): five plots, then a
//! storm, and so on. Their bucket is only a record of which layers each name holds.
//!
//! Daemons have no companion and no gateway, which shows that the entries and the gate suffice. So no volume grows by
//! its usage here. CRDs are always present. A freeze stops a server's network but not its timers. Broken variants
//! leave the routing API, `clones.rs` and `queue.rs` unchanged, and break the controller's calls to them.

#![expect(clippy::disallowed_methods, reason = "tests read clocks and the environment")]
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stdout, reason = "tests")]

mod admin;
mod builds;
mod check;
mod client;
mod cluster;
mod context;
mod plot;
mod replica;
mod scenario;
mod states;
mod storage;
mod theme;

/// The code under test. `mutants.rs` has a breakable copy in its place.
#[expect(clippy::single_component_path_imports, reason = "they are reached through this module")]
mod product {
    pub(crate) use {bko_farm, bko_farm_core, bko_runtime};
}

use std::process::ExitCode;
use std::time::Instant;

use bko_simulation::{Code, Outcome, seeds};
use libtest_mimic::{Arguments, Failed, Trial};
use theme::{DISCARDS, Theme};

fn main() -> ExitCode {
    if let Some(seed) = seeds::chosen() {
        return scenario::replay(seed, Code::Product);
    }
    let trials = vec![
        Trial::test("invariants_hold_over_many_seeds", invariants_hold),
        Trial::test("expiry_and_reset_race_with_routes", discards_race).with_ignored_flag(chosen().is_some()),
        Trial::test("a_seed_is_always_the_same_history", histories_repeat),
    ];
    libtest_mimic::run(&Arguments { test_threads: Some(1), ..Arguments::from_args() }, trials).exit_code()
}

/// How many seeds `make test-full` plays, and how far the search for a state goes.
const FULL: u64 = 10_000;

/// How many seeds the tier plays, beside [`states::RARE`].
const ORDINARY: u64 = 100;

/// And what is to be tried is tried: no invariant is checked in vain.
fn invariants_hold() -> Result<(), Failed> {
    let usual = || {
        if seeds::is_full() { (0..FULL).collect() } else { (0..ORDINARY).chain(states::RARE.iter().copied()).collect() }
    };
    let (begin, all) = (Instant::now(), chosen().unwrap_or_else(usual));
    let played = seeds::hold(&all, play)?;
    println!("\n{} seeds in {:.0} s, with", all.len(), begin.elapsed().as_secs_f64());
    for what in states::STATES {
        println!("{:>9}  {what}", played.reached.get(*what).copied().unwrap_or(0));
    }
    let mut missing: Vec<_> = states::STATES.iter().filter(|what| !played.reached.contains_key(**what)).collect();
    // A change of the code changes every history, so a rare state may have moved to another seed.
    let mut further = (ORDINARY..FULL).step_by(50).filter(|_| !seeds::is_full());
    while let Some(never) = missing.first().filter(|_| chosen().is_none()) {
        let from = further.next().ok_or_else(|| format!("never reached: {never}"))?;
        let witnesses = seeds::hold(&Vec::from_iter(from..from + 50), play)?.witnesses;
        for what in missing.extract_if(.., |what| witnesses.contains_key(**what)) {
            println!("write {} into RARE of states.rs; it reaches: {what}", witnesses[*what]);
        }
    }
    Ok(())
}

/// No build loses its daemon or gets discarded layers, and every race has really occurred.
fn discards_race() -> Result<(), Failed> {
    let mut end = DISCARDS + if seeds::is_full() { 1_200 } else { 18 };
    let mut reached = seeds::hold(&Vec::from_iter(DISCARDS..end), play)?.reached;
    // Some states come only in a storm, and a change of the code changes every storm.
    while let Some(never) = states::DISCARD_STATES.iter().find(|what| !reached.contains_key(**what)) {
        if end >= DISCARDS + 120 {
            return Err(format!("never reached: {never}").into());
        }
        for (what, times) in seeds::hold(&Vec::from_iter(end..end + 6), play)?.reached {
            *reached.entry(what).or_default() += times;
        }
        end += 6;
    }
    println!("\n{} seeds, with", end - DISCARDS);
    for what in states::DISCARD_STATES {
        println!("{:>9}  {what}", reached[*what]);
    }
    Ok(())
}

fn play(seed: u64) -> Outcome {
    scenario::play(seed, Code::Product)
}

/// The seeds that the environment asks for, if it does.
fn chosen() -> Option<Vec<u64>> {
    let (theme, count) = (seeds::variable("BKO_THEME"), seeds::count());
    (theme.is_some() || count.is_some()).then(|| Theme::seeds(&theme.unwrap_or_default(), count.unwrap_or(100)))
}

fn histories_repeat() -> Result<(), Failed> {
    let (ordinary, discards) = if seeds::is_full() { (100, 12) } else { (6, 1) };
    let all = chosen().unwrap_or_else(|| [Theme::seeds("", ordinary), Theme::seeds("discard", discards)].concat());
    seeds::repeat(&all, |seed| [seed; 2].map(play))
}
