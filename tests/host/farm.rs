//! One host: `bko-install up` with real `buildkitd` processes, as root and as
//! an ordinary user, in namespaces of their own.

mod action;
mod anonymous;
mod backups;
mod buildd;
mod builds;
mod cancelled;
mod cgroups;
mod clients;
mod clock;
mod clones;
mod cold_cache;
mod dashboard;
mod disk;
mod exec;
mod faults;
mod fetch;
mod guide;
mod identities;
mod incus;
mod insight;
mod killed;
mod lifecycle;
mod memory;
mod mounts;
mod neighbours;
mod released;
mod rows;
mod signing_in;
mod silent;
mod sockets;
mod steps;
mod storage;
mod terminal;
mod timers;
mod unit;
mod zfs;

use std::sync::Arc;
use std::time::Duration;

use bko_testkit::tools::Tools;
use bko_testkit::{Part, Test, host, test};

/// A machine with BuildKit and nothing else.
pub(crate) struct Machine {
    pub(crate) tools: Arc<Tools>,
}

impl bko_testkit::Tier for Machine {
    const NAME: &'static str = "local";
    const PROGRAMS: &'static [&'static str] = &[
        "docker-registry",
        "buildkitd",
        "buildctl",
        "buildx",
        "rootlesskit",
        "runc",
        "newuidmap",
        "busybox",
        "setpriv",
        "cc",
        "script",
        "systemd-analyze",
        "mkfs.ext4",
        "mkfs.xfs",
        "mkfs.btrfs",
        "slirp4netns",
        "ip",
        "make",
        "python3",
        "openssl",
        "age",
        "zstd",
        "skopeo",
        "registry",
        "nft",
        "etcd",
        "kube-apiserver",
        "kubectl",
    ];

    async fn start(tools: Arc<Tools>) -> anyhow::Result<Self> {
        host::furnish(&tools)?;
        Ok(Self { tools })
    }
}

/// Waits until the farm has heard that no build of a project runs. A daemon says so later than its client.
pub(crate) async fn until_no_build(farm: &mut host::Farm, key: &str) -> anyhow::Result<()> {
    farm.until("no build runs", |farm| {
        Ok(farm.project(key)?.summary.active_builds.is_none_or(|active| active.is_empty()))
    })
    .await
}

pub(crate) fn tests() -> Vec<Test<Machine>> {
    vec![
        test!(disk::idle_caches_make_room_on_a_small_disk)
            .variant()
            .also_in(Part::Soak)
            .limit(Duration::from_secs(1200)),
        test!(dashboard::builds_are_watched_and_every_page_is_sound).limit(Duration::from_secs(1200)),
        test!(dashboard::what_a_build_says_stays_text_and_keeps_no_secret)
            .variant()
            .guard()
            .also_in(Part::Soak)
            .limit(Duration::from_secs(1200)),
        test!(dashboard::history_outlives_daemons_and_keeps_none_warm).variant().limit(Duration::from_secs(1200)),
        test!(storage::every_file_system_keeps_and_copies_caches).variant(),
        test!(lifecycle::an_entry_that_nobody_uses_does_not_hold_the_end).variant(),
        test!(anonymous::a_hello_keeps_no_daemon_from_zero).variant(),
        test!(fetch::buildkit_comes_out_of_its_image_however_often_the_registry_cuts).variant(),
        test!(disk::garbage_collection_knows_the_disk_that_there_is).variant(),
        test!(clock::a_clock_that_jumps_under_a_running_farm_cuts_nothing_and_loses_nothing).variant().guard(),
        test!(insight::builds_by_buildctl_tell_what_the_cache_saved).variant(),
        test!(insight::builds_by_buildx_tell_what_the_cache_saved),
        test!(mounts::what_a_killed_daemon_left_is_in_nobodys_way).variant(),
        test!(cold_cache::builds_succeed_when_the_bucket_is_slow_forbidden_or_away).variant(),
        test!(action::the_example_pushes_an_image_and_names_its_digest),
        test!(action::every_kind_of_input_reaches_the_build_as_it_was_written).variant(),
        test!(action::a_job_without_a_token_presents_its_identity).variant(),
        test!(action::a_build_that_fails_or_is_cancelled_is_released).variant(),
        test!(action::a_wrong_input_is_named_before_the_farm_is_asked).variant(),
        test!(backups::old_credentials_build_after_a_restore_into_an_empty_folder),
        test!(backups::a_bucket_keeps_what_was_read_back_and_refusals_name_their_cure).variant(),
        test!(backups::a_bucket_with_versions_is_named_until_they_expire).variant(),
        test!(backups::stock_age_and_tar_open_an_archive).variant(),
        test!(buildd::the_caches_and_clients_of_its_runtime_docker_are_taken_over).variant(),
        test!(buildd::its_unit_takes_over_a_dataset_once_its_instance_is_stopped).serial().only_in(Part::Soak),
        test!(builds::a_stock_client_builds_without_dns_and_the_second_time_from_the_cache).also_in(Part::Release),
        test!(builds::an_ordinary_user_runs_a_farm).also_in(Part::Release),
        test!(builds::names_below_a_domain_lead_there_too).variant(),
        test!(builds::names_below_localhost_lead_to_this_machine).variant(),
        test!(builds::untrusted_builds_are_refused_unless_they_are_allowed).guard(),
        test!(clients::bake_and_compose_build_on_the_daemon_of_the_project).variant(),
        test!(clients::no_builder_is_left_that_wakes_a_daemon).variant(),
        test!(clients::a_registry_without_tls_or_with_an_authority_of_its_own_is_told_and_then_used).variant(),
        test!(clients::a_password_in_a_malformed_url_is_kept_nowhere).guard(),
        test!(clones::a_saturated_project_builds_on_copies_of_its_cache),
        test!(cold_cache::a_cold_daemon_builds_from_what_another_exported).guard(),
        test!(cold_cache::a_cache_that_was_exported_with_a_shared_key_stays_usable).variant(),
        test!(cold_cache::a_silent_server_is_left_out_until_it_answers).variant(),
        test!(cold_cache::every_target_of_a_bake_comes_back_from_the_bucket).variant(),
        test!(cold_cache::prune_and_rm_discard_the_cold_cache).variant(),
        test!(cold_cache::lifecycle_rules_are_signed_and_written_once).variant(),
        test!(exec::a_makefile_builds_unchanged_and_a_kill_leaves_docker_as_it_was),
        test!(exec::input_signals_and_the_exit_code_pass_through).variant(),
        test!(exec::a_long_command_renews_its_route_and_still_builds).variant(),
        test!(exec::the_action_serves_the_later_steps_and_releases_after_the_job).variant(),
        test!(guide::the_first_steps_end_in_a_cached_build),
        test!(lifecycle::two_first_routes_start_one_daemon),
        test!(lifecycle::daemons_start_one_after_the_other_with_one_slot).variant(),
        test!(lifecycle::an_idle_daemon_goes_to_zero_and_a_dial_wakes_it).guard(),
        test!(lifecycle::a_build_that_nobody_registered_keeps_its_daemon).guard(),
        test!(memory::an_idle_daemon_above_its_bound_is_recycled_and_stays_warm).guard(),
        test!(timers::a_daemon_is_judged_no_sooner_than_it_is_set).variant(),
        test!(lifecycle::ctrl_c_lets_builds_end_first).guard(),
        test!(lifecycle::the_least_recently_used_cache_makes_room).guard(),
        test!(lifecycle::cut_builds_end_and_stay_away).variant(),
        test!(lifecycle::what_is_removed_is_removed_whoever_routes_meanwhile).variant().also_in(Part::Soak),
        test!(lifecycle::stop_logs_rm_and_prune_do_what_they_say),
        test!(killed::whoever_is_killed_nothing_is_lost).guard().also_in(Part::Soak).limit(Duration::from_secs(900)),
        test!(killed::a_daemon_that_no_project_knows_of_is_ended).variant(),
        test!(killed::a_daemon_that_dies_is_started_again).variant(),
        test!(faults::the_second_on_a_folder_is_told_who_has_it).variant(),
        test!(faults::flags_that_cannot_work_are_refused),
        test!(faults::a_given_token_is_handed_to_clients_on_the_host).guard(),
        test!(faults::a_taken_port_is_named_with_its_flag).variant(),
        test!(faults::a_daemon_that_cannot_start_is_told_with_its_last_word).variant(),
        test!(faults::a_state_folder_is_its_owners_alone).guard(),
        test!(faults::the_routing_api_without_tls_is_for_this_host),
        test!(faults::a_damaged_state_is_told_and_caches_are_found_again),
        test!(faults::a_full_disk_refuses_routes_and_loses_nothing).variant(),
        test!(faults::a_clock_that_was_put_back_is_told_and_keeps_no_daemon).variant(),
        test!(identities::a_job_builds_with_its_identity_and_nothing_else).guard(),
        test!(identities::a_pull_request_finds_no_way_into_the_cache_of_main).guard(),
        test!(identities::many_targets_make_no_more_projects_than_a_repository_may_have).variant(),
        test!(identities::a_repository_that_took_anothers_name_gets_its_cache_only_when_that_is_accepted)
            .variant()
            .guard(),
        test!(identities::a_key_that_is_anothers_opens_no_other_cache).variant().guard(),
        test!(incus::projects_build_apart_in_containers_and_outlive_a_kill).serial().guard(),
        test!(incus::forks::a_fork_reaches_public_addresses_and_no_private_one).serial().guard().only_in(Part::Soak),
        test!(incus::forks::a_fork_begins_with_its_projects_layers_and_writes_to_its_own)
            .serial()
            .guard()
            .only_in(Part::Soak),
        test!(incus::machines::incus_takes_what_a_forks_virtual_machine_is_asked_with).serial().only_in(Part::Soak),
        test!(incus::caches::a_cache_goes_from_one_runtime_to_the_other_and_back).serial().only_in(Part::Soak),
        test!(incus::caches::a_cache_that_a_container_would_misread_is_refused).serial().only_in(Part::Soak),
        test!(incus::caches::containers_build_on_datasets_and_their_clones).serial().only_in(Part::Soak),
        test!(incus::faults::a_build_outlives_incus_and_a_dead_instance_comes_back).serial().only_in(Part::Soak),
        test!(incus::faults::two_farms_share_an_incus_and_nothing_else).serial().only_in(Part::Soak),
        test!(incus::faults::the_host_is_closed_by_iptables_too).serial().guard().only_in(Part::Soak),
        test!(incus::faults::what_a_host_lacks_is_named_with_its_cure).serial().only_in(Part::Soak),
        test!(silent::a_large_context_arrives_whole_beside_silent_sockets).variant().also_in(Part::Soak),
        test!(anonymous::a_farm_opens_as_many_files_as_it_may_and_steps_as_many_as_before).variant(),
        test!(anonymous::strangers_at_each_listener_stop_no_build).variant().guard(),
        test!(anonymous::fifteen_thousand_strangers_at_each_listener_stop_no_build)
            .serial()
            .guard()
            .only_in(Part::Release),
        test!(cgroups::each_daemon_has_its_own_and_ends_with_all_that_is_in_it),
        test!(cgroups::v2_alone_will_do).variant(),
        test!(cgroups::an_ordinary_user_has_some_where_it_may_make_them).variant(),
        test!(steps::a_step_of_roots_reaches_nothing_of_this_host_and_the_network).serial().guard(),
        test!(steps::a_step_of_an_ordinary_users_reaches_nothing_of_this_host_and_the_network)
            .variant()
            .serial()
            .guard(),
        test!(steps::a_step_sees_and_ends_no_process_but_its_own).serial().guard(),
        test!(steps::a_step_cannot_take_the_address_of_another_project).variant().guard(),
        test!(steps::what_buildkit_fetches_for_a_build_is_kept_from_this_host_too).variant().serial().guard(),
        test!(cancelled::the_guard_of_a_rootless_pod_kills_what_steps_leave_running).variant(),
        test!(cancelled::a_step_that_shares_the_hosts_processes_is_cancelled_whole).variant(),
        test!(steps::nothing_of_a_daemons_network_outlives_it).variant(),
        test!(steps::the_hosts_network_is_given_only_to_who_accepts_that).variant().guard(),
        test!(mounts::a_cache_that_cannot_be_removed_keeps_nothing_down).variant(),
        test!(terminal::up_draws_on_a_terminal_and_tells_elsewhere).variant(),
        test!(unit::systemd_finds_nothing_wrong_with_the_units),
        test!(unit::nothing_in_the_units_reaches_the_steps_of_builds).variant(),
        test!(disk::a_full_disk_can_be_freed_and_keeps_no_entry).variant(),
        test!(neighbours::a_folder_that_others_could_have_planted_in_is_refused_and_left_as_it_is).guard(),
        test!(neighbours::a_registry_names_no_file_outside_the_download_folder).guard(),
        test!(neighbours::a_process_that_only_looks_like_a_daemon_is_left_alone).variant(),
        test!(neighbours::daemons_get_named_variables_and_nothing_else).guard(),
        test!(neighbours::a_fork_sees_no_cache_mount_and_no_history_of_its_project).guard(),
        test!(released::records_objects_and_archives_open_whole).variant(),
        test!(released::the_state_folder_of_each_release_opens_whole),
        test!(released::commands_understand_the_running_farm_of_each_release).variant(),
        test!(signing_in::a_link_opens_the_page_that_a_failed_build_has_named).guard(),
        test!(sockets::the_routing_api_is_a_socket_of_its_owner_and_nothing_listens_beside_it).guard(),
        test!(sockets::the_usual_ports_are_served_unless_builds_could_reach_them).variant().guard(),
        test!(sockets::a_client_whose_farm_is_killed_is_told_and_ends).variant(),
        test!(zfs::a_fork_is_a_clone_that_outlives_its_projects_dataset),
        test!(zfs::boot::caches_leave_the_root_dataset_and_stay_warm).only_in(Part::Soak),
        test!(zfs::boot::no_parent_is_chosen_below_the_root_dataset).only_in(Part::Soak),
        test!(zfs::a_quota_stops_a_step_but_not_its_project).only_in(Part::Soak).limit(Duration::from_secs(1200)),
        test!(zfs::faults::a_kill_after_any_command_leaves_whole_caches)
            .only_in(Part::Soak)
            .limit(Duration::from_secs(1200)),
        test!(zfs::retention_takes_only_our_snapshots_and_one_is_restored).only_in(Part::Soak),
        test!(zfs::a_saturated_project_builds_on_a_clone).only_in(Part::Soak),
        test!(zfs::found::datasets_of_buildkit_operator_are_taken_over_warm).only_in(Part::Soak),
        test!(zfs::found::auto_picks_zfs_and_caches_that_are_folders_stay).only_in(Part::Soak),
        test!(zfs::faults::a_full_pool_is_told_and_loses_no_snapshot).only_in(Part::Soak),
        test!(zfs::faults::after_a_reboot_nothing_is_written_into_a_mount_point).only_in(Part::Soak),
        test!(zfs::faults::a_prune_waits_for_a_snapshot).only_in(Part::Soak),
        test!(zfs::faults::what_a_host_lacks_is_named).only_in(Part::Soak),
        test!(rows::the_builder_line_that_is_printed_builds).variant(),
        test!(rows::what_cannot_begin_says_what_to_set).variant(),
        test!(rows::names_are_whole_off_a_terminal_and_kept_caches_are_told).variant(),
    ]
}
