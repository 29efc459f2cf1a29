//! Histories of an app that rehearses its releases, and a storm of everything that touches data.

use bko_apps_core::api::{Rehearsal, RehearsalPhase};
use bko_simulation::{Kind, percent, pick, seeds};
use serde_json::json;

use super::backups::{DB, FILES, RESTORED_FILES, back_up, begin, kill_after_each_write, provide, skip_minutes, until};
use super::until_live;
use crate::apps::addons::DATABASE;
use crate::apps::data::Fault::{Evicted, Fails, NeverStarts};
use crate::apps::registry::Flavour::{Good, Unmigratable, WorkerCrashes};
use crate::apps::user::Request::{Attach, Cancel, Image, Mount, Rehearse, Restart};
use crate::apps::world::World;

/// Makes v1 live with a database and a volume. All later releases are rehearsed.
async fn running(world: &World) {
    begin(world);
    provide(world, DB, json!({})).await;
    provide(world, FILES, json!({})).await;
    for request in [Attach(DATABASE), Mount(FILES.name), Image(Good)] {
        world.ask(0, &request);
    }
    until_live(world, 1).await;
    world.ask(0, &Rehearse);
}

async fn until_rehearsed(world: &World, release: u32, phase: RehearsalPhase) {
    let is_wanted = |rehearsal: &Rehearsal| rehearsal.spec.release == Some(release) && rehearsal.phase() == phase;
    let what = format!("a {phase:?} rehearsal of v{release}");
    until(world, &what, |state| state.projects[0].objects.all(Kind::Rehearsal).any(is_wanted)).await;
}

pub(super) async fn passed_rehearsal(world: &World) {
    running(world).await;
    kill_after_each_write(world);
    world.ask(0, &Image(Good));
    until_rehearsed(world, 2, RehearsalPhase::Passed).await;
    world.rest().await;
    world.expect(0, "Running", 2);
}

/// A migration fails on the copy. A restart then releases the same image, and the restore of its copy never starts.
pub(super) async fn failed_rehearsals(world: &World) {
    running(world).await;
    kill_after_each_write(world);
    world.ask(0, &Image(Unmigratable));
    until_rehearsed(world, 2, RehearsalPhase::Failed).await;
    world.rest().await;
    world.state().data.faults.push(("restore", NeverStarts));
    world.ask(0, &Restart);
    until(world, "a stuck restore", |state| state.data.faults.is_empty()).await;
    // The scratch server is still starting, and must not be what times out.
    world.wait(15).await;
    skip_minutes(world, 11);
    until_rehearsed(world, 3, RehearsalPhase::Failed).await;
    world.rest().await;
    world.expect(0, "RehearsalFailed", 1);
}

/// Random backups, deploys and failing pods around one restore. The controller either dies after each write, or loses
/// requests, crashes and pauses. Only a long run has time for a long storm.
pub(super) async fn data_storm(world: &World) {
    const STEPS: [&str; 9] = ["take", "prove", "upload", "restore", "back-up", "save", "serve", "fill", "server"];
    running(world).await;
    back_up(world, FILES, "Proved").await;
    if seeds::is_long() && percent(50) {
        kill_after_each_write(world);
    } else {
        world.begin_faults();
    }
    let rounds = if seeds::is_long() { 24 } else { 4 };
    for round in 0..rounds {
        if percent(40) {
            world.state().data.faults.push((pick(&STEPS), pick(&[Fails, Evicted, NeverStarts])));
        }
        if round == rounds / 2 {
            world.create_source(RESTORED_FILES, json!({"recovery": {"from": FILES.name}}));
            world.ask(0, &Mount(RESTORED_FILES.name));
        } else if percent(60) {
            let source = pick(&[DB, FILES]);
            world.write_data(source);
            world.request_backup(source);
        } else {
            world.ask(0, &pick(&[Image(Good), Image(Unmigratable), Image(WorkerCrashes), Restart, Cancel]));
        }
        world.wait(pick(&[0, 8, 30, 120])).await;
    }
    world.state().data.faults.clear();
    world.rest().await;
    // Whatever has happened, a good release still gets through.
    world.ask(0, &Image(Good));
    world.rest().await;
    let latest = world.state().projects[0].ledger.releases.keys().next_back().copied();
    world.expect(0, "Running", latest.unwrap_or(0));
}
