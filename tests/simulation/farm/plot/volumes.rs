//! Plots about snapshots, growth and the sweeper.

use bko_simulation::{Cluster as _, Hold, Kind, ms, pause, require, seconds, text, trap};
use serde_json::json;

use super::case;
use crate::farm::client::request;
use crate::farm::context::CLUSTER;
use crate::farm::replica::{KEEP_SNAPSHOTS, SWEEP_EVERY, SWEEP_MIN_AGE};
use crate::farm::scenario::Scenario;
use crate::farm::storage::{CAPACITY, Growth, claim_of, gi, is_deleted};

/// Builds once, and asks for snapshots. Returns the key.
pub(super) async fn with_snapshots(story: &Scenario) -> String {
    let key = story.build(&request("shop", "", false)).await;
    story.world.edit(Kind::Project, &key, json!({"snapshotEverySec": 20}));
    key
}

pub(super) async fn next_snapshot(story: &Scenario, key: &str) -> String {
    let before = story.world.state().status(key)["lastSnapshot"].clone();
    story.until("there is a new snapshot", |state| state.status(key)["lastSnapshot"] != before).await;
    seconds(1).await;
    text(story.world.state().status(key), "/lastSnapshot").to_owned()
}

fn require_source(story: &Scenario, key: &str, snapshot: &str) {
    let claim = story.world.get(Kind::Claim, &claim_of(key)).unwrap_or_default();
    require(text(&claim, "/spec/dataSource/name") == snapshot, format_args!("{key} does not begin from {snapshot}"));
}

/// Snapshots are taken and pruned. A fork, a clone, or the project after its deletion begins from the last.
pub(super) async fn restore(story: &Scenario, round: u64) {
    let (world, key, trusted) = (&story.world, with_snapshots(story).await, request("shop", "", false));
    world.grow_by_hand(&key, 500);
    let mut last = next_snapshot(story, &key).await;
    for _ in 0..KEEP_SNAPSHOTS {
        story.build(&trusted).await;
        last = next_snapshot(story, &key).await;
    }
    match round % 3 {
        0 => require_source(story, &story.build(&request("shop", "", true)).await, &last),
        1 => {
            (0..4).for_each(|number| drop(world.dormant(number)));
            world.delete(CLUSTER, Kind::Project, &key);
            story.until("the claim is swept", |state| state.object(Kind::Claim, &claim_of(&key)).is_null()).await;
            seconds(1).await;
            require_source(story, &story.build(&trusted).await, &last);
        }
        _ => {
            world.edit(Kind::Project, &key, json!({"fanout": 1}));
            story.until_serving(&format!("c1{key}")).await;
            require_source(story, &format!("c1{key}"), &last);
        }
    }
}

/// A snapshot is due while the volume is in use: the daemon is back before the cut, its pod is slow
/// to end, or it is hot and builds.
pub(super) async fn in_use(story: &Scenario, round: u64) {
    let (world, key, request) = (&story.world, with_snapshots(story).await, request("shop", "", false));
    match round % 3 {
        0 => {
            world.state().driver.cut_delay = 10_000;
            story.until("a snapshot is requested", |state| state.model.list(Kind::Snapshot).count() > 0).await;
            story.build(&request).await;
        }
        1 => {
            let (pod, until) = (world.state().serving(&key).unwrap_or_default(), ms() + 90_000);
            world.state().builds.dialed(&pod, until);
        }
        _ => {
            let build = story.begin(&request).await;
            world.edit(Kind::Project, &key, json!({"tier": "hot"}));
            seconds(60).await;
            story.end(build).await;
            next_snapshot(story, &key).await;
            return story.until_serving(&key).await;
        }
    }
    next_snapshot(story, &key).await;
}

/// A write for one size arrives after the administrator has asked for a larger one.
pub(super) async fn late_growth(story: &Scenario, round: u64) {
    let (world, (kind, hold)) = (&story.world, case(&[Kind::Claim, Kind::Project], round));
    let key = world.dormant(0);
    let by_field = |gi: i64| world.edit(Kind::Project, &key, json!({"cacheVolumeGi": gi}));
    seconds(2).await;
    let late = trap(|sent| sent.is("PATCH", Kind::Claim) || sent.is("PATCH", Kind::Project), hold);
    if kind == Kind::Claim {
        by_field(20)
    } else {
        world.grow_by_hand(&key, 20)
    }
    let late = late.await;
    if kind == Kind::Claim {
        world.grow_by_hand(&key, 30)
    } else {
        by_field(30)
    }
    pause(0..30_000).await;
    late.arrive().await;
}

/// The volume of a hot daemon grows only by a restart, or cannot grow.
pub(super) async fn hard_growth(story: &Scenario, round: u64) {
    let (world, (growth, _)) = (&story.world, case(&[Growth::Offline, Growth::Refused], round));
    world.state().driver.growth = growth;
    let key = story.build(&request("shop", "", false)).await;
    world.edit(Kind::Project, &key, json!({"tier": "hot", "cacheVolumeGi": 500}));
    if growth == Growth::Offline {
        // The restart becomes due during this build.
        seconds(150).await;
        let build = story.begin(&request("shop", "", false)).await;
        seconds(60).await;
        story.end(build).await;
        seconds(60).await;
        let capacity = gi(world.state().object(Kind::Claim, &claim_of(&key)), CAPACITY);
        require(capacity == 500, "the file system has not grown a minute after the last build");
    }
}

/// Of five projects one is deleted; two are; all are, with a sweep after the first; or one is, and
/// comes back during the sweep that would take its cache. Only the first case loses a cache.
pub(super) async fn sweep(story: &Scenario, round: u64) {
    let (world, case) = (&story.world, round % 4);
    let keys: Vec<_> = (0..5).map(|number| world.dormant(number)).collect();
    let listed = || trap(|sent| sent.is("GET", Kind::Project) && sent.name.is_empty(), Hold::Reply);
    seconds(if case == 0 { 2 } else { SWEEP_MIN_AGE.as_secs() + 2 }).await;
    world.delete(CLUSTER, Kind::Project, &keys[0]);
    match case {
        0 => seconds(SWEEP_MIN_AGE.as_secs()).await,
        1 => world.delete(CLUSTER, Kind::Project, &keys[1]),
        2 => {
            listed().await.arrive().await;
            keys.iter().for_each(|key| world.delete(CLUSTER, Kind::Project, key));
        }
        _ => {
            listed().await.arrive().await;
            let late = listed().await;
            world.dormant(0);
            late.arrive().await;
        }
    }
    seconds(3 * SWEEP_EVERY.as_secs()).await;
    let swept = keys.iter().filter(|key| is_deleted(world.state().object(Kind::Claim, &claim_of(key)))).count();
    require(swept == usize::from(case == 0), format_args!("{swept} of five caches were swept in case {case}"));
}
