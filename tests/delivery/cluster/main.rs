//! Delivery on a real API server, where no pod runs.

#![allow(clippy::disallowed_methods, reason = "tests read clocks, files and the environment")]
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stderr, reason = "tests")]

mod access;
mod fixture;
mod install;
mod kinds;
mod migrations;
mod model;
mod promotion;
mod resolver;
mod stores;
#[allow(dead_code, reason = "the tests of the verbs use the rest")]
#[path = "../packages/support.rs"]
mod support;
mod workloads;

use std::process::ExitCode;

fn main() -> ExitCode {
    let mut tests = Vec::new();
    tests.extend(access::tests());
    tests.extend(install::tests());
    tests.extend(kinds::tests());
    tests.extend(migrations::tests());
    tests.extend(stores::tests());
    tests.extend(promotion::tests());
    tests.extend(workloads::tests());
    tests.extend(resolver::tests());
    tests.extend(model::tests());
    let mut arguments = libtest_mimic::Arguments::from_args();
    // They mostly wait, each in a cell of its own.
    arguments.test_threads.get_or_insert(8);
    bko_testkit::run_with::<bko_testkit::Cluster>(arguments, tests)
}
