//! The tests on real nodes, with kubelet and containerd.

#![allow(clippy::disallowed_methods, reason = "tests read clocks, files and the environment")]
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stderr, reason = "tests")]

mod apps;
mod delivery;
mod farm;
mod main_job;
mod nodes;
mod platform;

use std::process::ExitCode;

use bko_testkit::suite;

fn main() -> ExitCode {
    // In CI these share a node in this order: the farm by itself, and then one installation of all families.
    let groups = [
        ("apps", apps::tests()),
        ("delivery", delivery::tests()),
        ("farm", farm::tests()),
        ("main_job", main_job::tests()),
        ("platform", platform::tests()),
    ];
    bko_testkit::run("node", vec![suite(groups), suite([("nodes", nodes::tests())])])
}
