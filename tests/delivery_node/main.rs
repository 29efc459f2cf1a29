//! Delivery on a real node: packages are built, promoted and run.

#![allow(clippy::disallowed_methods, reason = "tests read clocks, files and the environment")]
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stderr, reason = "tests")]

use std::process::ExitCode;

fn main() -> ExitCode {
    let mut tests = Vec::new();
    bko_testkit::run::<bko_testkit::Node>(tests)
}
