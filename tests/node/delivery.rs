//! Delivery on a real node: packages are built, promoted and run.

mod app;
mod cube;
mod farm;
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

use std::time::Duration;

use bko_testkit::{Node, Part, Test, test};

pub(crate) fn tests() -> Vec<Test<Node>> {
    let tests = [
        test!(guide::its_commands_run).alone(),
        test!(golden::through_the_farm_and_git).also_in(Part::Integrations),
        test!(golden::without_git),
        test!(runs::a_schedule_changes_and_pauses_without_cutting_a_run).also_in(Part::Soak),
        test!(streaming::no_request_is_lost).also_in(Part::Soak),
        test!(signatures::what_runs_goes_on_until_a_version_is_verified).also_in(Part::Soak),
        test!(stores::a_rotation_rolls_services_spares_runs_and_shows_no_secret).guard(),
        test!(streaming::the_old_mode_goes_when_the_new_is_ready),
        test!(runs::an_eviction_is_no_attempt),
        test!(runs::failures_are_told),
        test!(pods::one_that_cannot_start_is_named_with_its_cause),
        test!(pods::a_rollback_ends_the_attempts_of_the_withdrawn_version),
        test!(pods::an_environment_shapes_them),
    ];
    let cube = test!(cube::a_promotion_changes_the_answer).only_in(Part::Integrations);
    // The main job is the case in CI. A test's time includes the wait for the installation.
    tests.map(Test::variant).into_iter().chain([cube]).map(|test| test.limit(Duration::from_secs(900))).collect()
}
