//! A real API server, without a node: what can be shown when pods are played.

mod adopted;
mod clocks;
mod clones;
mod cold_cache;
mod conformance;
mod evidence;
mod harness_checks;
mod identities;
mod installer;
mod kubeconfigs;
mod lifecycle;
mod model_conformance;
mod projects;
mod proxies;
mod queue;
mod reasons;
mod routes;
mod safeguards;
mod scale;
mod service_accounts;
mod timers;
pub(crate) mod toy;
mod unregistered_builds;
mod verbs;
mod view;
mod volumes;
mod waiting;
mod wake;
mod wire;

use std::time::Duration;

use bko_testkit::test;
use bko_testkit::{Cluster, Part, Test};

pub(crate) fn tests() -> Vec<Test<Cluster>> {
    // For what repeats ten times as often in a soak.
    let long = Duration::from_secs(if Part::is_soak() { 2400 } else { 0 });
    vec![
        test!(routes::forks_are_apart_and_reaped_with_their_cache).guard(),
        test!(identities::two_pull_requests_of_one_repository_get_two_daemons).variant().guard(),
        test!(conformance::an_open_api_is_as_documented).only_in(Part::Soak).limit(long),
        test!(conformance::an_api_with_a_token_is_as_documented).variant().also_in(Part::Soak).limit(long),
        test!(volumes::snapshots::snapshots_begin_when_their_crd_is_there).variant(),
        test!(volumes::growth::a_volume_grows_by_usage_by_field_and_by_hand).guard(),
        test!(queue::cap_and_order_hold_over_three_replicas_and_the_death_of_the_leader)
            .variant()
            .serial()
            .also_in(Part::Soak)
            .limit(long),
        test!(wire::every_recorded_exchange_comes_out_the_same).variant(),
        test!(harness_checks::api_answers).variant(),
        test!(harness_checks::played_pod_becomes_an_endpoint).variant(),
        test!(harness_checks::play_waits_for_its_switch_and_delay).variant(),
        test!(harness_checks::audit_counts_writes_by_user_agent).variant(),
        test!(harness_checks::claim_binds_to_a_volume).variant(),
        test!(harness_checks::api_server_comes_back_after_a_crash).variant().serial(),
        test!(installer::init_installs_on_an_empty_cluster_and_then_writes_nothing).guard(),
        test!(installer::what_was_asked_for_once_is_carried_over_and_status_tells_it).variant().serial(),
        test!(installer::an_image_that_was_named_for_another_executable_is_refused_before_any_write).variant(),
        test!(installer::apps_keep_their_routing_mode_and_a_change_of_it_keeps_their_keys).variant().serial(),
        test!(installer::projects_come_back_at_rest_with_their_pins).variant(),
        test!(installer::a_login_enters_the_cluster_only_when_asked_for_and_stays).variant(),
        test!(installer::a_recorded_value_that_is_refused_today_stops_only_a_new_run).variant(),
        test!(installer::an_archive_for_other_nodes_is_pushed_and_its_architecture_remembered).variant().serial(),
        test!(installer::a_local_cluster_gets_the_image_from_its_own_tool).variant().serial(),
        test!(installer::the_current_and_the_previous_image_are_pinned_and_a_lost_one_is_loaded_again)
            .variant()
            .serial(),
        test!(installer::create_installs_the_local_profile_and_ca_prints_its_authority).variant().serial(),
        test!(installer::values_are_read_from_the_cluster_once_and_yield_to_the_user).variant().serial(),
        test!(installer::unattended_upgrades_obey_the_owner_and_end_an_interrupted_one),
        test!(installer::an_upgrade_writes_what_changes_and_events_are_lines_of_json),
        test!(installer::an_installer_that_left_its_lease_behind_is_waited_for).variant(),
        test!(installer::what_changed_before_the_lock_ends_the_run_before_its_intent).variant(),
        test!(installer::credentials_are_what_is_installed_and_a_rotation_keeps_the_old_token).guard(),
        test!(installer::who_may_only_read_the_secrets_names_the_rest).variant().guard(),
        test!(installer::an_export_applied_in_order_gives_what_init_gives),
        test!(installer::a_second_family_is_installed_runs_and_is_removed).variant().serial(),
        test!(installer::kustomize_applies_what_init_would).variant(),
        test!(installer::an_installation_moves_to_an_export_and_back).variant(),
        test!(installer::an_applied_export_gives_its_values_and_its_immutable_fields).variant(),
        test!(installer::commands_follow_the_later_of_the_record_and_an_export).variant(),
        test!(installer::a_backup_of_an_export_names_a_missing_key).variant(),
        test!(installer::status_knows_an_export_and_init_keeps_its_values_or_refuses).variant(),
        test!(installer::flux_loses_the_folder_of_an_export_and_no_cache)
            .serial()
            .only_in(Part::Integrations)
            .limit(Duration::from_secs(900)),
        test!(kubeconfigs::every_row_ends_as_it_does_for_kubectl).variant(),
        test!(reasons::a_lease_that_cannot_be_made_and_a_missing_secret_are_told_once).variant(),
        test!(installer::flux_and_argo_cd_take_what_is_exported).variant().serial(),
        test!(installer::a_certificate_is_renewed_when_asked_for_and_only_that),
        test!(installer::an_authority_is_replaced_stage_by_stage).guard(),
        test!(installer::daemons_that_do_not_know_the_new_authority_stop_a_rotation).variant().guard(),
        test!(installer::a_rotation_is_completed_after_a_kill).variant().guard(),
        test!(installer::the_server_renews_what_is_about_to_end).variant(),
        test!(installer::a_route_fits_its_daemon_at_every_stage_of_a_rotation).variant().guard(),
        test!(installer::a_busy_daemon_stays_reachable_when_the_data_path_changes).variant().guard(),
        test!(installer::a_build_on_a_clone_gets_the_pair_of_that_clone).variant().guard(),
        test!(installer::further_namespaces_get_certificates_that_the_server_renews).variant(),
        test!(installer::secrets_that_others_make_are_asked_for_with_the_command).variant(),
        test!(installer::cert_manager_is_waited_for).variant().serial(),
        test!(installer::monitors_come_and_go_where_their_kinds_are_served).variant().serial(),
        test!(installer::runs_draw_on_a_terminal_and_leave_their_last_state).variant().serial(),
        test!(installer::a_load_balancer_that_never_comes_is_a_warning).variant(),
        test!(installer::another_manager_is_named_and_overruled_only_by_force),
        test!(installer::a_lacking_permission_is_named_before_the_first_write),
        test!(installer::an_installer_at_work_is_named_to_the_other).variant(),
        test!(installer::an_image_that_is_missing_ends_the_run_before_its_deadline).variant(),
        test!(installer::what_is_not_ready_in_time_is_exit_code_4).variant(),
        test!(installer::a_quota_that_is_used_up_is_the_reason_told).variant(),
        test!(installer::a_failure_that_a_run_has_mended_is_waited_out).variant(),
        test!(installer::a_failed_init_returns_even_after_a_kill_and_keeps_all_data),
        test!(installer::keep_failed_keeps_the_state_and_a_rollback_replaces_the_stuck_pod).variant(),
        test!(installer::a_return_to_a_run_of_one_component_restores_the_others_too).variant(),
        test!(installer::a_workload_that_was_broken_before_is_named_and_holds_up_no_return).variant(),
        test!(installer::a_single_pod_is_not_stopped_for_an_image_that_its_node_cannot_pull).variant().serial(),
        test!(installer::what_somebody_changed_is_planned_back).variant(),
        test!(installer::a_cluster_is_checked_and_then_what_is_installed_too),
        test!(installer::fifteen_planted_secrets_are_absent_from_a_support_bundle).serial(),
        test!(installer::a_support_bundle_of_a_broken_cluster_names_its_gaps).variant().serial(),
        test!(installer::a_support_bundle_keeps_the_checks_that_finished).variant(),
        test!(installer::the_printed_roles_suffice_and_a_verb_that_is_taken_from_them_is_named).variant(),
        test!(installer::the_printed_roles_suffice_to_prune_to_go_back_and_to_uninstall).variant(),
        test!(installer::a_release_is_taken_over_with_the_roles_printed_for_that).variant().serial(),
        test!(installer::an_authority_is_replaced_with_the_roles_printed_for_that).variant(),
        test!(installer::without_a_default_class_nothing_is_written).variant().serial(),
        test!(installer::every_profile_is_taken_where_its_storage_classes_are).variant(),
        test!(installer::the_gitops_profile_is_taken_by_the_api_server).variant().serial(),
        test!(installer::a_namespace_that_takes_no_daemon_is_named).variant(),
        test!(installer::a_policy_that_breaks_daemons_is_named_with_its_field).variant(),
        test!(installer::a_namespace_that_never_ends_is_told_once).variant(),
        test!(installer::a_check_finds_what_init_would_refuse).variant(),
        test!(installer::the_records_to_create_are_told_when_the_address_is_known).variant(),
        test!(installer::the_edge_is_finished_after_a_kill_in_each_phase).variant(),
        test!(installer::the_gateway_waits_for_dns_only_when_asked).variant(),
        test!(installer::a_lost_cluster_comes_back_from_the_bucket_and_the_key)
            .serial()
            .limit(Duration::from_secs(600)),
        test!(installer::an_own_component_is_installed_changed_and_pruned_without_its_folder),
        test!(installer::an_uninstall_keeps_the_data_of_an_own_component).variant().serial(),
        test!(installer::an_own_component_is_restored_without_its_folder)
            .variant()
            .serial()
            .limit(Duration::from_secs(600)),
        test!(installer::the_recovery_file_alone_restores_an_installation_with_its_own_key)
            .variant()
            .serial()
            .limit(Duration::from_secs(600)),
        test!(installer::two_installations_never_write_to_one_backup)
            .variant()
            .serial()
            .limit(Duration::from_secs(900)),
        test!(installer::backups_move_only_to_a_location_that_passes_its_test)
            .variant()
            .serial()
            .limit(Duration::from_secs(600)),
        test!(installer::backup_and_restore_are_completed_after_twenty_kills).serial().only_in(Part::Soak).limit(long),
        test!(installer::killed_after_the_intent).variant(),
        test!(installer::killed_in_the_middle_of_a_level),
        test!(installer::killed_between_two_levels).variant(),
        test!(installer::killed_before_the_outcome).variant(),
        test!(installer::interrupted_it_stops_cleanly_and_goes_on_later).variant(),
        test!(installer::a_restart_of_the_api_server_is_survived).variant().serial(),
        test!(installer::killed_at_random_requests_it_converges).variant().serial().also_in(Part::Soak).limit(long),
        test!(installer::a_throttling_api_server_is_waited_for).variant(),
        test!(installer::a_webhook_that_does_not_serve_yet_is_waited_for).variant(),
        test!(installer::a_webhook_that_is_down_is_named_once).variant(),
        test!(installer::a_lease_of_another_clock_is_judged_by_ours).variant(),
        test!(installer::any_text_reaches_its_object_unchanged).variant(),
        // Its common labels reach the CRD, which all installations on the cluster share.
        test!(installer::a_patch_is_planned_applied_and_reverted).variant().serial(),
        test!(installer::a_claim_that_waits_for_its_pod_is_deferred).variant(),
        test!(installer::an_autoscaler_keeps_its_replicas).variant(),
        test!(installer::what_is_called_settled_the_api_server_would_not_change).variant(),
        test!(installer::an_edited_field_is_told_with_both_values),
        test!(installer::what_kubectl_had_applied_goes_when_it_is_not_wanted).variant(),
        test!(installer::a_port_that_is_renumbered_keeps_its_name).variant(),
        test!(installer::a_gitops_tools_object_is_refused_and_its_owner_named),
        test!(installer::what_a_gitops_tool_tracks_is_not_removed).variant(),
        test!(installer::what_kubectl_applied_of_an_export_is_taken_over_once).variant(),
        test!(installer::a_placeholder_ca_bundle_is_never_sent).variant(),
        test!(installer::a_job_that_its_time_to_live_has_removed_is_not_run_again).variant(),
        test!(installer::what_is_immutable_is_made_anew_only_where_that_is_allowed),
        test!(installer::a_stateful_set_with_caches_is_never_made_anew),
        test!(installer::a_broken_stateful_set_is_mended_and_its_stuck_pod_named).variant(),
        test!(installer::a_definition_may_come_with_the_second_version).variant(),
        test!(installer::a_rollback_drops_status_fields_and_asks_before_it_drops_settings).variant(),
        test!(installer::set_gives_the_values_that_helm_gives).variant(),
        test!(installer::values_are_refused_where_the_api_server_refuses_them).variant(),
        test!(installer::remembered_values_are_listed_and_forgotten).variant(),
        test!(installer::a_stored_version_is_left_only_when_nothing_is_lost).variant(),
        test!(installer::what_is_no_longer_wanted_is_deleted_when_all_is_ready),
        test!(installer::a_namespace_with_foreign_objects_is_not_pruned).variant(),
        test!(installer::a_delete_that_admission_denies_stays_recorded).variant(),
        test!(installer::an_api_service_that_is_down_is_named_and_does_not_stop_a_run).variant().serial(),
        test!(installer::a_record_beyond_one_mebibyte_is_kept_in_parts_and_rolled_back).variant().also_in(Part::Soak),
        test!(installer::a_farm_is_rolled_back_with_its_keys_and_history_tells_it),
        test!(installer::going_back_under_a_build_is_refused_unless_it_may_be_cut).variant().guard(),
        test!(installer::uninstalled_caches_stay_until_they_are_asked_for).serial(),
        test!(installer::switching_the_farm_off_needs_the_consents_of_an_uninstall).variant().serial().guard(),
        test!(installer::running_builds_and_finalizers_are_told_before_anything_is_removed).serial().guard(),
        test!(volumes::sweeper::a_crd_that_is_deleted_and_back_costs_no_cache).variant().serial(),
        test!(installer::a_helm_installation_is_adopted_with_its_daemons_and_caches).serial().guard(),
        test!(installer::the_controller_of_another_release_ends_when_ours_is_ready).variant().serial(),
        test!(installer::the_mirror_of_a_release_is_taken_over_with_its_volume).variant().serial(),
        test!(installer::a_release_with_everything_set_goes_on_as_it_was).variant().serial(),
        test!(installer::live_objects_that_our_definition_refuses_are_told_before_anything_is_written)
            .variant()
            .serial(),
        test!(installer::the_lead_passes_to_ours_before_success_is_told).variant().serial(),
        test!(adopted::a_daemon_of_the_reference_is_kept_as_it_runs).guard(),
        test!(routes::a_cold_route_is_answered_when_its_pod_is_ready),
        test!(routes::concurrent_routes_share_their_writes).variant(),
        test!(routes::a_thousand_routes_over_two_replicas_are_a_thousand_entries).variant().guard(),
        test!(routes::no_answered_route_is_lost_with_its_server).guard(),
        test!(routes::a_release_right_after_its_route_finds_its_entry).variant(),
        test!(routes::a_new_project_begins_with_what_the_first_rule_says),
        test!(routes::an_idle_daemon_goes_to_zero_and_comes_back).guard(),
        test!(routes::a_route_during_a_scale_down_gets_the_next_daemon).guard(),
        test!(clones::builds_beyond_the_mark_go_to_clones_and_busy_clones_stay).guard(),
        test!(clones::an_idle_clone_gets_a_new_certificate_and_a_busy_hot_daemon_after_its_build).variant().guard(),
        test!(clones::a_clone_begins_from_the_last_snapshot_and_follows_its_project),
        test!(routes::a_steady_farm_causes_no_writes),
        test!(scale::a_restart_over_many_projects_at_zero_writes_nothing).variant().also_in(Part::Soak),
        test!(routes::a_follower_takes_over),
        test!(queue::a_daemon_that_does_not_wait_never_has_a_ticket).variant(),
        test!(queue::a_refused_route_keeps_its_place_beyond_the_idle_time).variant(),
        test!(routes::the_controller_owns_what_it_makes),
        test!(routes::an_outage_of_the_api_server_is_waited_out_or_said).variant().serial().guard(),
        test!(model_conformance::the_model_answers_as_the_api_server_does).variant().also_in(Part::Soak).limit(long),
        test!(projects::fields_without_effect_are_named_by_a_condition),
        test!(projects::an_architecture_without_a_companion_is_refused).variant(),
        test!(projects::a_cache_stays_where_its_daemon_was_made).variant(),
        test!(projects::what_cannot_take_effect_is_refused_with_its_reason),
        test!(projects::daemons_of_every_profile_are_accepted).variant(),
        test!(lifecycle::an_eviction_is_refused_during_a_build_and_granted_after).guard(),
        test!(clocks::replicas_that_are_hours_apart_agree).variant().guard(),
        test!(clocks::a_time_in_the_future_holds_no_daemon).variant(),
        test!(lifecycle::builds_in_a_row_share_one_budget).variant(),
        test!(lifecycle::a_budget_that_is_refused_stops_no_build_and_comes_later).variant(),
        test!(lifecycle::a_quota_fails_the_route_with_its_reason),
        test!(lifecycle::a_claim_that_cannot_be_bound_fails_the_route).variant(),
        test!(evidence::a_claim_that_failed_before_its_class_existed_is_waited_for).variant(),
        test!(evidence::a_claim_that_was_made_anew_is_not_blamed_for_the_last).variant(),
        test!(evidence::builds_wait_for_a_full_node_as_long_as_they_may),
        test!(evidence::a_cache_that_asks_for_more_is_kept_within_its_volume_and_says_so).variant(),
        test!(volumes::lost_node::a_volume_is_given_up_with_its_node_or_by_hand_and_never_else),
        test!(volumes::discard::a_reset_waits_for_builds_and_leaves_nothing_to_restore).serial().guard(),
        test!(volumes::discard::rm_waits_for_the_builds_of_clones_and_deletes_an_orphan).variant().guard(),
        test!(volumes::growth::what_is_switched_off_is_told).variant(),
        test!(volumes::snapshots::a_clone_waits_for_no_snapshot_in_a_farm_without_a_class).variant(),
        test!(volumes::expiry::the_oldest_and_the_unused_caches_expire_unless_exempt),
        test!(volumes::sweeper::orphans_are_swept_unless_there_are_many),
        test!(lifecycle::a_pod_that_no_node_takes_fails_the_route_unless_a_node_is_coming).variant(),
        test!(lifecycle::a_volume_that_another_node_holds_fails_the_route_until_it_is_free).variant(),
        test!(lifecycle::an_image_that_is_missing_fails_the_route_and_a_slow_registry_does_not).variant(),
        test!(lifecycle::a_changed_template_waits_for_the_builds_in_flight).guard(),
        test!(lifecycle::a_broken_daemon_on_an_old_template_is_rolled_at_once).variant(),
        test!(lifecycle::the_steps_of_a_daemons_life_are_told_once).variant(),
        test!(lifecycle::an_oom_kill_is_told_and_no_wedge),
        test!(unregistered_builds::a_build_that_nobody_registered_keeps_its_daemon).guard(),
        test!(unregistered_builds::who_does_not_answer_keeps_the_daemon).variant().guard(),
        test!(unregistered_builds::a_route_ends_the_asking_and_keeps_the_pod).variant().guard(),
        test!(unregistered_builds::nobody_is_let_in_while_the_gate_is_closed).guard(),
        test!(unregistered_builds::an_entry_that_nobody_uses_expires_early).variant().guard(),
        test!(wake::a_dial_wakes_what_was_routed_lately),
        test!(wake::a_dial_ends_a_scale_down_and_keeps_the_pod).guard(),
        test!(wake::a_waiting_route_is_answered_when_the_companion_says_so),
        test!(identities::keys_are_fetched_through_the_proxy_but_for_what_is_excepted).variant(),
        test!(identities::a_key_that_is_anothers_is_refused_and_told_beside_its_project).guard(),
        test!(identities::a_repository_is_known_by_its_ids_and_anothers_needs_the_printed_command).guard(),
        test!(identities::a_repository_has_so_many_projects_however_many_are_asked_for_at_once),
        test!(service_accounts::an_account_builds_for_the_repository_of_its_rule).guard(),
        test!(identities::a_job_ends_its_own_builds_on_every_replica).guard(),
        test!(identities::a_rotated_token_is_accepted_without_a_restart).guard(),
        test!(verbs::stop_prune_and_rm_work_with_a_kubeconfig_and_cut_no_build).guard(),
        test!(verbs::prune_without_keys_keeps_exempt_caches_and_rm_removes_an_orphan).variant(),
        test!(verbs::an_older_farm_is_named_and_nothing_is_claimed).variant().serial(),
        test!(view::a_project_tells_what_its_daemon_does_until_it_is_at_zero).guard(),
        test!(view::what_builds_told_is_written_once_each),
        test!(view::a_companion_that_does_not_answer_is_no_reason_to_wait).variant(),
        test!(safeguards::a_daemon_that_would_lose_its_user_namespace_stays_at_zero),
        test!(safeguards::a_pod_that_has_lost_its_user_namespace_gets_no_build).variant(),
        test!(cold_cache::a_route_brings_the_credentials_that_no_daemon_holds).guard(),
        test!(cold_cache::a_route_names_the_cache_that_the_running_pod_can_use).variant(),
        test!(cold_cache::replicas_elect_one_exporter_and_forks_get_nothing).guard(),
        test!(installer::a_load_balancer_is_waited_for_as_long_as_it_is_set).variant(),
        test!(timers::the_server_of_every_family_takes_the_timers_of_its_election).variant(),
        test!(timers::a_volume_is_waited_for_as_long_as_it_is_set).variant(),
        test!(timers::memory_is_judged_as_soon_after_a_build_as_it_is_set),
    ]
}
