//! Apps on a real node: from a checkout to an answer over HTTPS, and back.

#![allow(clippy::disallowed_methods, reason = "tests read clocks, files and the environment")]
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, clippy::print_stderr, reason = "tests")]

mod access;
mod addons;
mod air_gap;
mod archives;
mod browser;
mod calls;
mod causes;
mod checks;
mod console;
mod crowd;
mod django;
mod doors;
mod drains;
mod dumps;
mod edge;
mod filled;
mod folder;
mod forge;
mod greed;
mod hello;
mod history;
mod idle;
mod images;
mod integrations;
mod internet;
mod journey;
mod kept;
mod kills;
mod last_state;
mod load;
mod location;
mod lost;
mod metrics;
mod monitors;
mod notify;
mod ordinary;
mod other;
mod outages;
mod pitr;
mod policies;
mod preview_data;
mod previews;
mod private_images;
mod proofs;
mod pushes;
mod registry;
mod rehearsals;
mod released;
mod restore;
mod restore_point;
mod room;
mod running;
mod schedules;
mod server;
mod server_life;
mod sites;
mod stacks;
mod streams;
mod takeover;
mod terminal;
mod times;
mod unattended;
mod uploads;
mod verify;
mod volumes;
mod wayback;
mod world;
mod writes;

use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use bko_testkit::process::Process;
use bko_testkit::{Node, Part, Test, test};
use tokio_util::sync::CancellationToken;

use crate::edge::Length;
use crate::world::{World, all};

fn main() -> ExitCode {
    let limit = Duration::from_secs(if Part::Soak.runs() { 2400 } else { 1200 });
    let integration = |test: Test<Node>| test.limit(limit).guard().serial().only_in(Part::Integrations);
    let k3s = |test: Test<Node>| test.limit(Duration::from_secs(2400)).guard().on_k3s().only_in(Part::K3s);
    let unattended = |test: Test<Node>| k3s(test).limit(Duration::from_secs(7000));
    bko_testkit::run(vec![
        test!(from_source_to_a_release_and_back).limit(limit).guard().also_in(Part::Soak),
        // Each needs an empty cluster, so the runner gives each of these a node of its own.
        test!(edge::every_app_has_an_https_address).guard().serial().only_in(Part::Soak),
        test!(calls::apps_reach_public_addresses_and_nothing_behind_them).guard().serial().only_in(Part::Soak),
        test!(access::no_app_is_more_open_than_its_file_says).limit(limit).guard().serial().only_in(Part::Soak),
        test!(doors::one_source_gives_one_app_by_every_door).limit(limit).guard().serial().only_in(Part::Soak),
        test!(streams::a_developer_needs_no_kubeconfig).limit(limit).guard().serial().only_in(Part::Soak),
        test!(browser::a_developer_works_in_a_browser).limit(limit).guard().serial().only_in(Part::Soak),
        test!(journey::a_new_person_needs_only_a_browser).limit(limit).guard().serial().only_in(Part::Soak),
        test!(sites::the_edge_does_what_sites_need).limit(limit).guard().serial().only_in(Part::Soak),
        test!(django::an_app_from_heroku_signs_a_user_in).limit(limit).guard().serial().only_in(Part::Soak),
        test!(schedules::no_run_hangs_or_fails_unseen).limit(limit).guard().serial().only_in(Part::Soak),
        test!(causes::a_developer_finds_six_faults_after_a_deploy).limit(limit).guard().serial().only_in(Part::Soak),
        test!(uploads::a_browser_uses_a_bucket).limit(limit).guard().serial().only_in(Part::Soak),
        test!(checks::a_check_looks_like_a_visitor).limit(limit).guard().serial().only_in(Part::Soak),
        test!(console::people_sign_in_to_the_console_and_to_apps).guard().serial().only_in(Part::Soak),
        test!(addons::an_app_keeps_its_row_its_counter_and_its_object)
            .limit(limit)
            .guard()
            .serial()
            .only_in(Part::Soak),
        test!(dumps::a_database_comes_back_from_its_proved_backups).limit(limit).guard().serial().only_in(Part::Soak),
        test!(proofs::a_backup_keeps_what_a_database_is_and_does_it_no_harm)
            .limit(limit)
            .guard()
            .serial()
            .only_in(Part::Soak),
        test!(wayback::deleted_rows_come_back_and_imports_lose_nothing)
            .limit(limit)
            .guard()
            .serial()
            .only_in(Part::Soak),
        test!(drains::logs_leave_and_none_is_lost_in_silence).limit(limit).guard().serial().only_in(Part::Soak),
        test!(restore::an_empty_cluster_is_restored_from_the_bucket_and_the_key)
            .limit(limit)
            .guard()
            .serial()
            .only_in(Part::Soak),
        test!(air_gap::a_server_loads_its_bundle).limit(limit).guard().serial().only_in(Part::Soak),
        test!(air_gap::a_registry_serves_the_bundle).limit(limit).guard().serial().only_in(Part::Soak),
        test!(archives::no_dump_is_hidden_or_counted_unopened).limit(limit).guard().serial().only_in(Part::Soak),
        test!(kept::a_new_app_gets_the_data_and_its_protection_and_nothing_else)
            .limit(limit)
            .guard()
            .serial()
            .only_in(Part::Soak),
        test!(metrics::what_happens_is_measured).limit(limit).guard().serial().only_in(Part::Soak),
        test!(monitors::every_query_has_a_series_and_alerts_follow_their_faults)
            .limit(limit)
            .guard()
            .serial()
            .only_in(Part::Soak),
        k3s(test!(server::one_command_serves_an_app_and_a_restart_loses_nothing)),
        k3s(test!(server_life::a_server_is_used_backed_up_lost_and_restored)),
        k3s(test!(private_images::every_pod_pulls_from_a_registry_with_a_login)),
        k3s(test!(crowd::ten_apps_deploy_on_a_small_server)),
        k3s(test!(greed::a_build_that_takes_everything_ends_alone)),
        k3s(test!(room::idle_daemons_and_their_caches_give_way)),
        k3s(test!(idle::an_idle_platform_asks_little)),
        unattended(test!(unattended::deploys::story)),
        unattended(test!(unattended::faults::story)),
        unattended(test!(unattended::full_disk::story)),
        unattended(test!(unattended::full_tmp::story)),
        unattended(test!(unattended::full_volume::story)),
        unattended(test!(unattended::pg_upgrade::story)),
        unattended(test!(unattended::pull_requests::story)),
        unattended(test!(unattended::wiped_disks::story)),
        test!(verify::it_passes_and_names_each_planted_fault).limit(limit).guard().serial().only_in(Part::Soak),
        test!(notify::a_filling_disk_is_told_once_and_so_is_its_end).limit(limit).guard().serial().only_in(Part::Soak),
        test!(pushes::every_git_deploys).limit(limit).guard().serial().only_in(Part::Soak),
        test!(previews::a_pull_request_goes_to_production).limit(limit).guard().serial().only_in(Part::Soak),
        test!(rehearsals::bounds::nothing_real_is_touched).limit(limit).guard().serial().only_in(Part::Soak),
        test!(rehearsals::migrations::harm_is_caught_and_the_rest_passes)
            .limit(limit)
            .guard()
            .serial()
            .only_in(Part::Soak),
        test!(restore_point::code_and_data_return_to_before_a_release_command)
            .limit(limit)
            .guard()
            .serial()
            .only_in(Part::Soak),
        test!(preview_data::a_preview_begins_with_scrubbed_data_and_a_fork_without)
            .limit(limit)
            .guard()
            .serial()
            .only_in(Part::Soak),
        test!(pitr::a_database_returns_to_any_second).limit(limit).guard().serial().only_in(Part::Soak),
        test!(pitr::so_it_does_from_garage).limit(limit).guard().serial().only_in(Part::Soak),
        test!(volumes::files_objects_and_keys_come_back).limit(limit).guard().serial().only_in(Part::Soak),
        test!(volumes::a_disk_with_snapshots_is_read_from_one).limit(limit).guard().serial().only_in(Part::Soak),
        test!(images::a_restore_runs_the_same_digests_and_says_which_apps_answer)
            .limit(limit)
            .guard()
            .serial()
            .only_in(Part::Soak),
        test!(images::an_archive_of_58f59f6_is_restored_and_gets_every_kind_of_backup)
            .limit(limit)
            .guard()
            .serial()
            .only_in(Part::Soak),
        test!(released::the_location_of_d646bee_is_restored_whole).limit(limit).guard().serial().only_in(Part::Soak),
        test!(folder::a_mounted_folder_holds_every_kind_and_its_absence_is_told)
            .limit(limit)
            .guard()
            .serial()
            .only_in(Part::Soak),
        test!(lost::a_cluster_that_is_lost_under_writes_comes_back).limit(limit).guard().serial().only_in(Part::Soak),
        test!(last_state::changes_after_the_archive_survive_a_lost_server)
            .limit(Duration::from_secs(2400))
            .guard()
            .serial()
            .only_in(Part::Soak),
        test!(takeover::a_drill_only_reads_and_a_restore_holds_what_it_does_not_know)
            .limit(Duration::from_secs(3000))
            .guard()
            .serial()
            .only_in(Part::Soak),
        test!(outages::a_location_that_fails_loses_nothing_older).limit(limit).guard().serial().only_in(Part::Soak),
        test!(kills::a_killed_run_loses_nothing_older).limit(limit).guard().serial().only_in(Part::Soak),
        test!(ordinary::apps_run_unchanged_or_say_why_not).limit(Duration::from_secs(2400)).only_in(Part::OrdinaryApps),
        test!(stacks::compose_files_run_and_come_back).limit(Duration::from_secs(3000)).guard().only_in(Part::Stacks),
        integration(test!(integrations::alertmanager::an_alert_arrives_with_its_link)),
        integration(test!(integrations::architectures::an_app_is_built_for_every_node)),
        integration(test!(integrations::cert_manager::certificates_are_issued_and_renewed)),
        integration(test!(integrations::cloudnative_pg::a_database_lives_with_its_operator)),
        integration(test!(integrations::firefox::a_person_works_in_another_browser)),
        integration(test!(integrations::majors::the_default_versions_run_and_data_moves_up)),
        integration(test!(integrations::metrics_server::instances_follow_the_load)),
    ])
}

/// One story, since each step needs what the one before it has left.
async fn from_source_to_a_release_and_back(node: Arc<Node>) -> Result<()> {
    World::tell(node, story).await
}

async fn story(world: &World) -> Result<()> {
    let enforcer = policies::enforce(world).await?;
    world.stage("init on an empty cluster", world.install()).await?;
    // None cuts another short, so a run tells of all.
    let remote_pulled = CancellationToken::new();
    let (built, edge, console) = tokio::join!(
        Box::pin(builds(world, &remote_pulled)),
        edge::stories(world, Length::Short),
        Box::pin(console::stories(world, remote_pulled.clone().drop_guard())),
    );
    let loaded = edge::stories_under_load(world).await;
    let meanwhile = async {
        all([console::a_closed_app_stays_closed(world).await, edge::public_apps_serve(world, Length::Short).await])
    };
    let outage = edge::without_controller_and_console(world, meanwhile).await;
    let rest = if built.is_ok() { the_rest(world, enforcer).await } else { Ok(()) };
    all([built, edge, console, loaded, outage, rest])
}

async fn builds(world: &World, remote_pulled: &CancellationToken) -> Result<()> {
    world.stage("create", hello::create(world)).await?;
    world.stage("cold deploy", hello::first_deploy(world)).await?;
    let pulled = CancellationToken::new();
    let pulling = pulled.clone().drop_guard();
    let hello = async {
        let https = world.stage("an answer over HTTPS", hello::answers_over_https(world)).await;
        hello::changes_under_load(world, pulling).await.and(https)
    };
    let all_pulled = async {
        tokio::join!(pulled.cancelled(), remote_pulled.cancelled());
    };
    let (hello, other) = tokio::join!(hello, other::story(world, all_pulled));
    all([hello, other])
}

async fn the_rest(world: &World, enforcer: Process) -> Result<()> {
    let history = world.stage("the history of builds", history::story(world)).await;
    // The stories before send load, and already fill two cores.
    let observed =
        async { all([metrics::story(world, Length::Short).await, drains::story(world, Length::Short).await]) };
    let (addons, observed) = tokio::join!(addons::story(world, Length::Short), Box::pin(observed));
    let archive = world.stage("an archive in a file", restore::an_archive_holds_the_projects(world)).await;
    world.stage("network policies", policies::keep_projects_apart(world, enforcer)).await?;
    let (terminal, stack) = tokio::join!(
        world.stage("run, shell and open", terminal::story(world)),
        Box::pin(stacks::short::services_start_in_order_and_restart_alone(world)),
    );
    terminal?;
    let (hello, check) = tokio::join!(
        world.stage("destroy and create", hello::data_outlives_the_app(world)),
        world.stage("cluster check", registry::the_node_pulls(world)),
    );
    hello.and(check)?;
    if Part::Soak.runs() {
        world.stage("times", times::compare(world)).await?;
    }
    let rehearsal = rehearsals::a_loss_is_held(world).await;
    world.stage("the DaemonSet goes", registry::trust_is_taken_back(world)).await?;
    if Part::Soak.runs() {
        world.stage("an external registry", registry::an_external_one_takes_over(world)).await?;
    }
    all([history, addons, observed, archive, stack, rehearsal, world.the_whole_guide_ran()])
}
