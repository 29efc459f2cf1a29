//! Delivery on a real node: packages are built, promoted and run.

#![allow(clippy::disallowed_methods, reason = "tests read clocks, files and the environment")]
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stderr, reason = "tests")]

mod app;
mod cube;
mod farm;
#[path = "../cluster/fixture.rs"]
#[allow(dead_code, reason = "here the server is a pod, so only the helpers for objects are used")]
mod fixture;
mod flux;
mod forge;
mod golden;
mod guide;
mod images;
mod pods;
mod runs;
mod schemas;
mod signatures;
mod stores;
mod streaming;
mod world;

use std::process::ExitCode;
use std::time::Duration;

use bko_testkit::{Part, test};
use libtest_mimic::Arguments;

fn main() -> ExitCode {
    let tests = [
        test!(guide::its_commands_run),
        test!(golden::through_the_farm_and_git).also_in(Part::Flux),
        test!(golden::without_git).variant(),
        test!(runs::a_schedule_changes_and_pauses_without_cutting_a_run).variant().also_in(Part::Soak),
        test!(streaming::no_request_is_lost).also_in(Part::Soak),
        test!(signatures::what_runs_goes_on_until_a_version_is_verified).also_in(Part::Soak),
        test!(stores::a_rotation_rolls_services_spares_runs_and_shows_no_secret).guard(),
        test!(streaming::the_old_mode_goes_when_the_new_is_ready).variant(),
        test!(runs::an_eviction_is_no_attempt).variant(),
        test!(runs::failures_are_told).variant(),
        test!(pods::one_that_cannot_start_is_named_with_its_cause),
        test!(pods::a_rollback_ends_the_attempts_of_the_withdrawn_version).variant(),
        test!(pods::an_environment_shapes_them),
        test!(cube::a_promotion_changes_the_answer).only_in(Part::Integrations),
    ];
    let mut arguments = Arguments::from_args();
    // These tests mostly wait for pods.
    arguments.test_threads.get_or_insert(6);
    // Their time includes the wait for the guide and for the installation.
    bko_testkit::run_with(arguments, tests.map(|test| test.limit(Duration::from_secs(900))).into())
}
