//! Apps on a real node: from a checkout to an answer over HTTPS, and back.

mod access;
mod addons;
mod agents;
mod air_gap;
mod archives;
mod browser;
mod calls;
mod causes;
mod checks;
pub(crate) mod console;
mod crowd;
mod django;
mod doors;
pub(crate) mod drains;
mod dumps;
pub(crate) mod edge;
mod filled;
mod folder;
mod greed;
mod hello;
mod history;
mod idle;
mod images;
mod integrations;
mod journey;
mod kept;
mod kills;
mod last_state;
pub(crate) mod load;
mod lost;
pub(crate) mod metrics;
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
pub(crate) mod registry;
pub(crate) mod rehearsals;
mod released;
pub(crate) mod repositories;
mod restore;
mod restore_point;
mod room;
mod running;
mod schedules;
mod server;
mod server_life;
mod sites;
mod sqlite_user;
pub(crate) mod stacks;
mod streams;
mod takeover;
mod terminal;
mod times;
mod unattended;
mod upgrades;
mod uploads;
mod verify;
mod volumes;
mod wayback;
mod writes;

use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use bko_testkit::process::Process;
use bko_testkit::{Node, Part, Test, test};
use tokio_util::sync::CancellationToken;

use crate::apps::edge::Length;
use bko_testkit::apps::world::{World, all};

/// Each story needs an empty cluster.
pub(crate) fn tests() -> Vec<Test<Node>> {
    let soak = vec![
        test!(from_source_to_a_release_and_back).also_in(Part::Variants),
        test!(edge::every_app_has_an_https_address),
        test!(calls::apps_reach_public_addresses_and_nothing_behind_them),
        test!(access::no_app_is_more_open_than_its_file_says),
        test!(doors::one_source_gives_one_app_by_every_door),
        test!(streams::a_developer_needs_no_kubeconfig),
        test!(browser::a_developer_works_in_a_browser),
        test!(journey::a_new_person_needs_only_a_browser),
        test!(sites::the_edge_does_what_sites_need),
        test!(django::an_app_from_heroku_signs_a_user_in),
        test!(schedules::no_run_hangs_or_fails_unseen),
        test!(causes::a_developer_finds_six_faults_after_a_deploy),
        test!(uploads::a_browser_uses_a_bucket),
        test!(checks::a_check_looks_like_a_visitor),
        test!(console::people_sign_in_to_the_console_and_to_apps),
        test!(addons::an_app_keeps_its_row_its_counter_and_its_object),
        test!(dumps::a_database_comes_back_from_its_proved_backups),
        test!(proofs::a_backup_keeps_what_a_database_is_and_does_it_no_harm),
        test!(wayback::deleted_rows_come_back_and_imports_lose_nothing),
        test!(drains::logs_leave_and_none_is_lost_in_silence),
        test!(restore::an_empty_cluster_is_restored_from_the_bucket_and_the_key),
        test!(air_gap::a_server_loads_its_bundle),
        test!(air_gap::a_registry_serves_the_bundle),
        test!(archives::no_dump_is_hidden_or_counted_unopened),
        test!(kept::a_new_app_gets_the_data_and_its_protection_and_nothing_else),
        test!(metrics::what_happens_is_measured),
        test!(monitors::every_query_has_a_series_and_alerts_follow_their_faults),
        test!(verify::it_passes_and_names_each_planted_fault),
        test!(notify::a_filling_disk_is_told_once_and_so_is_its_end),
        test!(pushes::every_git_deploys),
        test!(previews::a_pull_request_goes_to_production),
        test!(rehearsals::bounds::nothing_real_is_touched),
        test!(rehearsals::migrations::harm_is_caught_and_the_rest_passes),
        test!(restore_point::code_and_data_return_to_before_a_release_command),
        test!(preview_data::a_preview_begins_with_scrubbed_data_and_a_fork_without),
    ];
    let backups = vec![
        test!(pitr::a_database_returns_to_any_second),
        test!(pitr::so_it_does_from_garage),
        test!(volumes::files_objects_and_keys_come_back),
        test!(volumes::a_disk_with_snapshots_is_read_from_one),
        test!(images::a_restore_runs_the_same_digests_and_says_which_apps_answer),
        test!(images::an_archive_of_58f59f6_is_restored_and_gets_every_kind_of_backup),
        test!(released::the_location_of_d646bee_is_restored_whole),
        test!(folder::a_mounted_folder_holds_every_kind_and_its_absence_is_told),
        test!(lost::a_cluster_that_is_lost_under_writes_comes_back),
        test!(last_state::changes_after_the_archive_survive_a_lost_server),
        test!(takeover::a_drill_only_reads_and_a_restore_holds_what_it_does_not_know).limit(Duration::from_secs(3000)),
        test!(outages::a_location_that_fails_loses_nothing_older),
        test!(kills::a_killed_run_loses_nothing_older),
    ];
    let guide = test!(server::guide::one_command_sets_up_a_small_server_and_another_restores_it);
    let self_upgrade = test!(upgrades::a_server_upgrades_itself_or_returns);
    let one_server = [
        test!(server_life::a_server_is_used_backed_up_lost_and_restored).limit(Duration::from_secs(3600)),
        test!(private_images::every_pod_pulls_from_a_registry_with_a_login),
        test!(crowd::ten_apps_deploy_on_a_small_server),
        test!(greed::a_build_that_takes_everything_ends_alone),
        test!(room::idle_daemons_and_their_caches_give_way),
        test!(idle::an_idle_platform_asks_little),
    ];
    let unattended = [
        test!(unattended::deploys::story),
        test!(unattended::faults::story),
        test!(unattended::full_disk::story),
        test!(unattended::full_tmp::story),
        test!(unattended::full_volume::story),
        test!(unattended::pg_upgrade::story),
        test!(unattended::pull_requests::story),
        test!(unattended::wiped_disks::story),
    ];
    let integrations = vec![
        test!(integrations::alertmanager::an_alert_arrives_with_its_link),
        test!(integrations::architectures::an_app_is_built_for_every_node),
        test!(integrations::cert_manager::certificates_are_issued_and_renewed),
        test!(integrations::cloudnative_pg::a_database_lives_with_its_operator),
        test!(integrations::firefox::a_person_works_in_another_browser),
        test!(integrations::majors::the_default_versions_run_and_data_moves_up),
        test!(integrations::metrics_server::instances_follow_the_load),
    ];
    let repositories = vec![
        test!(repositories::vite_and_django_behind_traefik),
        test!(repositories::php_fpm_behind_nginx),
        test!(repositories::static_sites::need_no_dockerfile),
    ];
    let groups = [
        (Part::Soak, 1200, soak),
        (Part::Backups, 1200, backups),
        (Part::Machines, 7000, vec![guide.on_k3s_with(server::guide::SIZE)]),
        (Part::Machines, 2400, one_server.map(Test::on_k3s).into()),
        (Part::Machines, 7000, unattended.map(Test::on_k3s).into()),
        (Part::Machines, 14_400, vec![self_upgrade.on_k3s_with(upgrades::SIZE)]),
        (Part::Integrations, 1200, integrations),
        (Part::Apps, agents::limit(), vec![test!(agents::an_agent_deploys_and_loses_no_data)]),
        (Part::Apps, 1200, repositories),
        (Part::Apps, 1200, vec![test!(stacks::rehearsed_update::a_destructive_image_never_reaches_production)]),
        (Part::Apps, 3000, vec![test!(stacks::compose_files_run_and_come_back)]),
    ];
    let guards = groups.into_iter().flat_map(|(part, seconds, stories)| {
        stories.into_iter().map(move |story| story.only_in(part).limit(Duration::from_secs(seconds)).guard())
    });
    let ordinary = test!(ordinary::apps_run_unchanged_or_say_why_not).limit(Duration::from_secs(2400));
    guards.chain([ordinary.only_in(Part::Apps)]).map(Test::alone).collect()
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
    if Part::is_soak() {
        world.stage("times", times::compare(world)).await?;
    }
    let rehearsal = rehearsals::a_loss_is_held(world).await;
    world.stage("the DaemonSet goes", registry::trust_is_taken_back(world)).await?;
    if Part::is_soak() {
        world.stage("an external registry", registry::an_external_one_takes_over(world)).await?;
    }
    all([history, addons, observed, archive, stack, rehearsal, world.the_whole_guide_ran()])
}
