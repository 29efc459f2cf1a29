//! A real node: pods run, volumes bind, names resolve, images are built.

mod builds;
mod cold_start;
mod credentials;
mod exec;
mod gate;
mod harness_checks;
mod identity;
pub(crate) mod installed;
mod layers;
mod lifetime;
mod main_job;
mod own_component;
mod pods;
mod pushed_image;
mod refusals;
mod sandbox;
mod verbs;

use std::time::Duration;

use bko_testkit::{Node, Part, Test, test};

/// Registers a function of the farm that tests share, under its own path.
macro_rules! story {
    ($function:path) => {
        bko_testkit::test(stringify!($function), |node| installed::tell(node, $function))
    };
}

const LONG: Duration = Duration::from_secs(1500);

/// Each has projects or namespaces of its own.
fn beside_each_other() -> Vec<Test<Node>> {
    let clones = story!(builds::clones::builds_beyond_64_run_on_clones_and_shrinking_cuts_none).variant().guard();
    vec![
        story!(main_job::the_main_job).also_in(Part::Release),
        story!(layers::modes_and_owners_are_those_of_a_plain_buildkitd).variant(),
        story!(builds::leader::the_leader_killed_in_mid_scale_down).variant().guard().also_in(Part::Soak).limit(LONG),
        story!(builds::killed::a_killed_daemon_comes_back_warm).variant().also_in(Part::Soak).limit(LONG),
        story!(builds::limits::a_twentieth_of_a_cpu).guard().only_in(Part::Soak).limit(LONG),
        story!(builds::limits::a_cache_that_is_filled).only_in(Part::Soak).limit(LONG),
        story!(gate::buildx_gives_up_and_then_builds).only_in(Part::Soak),
        story!(gate::a_daemon_that_is_ready_late_in_the_hold_is_waited_for).only_in(Part::Soak),
        story!(gate::a_client_that_was_held_in_vain_builds_at_its_next_attempt).variant(),
        story!(builds::daemon::the_end_of_its_pod).variant().guard().also_in(Part::Soak),
        // Its 70 real builds take the whole machine.
        if Part::is_soak() { clones.serial().limit(LONG) } else { clones }.also_in(Part::Soak),
        story!(builds::daemon::an_entry_that_is_deleted_by_hand).variant().guard(),
        story!(builds::daemon::an_unregistered_build_through_the_gateway).guard(),
        story!(builds::daemon::an_unregistered_build_past_the_gateway).variant().guard(),
        story!(builds::daemon::an_eviction_of_its_pod).variant().guard(),
        story!(builds::daemon::a_changed_template).guard(),
        story!(builds::daemon::the_deletion_of_its_project).variant().guard(),
        story!(gate::what_is_dialled_wakes),
        story!(gate::a_dial_during_a_scale_down).variant(),
        story!(gate::a_project_of_long_ago_stays_asleep).variant(),
        story!(gate::a_killed_daemon_is_told_to_its_clients).variant(),
        story!(gate::the_gateway_serves_the_api).variant(),
        story!(credentials::a_ci_needs_nothing_but_the_credentials).variant(),
        story!(exec::a_makefile_builds_unchanged_through_the_gateway).variant(),
        story!(verbs::a_project_is_inspected_reset_stopped_and_removed).variant().guard(),
        test!(harness_checks::rootless_buildkit_builds_the_example).variant(),
        test!(harness_checks::pod_runs_resolves_names_and_keeps_its_volume).variant(),
        test!(harness_checks::pushed_image_is_pulled).variant(),
        test!(harness_checks::an_unlisted_image_of_the_platform_fails_a_test).variant(),
        test!(harness_checks::own_image_runs).variant().also_in(Part::Release),
    ]
}

/// They look at the whole farm, disturb it, or install another.
fn one_after_the_other() -> Vec<Test<Node>> {
    vec![
        story!(main_job::the_installation_is_sound).also_in(Part::Release),
        story!(builds::limits::many_builds_over_a_slow_link).guard().only_in(Part::Soak),
        story!(gate::a_black_hole_is_found_by_the_user_timeout).only_in(Part::Soak),
        story!(builds::servers::servers_and_gateways_that_come_and_go).variant().guard(),
        story!(builds::upgrades::another_image_and_back).variant().guard(),
        test!(builds::daemons_are_recycled_between_builds).variant().guard().also_in(Part::Soak).limit(LONG),
        test!(cold_start::a_daemon_takes_a_placeholders_room_and_pulls_from_the_mirror).variant(),
        test!(identity::each_daemon_has_clients_of_its_own).variant().guard(),
        test!(sandbox::verify_fails_when_the_runtime_class_is_plain_runc).variant().limit(LONG),
        test!(builds::a_release_of_helm_is_taken_over_under_a_build).variant().guard(),
        test!(builds::a_release_of_helm_3_is_taken_over_under_a_build).guard().only_in(Part::Integrations),
        test!(lifetime::from_an_export_to_a_removal).variant().guard().limit(LONG),
        test!(pushed_image::one_command_installs_and_a_later_executable_needs_no_flag)
            .variant()
            .guard()
            .limit(LONG)
            .also_in(Part::Soak),
        test!(refusals::a_missing_image_is_told_with_a_way_to_have_it).variant(),
        test!(refusals::a_container_that_cannot_start_is_told).variant(),
        test!(own_component::life::metrics_server_is_installed_upgraded_rolled_back_restored_and_removed)
            .only_in(Part::Integrations)
            .limit(LONG),
        test!(own_component::flux::flux_gives_the_same_objects_as_init).alone().only_in(Part::Integrations).limit(LONG),
    ]
}

pub(crate) fn tests() -> Vec<Test<Node>> {
    let upgrade = test!(builds::releases::the_last_release_is_upgraded_under_load_and_rolled_back);
    let upgrade = upgrade.guard().limit(2 * LONG).alone().only_in(Part::Upgrade);
    beside_each_other()
        .into_iter()
        .chain(one_after_the_other().into_iter().map(Test::serial))
        .chain([upgrade])
        .collect()
}
