//! The tests that need the sandbox, but no Kubernetes: the farm on one host, and migrations on real databases.

#![allow(clippy::disallowed_methods, reason = "tests read clocks, files and the environment")]
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stderr, reason = "tests")]

mod farm;
mod migrations;

use std::process::ExitCode;

use bko_testkit::suite;

fn main() -> ExitCode {
    migrations::runner::main().unwrap_or_else(|| {
        bko_testkit::run("host", vec![suite([("farm", farm::tests())]), suite([("migrations", migrations::tests())])])
    })
}
