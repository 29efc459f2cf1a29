//! Short histories in calm weather, each with a fault that is aimed. Storms would need thousands of seeds for them.

use bko_simulation::{Held, Hold, Kind, Story, seconds, trap};
use serde_json::json;

use crate::delivery::user::{ONCE, Quality, SCHEDULED, SEMANTIC, STREAMING, Wish};
use crate::delivery::world::World;

pub(crate) const PLOTS: &[(&str, Story<World>)] = bko_simulation::plots![
    removed_job,
    crash_at_each_write,
    late_job,
    blind_leader,
    queued_runs,
    requested_run,
    full_history,
    moved_tag,
    two_resolutions,
    stale_leader,
    outage,
    bad_successors,
    busy_schedule,
    late_deletion,
    rotation,
    rollback,
    other_cell,
    restart,
];

const UNSTARTABLE: Quality = Quality::Unstartable;

/// Holds back the next such write. Returns when it has been sent.
async fn hold(method: &'static str, kind: Kind) -> Held {
    trap(move |call| call.is(method, kind), Hold::Request).await
}

impl World {
    async fn settle(&self, wish: Wish) {
        self.wish(wish);
        self.rest().await;
    }

    /// Does something while a run is at work, which has just been asked for.
    async fn during_a_run(&self, act: impl FnOnce()) {
        self.state().runs_last = true;
        seconds(10).await;
        act();
        seconds(100).await;
        self.state().runs_last = false;
        self.rest().await;
    }
}

async fn removed_job(world: &World) {
    let server = world.leader();
    world.settle(ONCE).await;
    world.remove(Kind::Job);
    world.replace(&server);
    world.rest().await;
    world.request_run();
    world.during_a_run(|| world.remove(Kind::Job)).await;
    world.annotate(json!({}));
}

/// The write arrives, its sender is dead, the tag moves, and the Job is removed before a successor looks.
async fn crash_at_each_write(world: &World) {
    let mut server = world.leader();
    for point in 0..7 {
        world.wish(ONCE);
        let mut writes = 0..;
        drop(trap(move |call| call.is_write() && writes.next() == Some(point), Hold::Request).await);
        world.crash(&server);
        world.move_tags();
        seconds(30).await;
        world.remove(Kind::Job);
        server = world.leader();
        world.rest().await;
        world.remove(Kind::Package);
    }
}

/// A dead leader's Job arrives when its successor's has run and is gone.
async fn late_job(world: &World) {
    let server = world.leader();
    world.wish(ONCE);
    let _late = hold("POST", Kind::Job).await;
    world.replace(&server);
    world.rest().await;
    world.remove(Kind::Job);
}

/// One of two leaders hears of the run, and not of its Job.
async fn blind_leader(world: &World) {
    let blind = world.leader();
    blind.stall(&[Kind::Job]);
    world.leader();
    seconds(1).await;
    world.wish(ONCE);
    world.during_a_run(|| world.crash(&blind)).await;
}

async fn queued_runs(world: &World) {
    world.leader();
    world.settle(Wish { quality: UNSTARTABLE, ..ONCE }).await;
    world.wish(ONCE);
    world.during_a_run(|| world.wish(ONCE)).await;
    world.return_to(1);
}

async fn requested_run(world: &World) {
    world.leader();
    world.settle(SCHEDULED).await;
    world.request_run();
    world.rest().await;
    world.wish(SCHEDULED);
}

/// The Job of a failed run is kept for longer than its entry.
async fn full_history(world: &World) {
    world.leader();
    for (quality, runs) in [(Quality::Failing, 1), (Quality::Good, 10)] {
        world.settle(Wish { quality, ..SCHEDULED }).await;
        for _ in 0..runs {
            world.tick();
            seconds(60).await;
        }
    }
}

async fn moved_tag(world: &World) {
    let server = world.leader();
    world.settle(STREAMING).await;
    world.move_tags();
    world.replace(&server);
}

/// Two leaders read one tag, before and after it moves.
async fn two_resolutions(world: &World) {
    world.leader();
    world.wish(STREAMING);
    let _late = hold("PUT", Kind::Package).await;
    world.move_tags();
    world.leader();
    seconds(20).await;
}

/// One of two leaders sees the new Deployment and the old spec, whose status it has no cause to change.
async fn stale_leader(world: &World) {
    let stale = world.leader();
    world.wish(STREAMING);
    let held = hold("POST", Kind::Deployment).await;
    seconds(1).await;
    stale.stall(&[Kind::Package]);
    world.leader();
    world.wish(STREAMING);
    seconds(10).await;
    drop(held);
    seconds(10).await;
    world.crash(&stale);
}

async fn outage(world: &World) {
    world.leader();
    world.settle(STREAMING).await;
    world.state().registry.is_down = true;
    world.wish(STREAMING);
    seconds(400).await;
    world.state().registry.is_down = false;
}

async fn bad_successors(world: &World) {
    world.leader();
    world.settle(SEMANTIC).await;
    for wish in [STREAMING, ONCE] {
        world.settle(Wish { quality: UNSTARTABLE, ..wish }).await;
    }
    world.wish(SCHEDULED);
}

async fn busy_schedule(world: &World) {
    world.leader();
    world.settle(SCHEDULED).await;
    world.tick();
    world.during_a_run(|| world.wish(STREAMING)).await;
}

/// The deletion of a Deployment arrives when it is wanted again.
async fn late_deletion(world: &World) {
    let server = world.leader();
    world.settle(STREAMING).await;
    world.wish(SCHEDULED);
    let _late = hold("DELETE", Kind::Deployment).await;
    world.replace(&server);
    world.return_to(0);
    world.rest().await;
}

async fn rotation(world: &World) {
    world.leader();
    world.wish(ONCE);
    world.during_a_run(|| world.rotate()).await;
    world.settle(STREAMING).await;
    world.rotate();
}

async fn rollback(world: &World) {
    world.leader();
    world.settle(STREAMING).await;
    world.wish(Wish { quality: Quality::Failing, rolls_back: true, ..STREAMING });
}

/// The package moves. A dead leader's Deployment arrives there when the package is gone.
async fn other_cell(world: &World) {
    let server = world.leader();
    world.settle(STREAMING).await;
    world.wish(Wish { cell: "away", ..STREAMING });
    let _late = hold("POST", Kind::Deployment).await;
    world.replace(&server);
    world.rest().await;
    world.remove(Kind::Package);
    world.rest().await;
}

async fn restart(world: &World) {
    let mut server = world.leader();
    for wish in [SCHEDULED, STREAMING, SEMANTIC] {
        world.settle(wish).await;
        server = world.replace(&server);
        world.stay_still().await;
    }
}
