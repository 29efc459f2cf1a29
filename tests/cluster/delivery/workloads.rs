//! The PackageDeployment controller, with a real registry and Kubernetes' own controllers. Tests play the kubelet.

mod faults;
mod refusals;
mod runs;
mod schedules;
mod services;
pub(crate) mod tenant;

use bko_testkit::{Cluster, Part, Test, test};

macro_rules! named {
    ($function:path) => {
        test(concat!("workloads::", stringify!($function)), $function)
    };
}

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    vec![
        named!(runs::a_refused_job_replaces_no_run).variant(),
        named!(runs::a_revision_runs_once_however_its_job_goes),
        named!(runs::a_new_spec_acts_in_every_phase).variant(),
        named!(runs::a_rotated_store_serves_the_next_run).guard(),
        named!(runs::a_package_moves_between_cells_and_leaves_nothing).variant(),
        named!(runs::the_finalizer_outlives_neither_the_rights_nor_the_cell).variant(),
        named!(schedules::suspend_acts_although_the_rest_is_refused).variant(),
        named!(schedules::a_change_neither_cuts_a_run_nor_catches_up).variant(),
        named!(schedules::missed_starts_and_daylight_saving_time).variant(),
        named!(services::recreate_ends_the_old_pod_first).variant(),
        named!(services::a_failed_rollout_returns_and_scaling_is_left_alone),
        named!(services::the_old_mode_goes_when_the_new_is_ready).variant(),
        named!(services::an_account_without_pull_secrets_gets_those_of_the_cell).variant().serial(),
        named!(refusals::bad_input_is_one_condition_and_one_warning),
        named!(refusals::no_schema_changes_for_a_workload_that_is_refused).variant(),
        named!(refusals::a_package_of_the_reference_stalls_until_it_is_pushed_again).variant(),
        named!(refusals::an_object_of_the_reference_is_served_and_no_workload_is_adopted).variant(),
        named!(faults::a_kill_at_any_write_gives_one_run).variant().serial().also_in(Part::Soak),
        named!(faults::a_restart_writes_nothing_and_a_moved_tag_changes_nothing).serial(),
        named!(faults::a_slow_registry_hides_no_run_after_a_restart).variant().serial(),
        named!(faults::a_job_waits_for_no_event).variant().serial(),
        named!(faults::an_outage_touches_nothing_and_holds_nobody_up).variant().serial(),
    ]
}
