//! Histories that aim one fault each.

mod addons;
mod backups;
mod cancelling;
mod edge;
mod previews;
mod rehearsals;
mod years;

use addons::{addon_storm, held_addon, kept_data, late_removal, lost_parts};
use backups::{
    deleted_volumes, failed_backups, requested_and_scheduled_backups, restored_database, restored_volume, stuck_backups,
};
use bko_apps_core::api::{AppPhase, label};
use bko_simulation::{Kind, Story, has_reached, require};
use cancelling::{cancelled_build, cancelled_command, cancelled_rollout, hanging_build};
use edge::{busy_app, closing, contested_host, kept_connections, late_sleep, restless_sleep, slow_edge, waking};
use previews::{
    erratic_webhooks, forge_storm, killed_at_each_step, lone_namespace, only_polls, only_webhooks, orphan,
    preview_data, silent_forge,
};
use rehearsals::{data_storm, failed_rehearsals, passed_rehearsal};
use years::{three_months, three_years};

use crate::apps::check::is_running;
use crate::apps::kubelet::PodState;
use crate::apps::registry::Flavour::{self, *};
use crate::apps::requests::LAST_WORDS;
use crate::apps::user::Request::{self, *};
use crate::apps::world::{Project, State, World};

pub(crate) const PLOTS: &[(&str, Story<World>)] = bko_simulation::plots![
    rollback,
    one_request,
    crash_loop,
    never_ready,
    unpullable,
    root_image,
    unbuildable,
    returned_settings,
    cancelled,
    cancelled_build,
    cancelled_rollout,
    cancelled_command,
    hanging_build,
    quota,
    stuck_cache,
    failed_command,
    lost_secret,
    lost_job,
    lost_workload,
    unrecorded_job,
    late_job,
    stuck_command,
    late_workload,
    late_reader,
    late_decision,
    late_rollback,
    next_request,
    dropped_process,
    many_failures,
    queue,
    standby,
    endless_build,
    waking,
    busy_app,
    slow_edge,
    late_sleep,
    restless_sleep,
    kept_connections,
    contested_host,
    closing,
    held_addon,
    kept_data,
    late_removal,
    lost_parts,
    addon_storm,
    requested_and_scheduled_backups,
    failed_backups,
    stuck_backups,
    restored_volume,
    restored_database,
    deleted_volumes,
    passed_rehearsal,
    failed_rehearsals,
    data_storm,
    three_months,
    only_webhooks,
    only_polls,
    erratic_webhooks,
    killed_at_each_step,
    silent_forge,
    preview_data,
    lone_namespace,
    orphan,
    forge_storm,
];

pub(crate) const LONG_PLOTS: &[(&str, Story<World>)] = bko_simulation::plots![three_years];

fn config(name: &'static str, value: &str) -> Request {
    Config(name, value.into())
}

/// One project with one controller.
fn begin(world: &World) {
    world.leader();
    world.create("shop", "2m");
}

/// The same, where v1 is live.
async fn running(world: &World, flavour: Flavour) {
    begin(world);
    world.ask(0, &config("A", "1"));
    world.settle(&Image(flavour)).await;
    world.expect(0, "Running", 1);
}

async fn until(world: &World, what: &str, mut holds: impl FnMut(&Project) -> bool) {
    let is_reached = world.within(300, |state| holds(&state.projects[0])).await;
    require(is_reached, format_args!("the plot never gets to {what}"));
}

async fn until_live(world: &World, number: u32) {
    until(world, &format!("v{number}"), |shop| shop.status().live_release == Some(number)).await;
}

fn is_migrating(shop: &Project) -> bool {
    shop.pods.iter().any(|pod| pod.label(label::PROCESS) == "release" && pod.state == PodState::Unready)
}

async fn one_request(world: &World) {
    (0..2).for_each(|_| world.leader());
    // No fault uses up this time.
    world.create("shop", "1h");
    for request in [Source(Good), config("A", "1"), Scale(2), Resize, Restart, Rollback(None), Image(Plain)] {
        world.begin_faults();
        world.settle(&request).await;
    }
    world.expect(0, "Running", 6);
}

async fn rollback(world: &World) {
    running(world, Plain).await;
    world.ask(0, &config("A", "2"));
    world.ask(0, &Resize);
    world.settle(&Image(Plain)).await;
    world.settle(&Rollback(Some(1))).await;
    world.expect(0, "Running", 3);
}

async fn fails(world: &World, flavour: Flavour, reason: &str) {
    running(world, Plain).await;
    world.settle(&Image(flavour)).await;
    world.expect(0, reason, 1);
    let Some(failure) = world.state().projects[0].status().failure else { return };
    let has_words = reason != "CrashLoop" || failure.log_tail.as_deref() == Some(LAST_WORDS);
    require(has_words && failure.hint.is_some(), format_args!("its cause is not told: {failure:?}"));
}

async fn crash_loop(world: &World) {
    fails(world, WorkerCrashes, "CrashLoop").await;
}

async fn never_ready(world: &World) {
    fails(world, NeverReady, "DeadlineExceeded").await;
}

async fn root_image(world: &World) {
    fails(world, Root, "RootImage").await;
}

/// The release fails, but not before the kubelet's second attempt can have ended.
async fn unpullable(world: &World) {
    running(world, Plain).await;
    world.ask(0, &Image(Unpullable));
    let backs_off = PodState::Waiting("ImagePullBackOff");
    until(world, "a failed pull", |shop| shop.pods.iter().any(|pod| pod.state == backs_off)).await;
    world.wait(45).await;
    let goes_on = world.state().projects[0].status().failure.is_none();
    require(goes_on, "one failed pull ends the release");
    world.rest().await;
    world.expect(0, "ImagePull", 1);
}

async fn unbuildable(world: &World) {
    running(world, Plain).await;
    world.settle(&Source(Unbuildable)).await;
    world.expect(0, "BuildFailed", 1);
}

/// The return makes no build and no release, whatever befalls the controller, and a config var reaches what is live.
async fn returned_settings(world: &World) {
    (0..2).for_each(|_| world.leader());
    world.create("shop", "1h");
    world.manage_here(0);
    world.settle(&Source(Plain)).await;
    let settings = || world.state().projects[0].app().spec.clone();
    let before = settings();
    for (request, reason, live) in [
        (Image(WorkerCrashes), "CrashLoop", 1),
        (config("A", "1"), "Running", 3),
        (Source(Unbuildable), "BuildFailed", 3),
        (config("A", "2"), "Running", 4),
    ] {
        world.begin_faults();
        world.settle(&request).await;
        world.expect(0, reason, live);
        require(settings() == before, format_args!("the settings have not returned after {request:?}"));
    }
}

async fn cancelled(world: &World) {
    running(world, Plain).await;
    world.ask(0, &Image(NeverReady));
    until(world, "a rollout", |shop| shop.status().target_release == Some(2)).await;
    world.settle(&Image(Plain)).await;
    world.expect(0, "Running", 3);
}

async fn quota(world: &World) {
    running(world, Plain).await;
    world.fill_quota(0, true);
    world.settle(&Restart).await;
    world.expect(0, "QuotaExceeded", 1);
}

/// The cache still shows the workload of v1, which is complete, when v2 rolls.
async fn stuck_cache(world: &World) {
    running(world, Plain).await;
    world.state().servers.leaders[0].stall(&[Kind::Deployment]);
    // For a while there is no pod of v2 either that would tell better.
    world.fill_quota(0, true);
    world.ask(0, &config("MODE", "crash"));
    world.wait(20).await;
    world.fill_quota(0, false);
    until(world, "a crash", |shop| shop.pods.iter().any(|pod| pod.state == PodState::Crashing)).await;
    world.rest().await;
    world.expect(0, "CrashLoop", 1);
}

/// The pods that are rescheduled afterwards see the old values.
async fn failed_command(world: &World) {
    running(world, Good).await;
    world.settle(&config("MODE", "unmigratable")).await;
    let pods = world.state().projects[0].pods.len();
    (0..pods).for_each(|_| world.evict(0, 0));
    world.rest().await;
    world.expect(0, "ReleaseCommandFailed", 1);
}

/// The live release's values are nowhere else any more.
async fn lost_secret(world: &World) {
    running(world, Plain).await;
    world.settle(&config("MODE", "crash")).await;
    world.remove(0, Kind::Secret, |name| name == "shop-v1-env");
    world.evict(0, 0);
    world.wait(60).await;
    world.rest().await;
    world.expect(0, "SecretMissing", 1);
    world.settle(&config("MODE", "well")).await;
    world.expect(0, "Running", 3);
}

async fn lost_job(world: &World) {
    running(world, Good).await;
    world.ask(0, &Restart);
    until(world, "a release command", is_migrating).await;
    world.remove(0, Kind::Job, |name| name == "shop-v2-release");
    world.rest().await;
    world.expect(0, "ReleaseCommandFailed", 1);
}

/// Nothing but a watch tells of it.
async fn lost_workload(world: &World) {
    running(world, Plain).await;
    world.remove(0, Kind::Deployment, |_| true);
    until(world, "a new Deployment", |shop| shop.objects.list(Kind::Deployment).count() == 1).await;
}

/// The only controller is away from when it has made the Job until somebody has deleted it.
async fn unrecorded_job(world: &World) {
    running(world, Good).await;
    world.ask(0, &Restart);
    until(world, "a Job", |shop| shop.objects.get(Kind::Job, "shop-v2-release").is_some()).await;
    world.crash_leaders();
    world.wait(60).await;
    world.remove(0, Kind::Job, |name| name == "shop-v2-release");
    world.leader();
    world.rest().await;
    world.expect(0, "Running", 2);
}

/// A deposed controller makes the Job again, just after the first has been deleted.
async fn late_job(world: &World) {
    running(world, Good).await;
    world.freeze("POST", Kind::Job, || world.ask(0, &Restart)).await;
    until(world, "a release command", is_migrating).await;
    world.crash_leaders();
    world.remove(0, Kind::Job, |name| name == "shop-v2-release");
    world.thaw().await;
    world.leader();
    world.rest().await;
    world.expect(0, "ReleaseCommandFailed", 1);
}

/// A release command that cannot start does not hold back its fix.
async fn stuck_command(world: &World) {
    begin(world);
    world.ask(0, &Image(Unpullable));
    until(world, "a pod", |shop| !shop.pods.is_empty()).await;
    world.ask(0, &Image(Good));
    until_live(world, 2).await;
}

/// A deposed controller rolls v2 when v3 is live.
async fn late_workload(world: &World) {
    running(world, Plain).await;
    world.freeze("PUT", Kind::Deployment, || world.ask(0, &Restart)).await;
    world.ask(0, &config("A", "2"));
    until_live(world, 3).await;
    world.rest().await;
    world.expect(0, "Running", 3);
}

/// A controller reads the App while v2 rolls, and the workloads when they have returned to v1.
async fn late_reader(world: &World) {
    running(world, Plain).await;
    world.ask(0, &config("MODE", "crash"));
    until(world, "a rollout", |shop| shop.pods.len() == 2).await;
    world.freeze("GET", Kind::Secret, || world.touch(0)).await;
    until(world, "the return", |shop| shop.status().phase == Some(AppPhase::Failed)).await;
    world.rest().await;
    world.expect(0, "CrashLoop", 1);
}

/// A deposed controller writes the status from before v2 when v2 is live.
async fn late_decision(world: &World) {
    running(world, Plain).await;
    world.freeze("PUT", Kind::App, || world.ask(0, &Restart)).await;
    until_live(world, 2).await;
    world.rest().await;
    world.expect(0, "Running", 2);
}

/// A controller reads the request and the Releases, and the config vars only after a person has set them anew.
async fn late_rollback(world: &World) {
    running(world, Plain).await;
    world.settle(&config("A", "2")).await;
    world.freeze("GET", Kind::Secret, || world.ask(0, &Rollback(Some(1)))).await;
    until_live(world, 3).await;
    world.ask(0, &config("A", "3"));
    world.rest().await;
    world.expect(0, "Running", 4);
}

/// A request comes while the controller still holds what it has read for the one before.
async fn next_request(world: &World) {
    running(world, Plain).await;
    for number in 2..4 {
        world.ask(0, &Restart);
        until_live(world, number).await;
        world.wait(8).await;
    }
}

/// A process type that a release drops serves on until that release is live.
async fn dropped_process(world: &World) {
    running(world, Good).await;
    world.settle(&Image(Plain)).await;
    world.expect(0, "Running", 2);
}

/// More releases fail than are kept, and the live one's build is pruned.
async fn many_failures(world: &World) {
    begin(world);
    world.settle(&Source(Plain)).await;
    world.configure(|config| config.keep = 1);
    for _ in 0..3 {
        world.settle(&Source(Unmigratable)).await;
        world.state().collect_images(0);
    }
    world.expect(0, "ReleaseCommandFailed", 1);
}

/// One project deploys three times, and two others once, while its last build runs.
async fn queue(world: &World) {
    let running = |state: &State| state.projects.iter().flat_map(Project::builds).filter(|it| is_running(it)).count();
    world.configure(|config| config.max_builds = 2);
    world.leader();
    for (at, name) in ["shop", "blog", "wiki"].into_iter().enumerate() {
        world.create(name, "2m");
        for &flavour in if at == 0 { &[Hangs, Hangs, Plain][..] } else { &[Plain] } {
            world.ask(at, &Source(flavour));
            world.wait(4).await;
        }
    }
    let is_over = world.within(200, |state| running(state) > 2).await;
    require(!is_over, "more builds run than the cap allows");
    world.rest().await;
    (0..3).for_each(|at| world.expect(at, "Running", 1));
    require(has_reached("Build: Superseded"), "no waiting build is superseded");
}

/// Builds follow each other closely enough to find a pod that waits.
async fn standby(world: &World) {
    world.configure(|config| config.standby_seconds = 240);
    begin(world);
    for number in 1..4 {
        world.ask(0, &Source(Plain));
        until_live(world, number).await;
        world.wait(10).await;
    }
    world.rest().await;
    world.expect(0, "Running", 3);
}

/// The registry stays away after a build has pushed.
async fn endless_build(world: &World) {
    begin(world);
    world.state().registry.is_away = true;
    world.ask(0, &Source(Plain));
    let has_ended = world.within(400, |state| state.projects[0].builds().any(|it| it.phase().has_ended())).await;
    require(has_ended, "a build never ends: b1");
    world.rest().await;
    world.expect(0, "RegistryUnavailable", 0);
}
