//! The tests that need the sandbox, but no Kubernetes: the farm on one host, migrations on real databases, and the
//! checks of `cluster setup`.

#![allow(clippy::disallowed_methods, reason = "tests read clocks, files and the environment")]
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stderr, reason = "tests")]

mod farm;
mod migrations;
mod setup;

use std::process::ExitCode;

use bko_testkit::suite;

fn main() -> ExitCode {
    migrations::runner::main().unwrap_or_else(|| {
        let on_a_machine = suite([("farm", farm::tests()), ("setup", setup::tests())]);
        bko_testkit::run("host", vec![on_a_machine, suite([("migrations", migrations::tests())])])
    })
}
