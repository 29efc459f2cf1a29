//! Histories that aim one fault each. The broken variants name them.

mod cancelling;

use bko_apps_core::api::{AppPhase, Build, BuildPhase, label};

use crate::Story;
use crate::controller::LAST_WORDS;
use crate::controller::Worker;
use crate::kubelet::State;
use crate::registry::Flavour::{self, *};
use crate::storm::FAULTS;
use crate::user::Request::{self, *};
use crate::world::{Faults, World};

pub(crate) const PLOTS: &[(&str, Story)] = &[
    ("one_request", one_request),
    ("rollback", rollback),
    ("crash_loop", |world| fails(world, WorkerCrashes, "CrashLoop")),
    ("never_ready", |world| fails(world, NeverReady, "DeadlineExceeded")),
    ("unpullable", unpullable),
    ("root_image", |world| fails(world, Root, "RootImage")),
    ("unbuildable", unbuildable),
    ("cancelled", cancelled),
    ("cancelled_build", cancelling::build),
    ("cancelled_rollout", cancelling::rollout),
    ("cancelled_command", cancelling::command),
    ("hanging_build", cancelling::hanging_build),
    ("quota", quota),
    ("stuck_cache", stuck_cache),
    ("failed_command", failed_command),
    ("lost_secret", lost_secret),
    ("lost_job", lost_job),
    ("unrecorded_job", unrecorded_job),
    ("late_job", late_job),
    ("stuck_command", stuck_command),
    ("late_workload", late_workload),
    ("late_reader", late_reader),
    ("late_decision", late_decision),
    ("late_rollback", late_rollback),
    ("dropped_process", dropped_process),
    ("many_failures", many_failures),
    ("queue", queue),
    ("endless_build", endless_build),
];

fn config(name: &'static str, value: &str) -> Request {
    Config(name, value.into())
}

/// One project with one controller, where v1 is live.
fn running(world: &mut World, flavour: Flavour) {
    world.create("shop", 1);
    world.ask(0, &config("A", "1"));
    settle(world, &Image(flavour));
    world.expect(0, "Running", 1);
}

fn settle(world: &mut World, request: &Request) {
    world.ask_in_quiet(0, request, Faults::default());
}

fn reach(world: &mut World, what: &str, holds: impl FnMut(&World) -> bool) {
    let is_reached = world.until(300, holds);
    world.ensure(0, is_reached, || format!("the plot never gets to {what}"));
}

/// A controller freezes before a write, and its successor goes on.
fn freeze(world: &mut World, write: &'static str, request: &Request) {
    world.trap = Some(write);
    world.ask(0, request);
    reach(world, write, |world| world.trap.is_none());
}

fn is_migrating(world: &World) -> bool {
    world.projects[0].pods.iter().any(|pod| pod.label(label::PROCESS) == "release" && pod.state == State::Unready)
}

fn one_request(world: &mut World) {
    world.create("shop", 2);
    for request in [Source(Good), config("A", "1"), Scale(2), Resize, Restart, Rollback(None), Image(Plain)] {
        world.ask_in_quiet(0, &request, FAULTS);
    }
    world.expect(0, "Running", 6);
}

fn rollback(world: &mut World) {
    running(world, Plain);
    world.ask(0, &config("A", "2"));
    world.ask(0, &Resize);
    settle(world, &Image(Plain));
    settle(world, &Rollback(Some(1)));
    world.expect(0, "Running", 3);
}

fn fails(world: &mut World, flavour: Flavour, reason: &str) {
    running(world, Plain);
    settle(world, &Image(flavour));
    world.expect(0, reason, 1);
    let Some(failure) = world.projects[0].status().failure else { return };
    let has_words = reason != "CrashLoop" || failure.log_tail.as_deref() == Some(LAST_WORDS);
    world.ensure(0, has_words && failure.hint.is_some(), || format!("its cause is not told: {failure:?}"));
}

/// The release fails, but not before the kubelet's second attempt can have ended.
fn unpullable(world: &mut World) {
    running(world, Plain);
    world.ask(0, &Image(Unpullable));
    let backs_off = State::Waiting("ImagePullBackOff");
    reach(world, "a failed pull", |world| world.projects[0].pods.iter().any(|pod| pod.state == backs_off));
    world.wait(45);
    let goes_on = world.projects[0].status().failure.is_none();
    world.ensure(0, goes_on, || "one failed pull ends the release".to_owned());
    world.rest();
    world.expect(0, "ImagePull", 1);
}

fn unbuildable(world: &mut World) {
    running(world, Plain);
    settle(world, &Source(Unbuildable));
    world.expect(0, "BuildFailed", 1);
}

fn cancelled(world: &mut World) {
    running(world, Plain);
    world.ask(0, &Image(NeverReady));
    reach(world, "a rollout", |world| world.projects[0].status().target_release == Some(2));
    settle(world, &Image(Plain));
    world.expect(0, "Running", 3);
}

fn quota(world: &mut World) {
    running(world, Plain);
    world.fill_quota(0, true);
    settle(world, &Restart);
    world.expect(0, "QuotaExceeded", 1);
}

/// The cache still shows the workload of v1, which is complete, when v2 rolls.
fn stuck_cache(world: &mut World) {
    running(world, Plain);
    world.faults.is_cache_stuck = true;
    // For a while there is no pod of v2 either that would tell better.
    world.fill_quota(0, true);
    world.ask(0, &config("MODE", "crash"));
    world.wait(20);
    world.fill_quota(0, false);
    reach(world, "a crash", |world| world.projects[0].pods.iter().any(|pod| pod.state == State::Crashing));
    world.rest();
    world.expect(0, "CrashLoop", 1);
}

/// The pods that are rescheduled afterwards see the old values.
fn failed_command(world: &mut World) {
    running(world, Good);
    settle(world, &config("MODE", "unmigratable"));
    (0..world.projects[0].pods.len()).for_each(|_| world.evict(0, 0));
    world.rest();
    world.expect(0, "ReleaseCommandFailed", 1);
}

/// The live release's values are nowhere else any more.
fn lost_secret(world: &mut World) {
    running(world, Plain);
    settle(world, &config("MODE", "crash"));
    world.delete(0, "Secret", |secret| secret.name() == "shop-v1-env");
    world.evict(0, 0);
    world.wait(60);
    world.rest();
    world.expect(0, "SecretMissing", 1);
    settle(world, &config("MODE", "well"));
    world.expect(0, "Running", 3);
}

fn lost_job(world: &mut World) {
    running(world, Good);
    world.ask(0, &Restart);
    reach(world, "a release command", is_migrating);
    world.delete(0, "Job", |job| job.name() == "shop-v2-release");
    world.rest();
    world.expect(0, "ReleaseCommandFailed", 1);
}

/// The only controller is away from when it has made the Job until somebody has deleted it.
fn unrecorded_job(world: &mut World) {
    running(world, Good);
    world.ask(0, &Restart);
    reach(world, "a Job", |world| world.projects[0].store.get("Job", "shop-v2-release").is_some());
    let away = std::mem::take(&mut world.workers);
    world.wait(60);
    world.delete(0, "Job", |job| job.name() == "shop-v2-release");
    // It starts anew: a pass that went on would record the Job that it has made.
    world.workers = away.iter().map(|worker| Worker::new(worker.controller, worker.project)).collect();
    world.rest();
    world.expect(0, "Running", 2);
}

/// A deposed controller makes the Job again, just after the first has been deleted.
fn late_job(world: &mut World) {
    running(world, Good);
    freeze(world, "create Job", &Restart);
    reach(world, "a release command", is_migrating);
    let (deposed, away) = std::mem::take(&mut world.workers).into_iter().partition(|worker| worker.is_deposed);
    world.workers = deposed;
    world.delete(0, "Job", |job| job.name() == "shop-v2-release");
    world.thaw();
    world.workers = away;
    world.workers.iter_mut().for_each(|worker| worker.wake(0));
    world.rest();
    world.expect(0, "ReleaseCommandFailed", 1);
}

/// A release command that cannot start does not hold back its fix.
fn stuck_command(world: &mut World) {
    world.create("shop", 1);
    world.ask(0, &Image(Unpullable));
    reach(world, "a pod", |world| !world.projects[0].pods.is_empty());
    world.ask(0, &Image(Good));
    reach(world, "v2", |world| world.projects[0].status().live_release == Some(2));
}

/// A deposed controller rolls v2 when v3 is live.
fn late_workload(world: &mut World) {
    running(world, Plain);
    freeze(world, "update Deployment", &Restart);
    world.ask(0, &config("A", "2"));
    reach(world, "v3", |world| world.projects[0].status().live_release == Some(3));
    world.rest();
    world.expect(0, "Running", 3);
}

/// A controller reads the App while v2 rolls, and the workloads when they have returned to v1.
fn late_reader(world: &mut World) {
    running(world, Plain);
    world.ask(0, &config("MODE", "crash"));
    reach(world, "a rollout", |world| world.projects[0].pods.len() == 2);
    world.trap = Some("list Secret");
    reach(world, "the return", |world| world.projects[0].status().phase == Some(AppPhase::Failed));
    world.rest();
    world.expect(0, "CrashLoop", 1);
}

/// A deposed controller writes the status from before v2 when v2 is live.
fn late_decision(world: &mut World) {
    running(world, Plain);
    freeze(world, "status App", &Restart);
    reach(world, "v2", |world| world.projects[0].status().live_release == Some(2));
    world.rest();
    world.expect(0, "Running", 2);
}

/// A controller reads the request and the Releases, and the config vars only after a person has set them anew.
fn late_rollback(world: &mut World) {
    running(world, Plain);
    settle(world, &config("A", "2"));
    freeze(world, "list Secret", &Rollback(Some(1)));
    reach(world, "v3", |world| world.projects[0].status().live_release == Some(3));
    world.ask(0, &config("A", "3"));
    world.rest();
    world.expect(0, "Running", 4);
}

/// A process type that a release drops serves on until that release is live.
fn dropped_process(world: &mut World) {
    running(world, Good);
    settle(world, &Image(Plain));
    world.expect(0, "Running", 2);
}

/// More releases fail than are kept, and the live one's build is pruned.
fn many_failures(world: &mut World) {
    world.create("shop", 1);
    settle(world, &Source(Plain));
    world.settings.config.keep = 1;
    for _ in 0..3 {
        settle(world, &Source(Unmigratable));
        world.collect_images(0);
    }
    world.expect(0, "ReleaseCommandFailed", 1);
}

/// One project deploys three times, and two others once, while its last build runs.
fn queue(world: &mut World) {
    let running = |world: &World| {
        let builds = world.projects.iter().flat_map(|project| project.store.all::<Build>("Build"));
        builds.filter(|build| build.phase() != BuildPhase::Queued && !build.phase().has_ended()).count()
    };
    world.settings.config.max_builds = 2;
    for (at, name) in ["shop", "blog", "wiki"].into_iter().enumerate() {
        world.create(name, 1);
        for &flavour in if at == 0 { &[Hangs, Hangs, Plain][..] } else { &[Plain] } {
            world.ask(at, &Source(flavour));
            world.wait(4);
        }
    }
    let is_over = world.until(200, |world| running(world) > 2);
    world.ensure(0, !is_over, || "more builds run than the cap allows".into());
    world.rest();
    (0..3).for_each(|at| world.expect(at, "Running", 1));
    world.ensure(0, world.reached.contains("Build: Superseded"), || "no waiting build is superseded".into());
}

/// The registry stays away after a build has pushed.
fn endless_build(world: &mut World) {
    world.create("shop", 1);
    world.registry.is_away = true;
    world.ask(0, &Source(Plain));
    let has_ended = |world: &World| world.projects[0].store.all::<Build>("Build").any(|it| it.phase().has_ended());
    let has_ended = world.until(400, has_ended);
    world.ensure(0, has_ended, || "a build never ends: b1".into());
    world.rest();
    world.expect(0, "RegistryUnavailable", 0);
}
