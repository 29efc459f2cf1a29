//! The tests of a simulation that has a storm, plots, and variants that each name a plot.
//!
//! `BKO_SEED=<seed> cargo test --test <target> <test>` prints one history.
//! `BKO_SEEDS=<count>` plays so many seeds of each story.

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::sync::Mutex;

use futures::future::LocalBoxFuture;
use libtest_mimic::{Arguments, Failed, Trial};

use crate::history::{self, Code, Outcome};
use crate::seeds;
use crate::variant::Variant;

/// What happens in a world.
pub type Story<W> = fn(&W) -> LocalBoxFuture<'_, ()>;

/// Names async functions as plots.
#[macro_export]
macro_rules! plots {
    ($($plot:ident),* $(,)?) => { &[$((stringify!($plot), |world| Box::pin($plot(world)))),*] };
}

pub struct Suite<W: 'static> {
    /// Makes a world, and tells a story in it.
    pub tell: fn(Story<W>) -> LocalBoxFuture<'static, ()>,
    pub storm: Story<W>,
    /// How many its tier plays.
    pub storms: u64,
    /// What they must reach between them.
    pub storm_states: &'static [&'static str],
    /// The first also warms the process up.
    pub plots: &'static [(&'static str, Story<W>)],
    /// What storms and plots must reach between them.
    pub states: &'static [&'static str],
    pub variants: &'static [Variant],
}

/// What the product's histories have reached so far.
static REACHED: Mutex<BTreeSet<String>> = Mutex::new(BTreeSet::new());

impl<W> Suite<W> {
    pub fn run(&'static self) -> ExitCode {
        self.run_with_long_plots(&[])
    }

    /// The `long` plots are played only in a full run, and with one seed.
    pub fn run_with_long_plots(&'static self, long: &[(&str, Story<W>)]) -> ExitCode {
        history::warm_up(|| (self.tell)(self.plots[0].1));
        let arguments = Arguments { test_threads: Some(1), ..Arguments::from_args() };
        let mut trials = vec![
            Trial::test("storms", || self.holds(self.storm, self.storms).and_then(|()| reached(self.storm_states))),
            Trial::test("the_copy_repeats_a_history", || self.copy_repeats()),
        ];
        for &(name, story) in self.plots {
            trials.push(Trial::test(format!("plot::{name}"), move || self.holds(story, 1)));
        }
        for &(name, story) in long.iter().filter(|_| seeds::is_full()) {
            let only = [seeds::chosen().unwrap_or_default()];
            let play = move || seeds::hold(&only, |seed| self.play(story, seed, Code::Product)).map(drop);
            trials.push(Trial::test(format!("plot::{name}"), play));
        }
        for &variant in self.variants {
            trials.push(Trial::test(format!("variant::{}", variant.name), move || self.catches(variant)));
        }
        if !self.states.is_empty() && arguments.filter.is_none() && arguments.skip.is_empty() {
            trials.push(Trial::test("every_state_is_reached", || reached(self.states)));
        }
        libtest_mimic::run(&arguments, trials).exit_code()
    }

    fn play(&self, story: Story<W>, seed: u64, code: Code) -> Outcome {
        history::play(seed, code, || (self.tell)(story))
    }

    fn holds(&self, story: Story<W>, count: u64) -> Result<(), Failed> {
        let played = seeds::hold(&seeds::first(count), |seed| self.play(story, seed, Code::Product))?;
        if count > 1 {
            println!();
            played.reached.iter().for_each(|(what, times)| println!("{times:>9}  {what}"));
        }
        REACHED.lock().unwrap().extend(played.reached.into_keys());
        Ok(())
    }

    /// So a seed is one history, and what catches a variant is the variant alone.
    fn copy_repeats(&self) -> Result<(), Failed> {
        let twice = |seed| [Code::Product, Code::Copy(None)].map(|code| self.play(self.storm, seed, code));
        seeds::repeat(&seeds::first(self.storms.div_ceil(25)), twice)
    }

    /// The product passes the very seeds that a variant must fail.
    fn catches(&self, variant: Variant) -> Result<(), Failed> {
        let &(_, story) = self.plots.iter().find(|plot| plot.0 == variant.story).ok_or("its plot is unknown")?;
        variant.catch(&seeds::first(1), |seed, code| self.play(story, seed, code)).map(drop)
    }
}

fn reached(states: &[&str]) -> Result<(), Failed> {
    let reached = REACHED.lock().unwrap();
    let missing: Vec<_> = states.iter().filter(|what| !reached.contains(**what)).collect();
    let is_chosen = seeds::chosen().or(seeds::count()).is_some();
    if missing.is_empty() || is_chosen { Ok(()) } else { Err(format!("never reached: {missing:?}").into()) }
}
