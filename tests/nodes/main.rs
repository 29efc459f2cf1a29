//! The platform on three nodes, of which some are drained, cut off, killed or added.
//!
//! Each story needs a cluster of its own. `$BKO_STORY` names its module, and `tests/runner/plan/parts.rs` lists them.

#![allow(clippy::disallowed_methods, reason = "tests read clocks, files and the environment")]
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stderr, reason = "tests")]

mod harness;
#[path = "../apps/node/internet.rs"]
#[allow(dead_code, reason = "the tests on one node use the rest")]
mod internet;
#[path = "../apps/node/load.rs"]
#[allow(dead_code, reason = "the tests on one node use the rest")]
mod load;
mod outages;
#[path = "../apps/node/registry.rs"]
#[allow(dead_code, reason = "the tests on one node use the rest")]
mod registry;
mod storage;
#[path = "../apps/node/world.rs"]
#[allow(dead_code, reason = "the tests on one node use the rest")]
mod world;

use std::process::ExitCode;
use std::time::Duration;

use bko_testkit::{Nodes, Part, Test, test};

fn main() -> ExitCode {
    let stories: Vec<Test<Nodes>> = vec![
        test!(harness::nodes_are_apart_and_come_and_go),
        test!(storage::caches_are_copied_grow_and_outlive_their_nodes),
        test!(outages::builds_and_apps_outlive_their_nodes).guard(),
    ];
    let module = std::env::var("BKO_STORY").map(|story| story + "::").unwrap_or_default();
    let chosen = stories.into_iter().filter(|story| story.name().starts_with(&module));
    bko_testkit::run(chosen.map(|story| story.serial().limit(Duration::from_secs(2400)).only_in(Part::Nodes)).collect())
}
