//! The tests on a real API server. No pod runs: the tests play the kubelet.

#![allow(clippy::disallowed_methods, reason = "tests read clocks, files and the environment")]
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stderr, reason = "tests")]

mod api;
mod apps;
mod delivery;
mod farm;

use std::process::ExitCode;

fn main() -> ExitCode {
    if std::env::var_os("BKO_TOY").is_some() {
        return bko_engine::commands::run(&farm::toy::PLATFORM, bko_base::VERSION, std::env::args_os());
    }
    let groups =
        [("api", api::tests()), ("apps", apps::tests()), ("delivery", delivery::tests()), ("farm", farm::tests())];
    bko_testkit::run("cluster", vec![bko_testkit::suite(groups)])
}
