//! Plots in which resets and expiry race with routes. `check/discards.rs` follows the layers meanwhile.

use bko_farm_core::api::DiscardScope;
use bko_simulation::{Call, Cluster as _, Hold, Kind, pause, reach, require, seconds, trap};
use serde_json::json;

use super::volumes::{next_snapshot, with_snapshots};
use super::{case, only};
use crate::farm::check::discards::uid;
use crate::farm::client::{Routed, request, route};
use crate::farm::replica::{FEW_INFLIGHT, UNUSED_FOR};
use crate::farm::scenario::Scenario;
use crate::farm::storage::{claim_of, is_deleted};

/// Which request is held.
type Bait = fn(&Call) -> bool;

fn commits(sent: &Call) -> bool {
    sent.is("PUT", Kind::Project) && sent.body["status"]["discard"]["committed"] == true
}

fn deletes_claim(sent: &Call) -> bool {
    sent.is("DELETE", Kind::Claim)
}

/// The uid of a project's claim, unless it is deleted.
fn volume(story: &Scenario, key: &str) -> Option<String> {
    story.world.get(Kind::Claim, &claim_of(key)).filter(|claim| !is_deleted(claim)).map(|claim| uid(&claim).to_owned())
}

/// Makes a project that is at zero, with layers in its volume, in a snapshot and in the bucket. Returns its key.
async fn with_layers(story: &Scenario) -> String {
    let key = with_snapshots(story).await;
    next_snapshot(story, &key).await;
    key
}

async fn until_discarded(story: &Scenario, key: &str) {
    story.until("the discard has finished", |state| state.status(key)["discard"].is_null()).await;
}

/// Begins a build on a new clone, which only a saturated project hands out.
async fn begin_on_clone(story: &Scenario, key: &str) -> Routed {
    let (request, clone) = (request("shop", "", false), format!("c1{key}"));
    story.world.edit(Kind::Project, key, json!({"fanout": 1}));
    story.until_serving(&clone).await;
    let mut own = Vec::new();
    for _ in 0..FEW_INFLIGHT {
        own.push(story.begin(&request).await);
    }
    let build = story.begin(&request).await;
    require(build.key == clone, "a saturated project kept a build from its clone");
    for build in own {
        story.end(build).await;
    }
    build
}

/// A reset is requested while a build runs on the project, on a clone or on a seeded fork. The next route arrives
/// while it waits, and the leader crashes or stays.
pub(super) async fn reset_under_build(story: &Scenario, round: u64) {
    let (key, trusted, untrusted) = (with_layers(story).await, request("shop", "", false), request("shop", "", true));
    let running = match round % 3 {
        0 => story.begin(&trusted).await,
        1 => begin_on_clone(story, &key).await,
        _ => story.begin(&untrusted).await,
    };
    story.world.reset(&key, case(&[DiscardScope::Cache, DiscardScope::Project], round).0);
    let next = async {
        let build = story.begin(&trusted).await;
        require(story.world.state().status(&key)["discard"].is_null(), "a route overtook a reset");
        reach("route that waited for a reset");
        build
    };
    let meanwhile = async {
        pause(5_000..20_000).await;
        if round % 4 >= 2 {
            story.leader().crash();
        }
        pause(20_000..40_000).await;
        story.end(running).await;
    };
    let (build, ()) = tokio::join!(biased; next, meanwhile);
    story.end(build).await;
    story.build(&untrusted).await;
}

/// A request of a reset arrives when the reset has finished without it, and the next build runs.
pub(super) async fn reset_late(story: &Scenario, round: u64) {
    let requests: [(Bait, DiscardScope); 6] = [
        (deletes_claim, DiscardScope::Cache),
        (|sent| sent.is("DELETE", Kind::Project), DiscardScope::Project),
        (commits, DiscardScope::Cache),
        (|sent| sent.is("GET", Kind::Claim) && !sent.is_watch(), DiscardScope::Cache),
        (|sent| sent.is("DELETE", Kind::Snapshot), DiscardScope::Project),
        (deletes_claim, DiscardScope::Project),
    ];
    let (((bait, scope), hold), key) = (case(&requests, round), with_layers(story).await);
    let late = trap(bait, hold);
    story.world.reset(&key, scope);
    let late = late.await;
    let build = story.begin(&request("shop", "", false)).await;
    late.arrive().await;
    reach("request of a reset that arrived under the next build");
    seconds(20).await;
    story.end(build).await;
}

/// Some watches of a server stand still during a reset. Then that server routes a build, and one of a fork.
pub(super) async fn reset_old_copies(story: &Scenario, round: u64) {
    /// In milliseconds.
    const LONGEST_STALL: u64 = 20_000;
    let watches: [&[Kind]; 5] = [
        &[Kind::Snapshot],
        &[Kind::Project],
        &[Kind::Project, Kind::Snapshot],
        &[Kind::Claim, Kind::Snapshot],
        &[Kind::Project, Kind::Pod, Kind::StatefulSet, Kind::Service, Kind::Claim, Kind::Snapshot],
    ];
    let (key, server) = (with_layers(story).await, story.follower());
    server.node.stall(case(&watches, round).0);
    story.world.reset(&key, case(&[DiscardScope::Project, DiscardScope::Cache], round).0);
    until_discarded(story, &key).await;
    let build = |untrusted| {
        let (request, servers) = (request("shop", "", untrusted), only(server.clone()));
        async move {
            // A server that has not heard of a deletion may refuse until it does.
            let build = match route(&story.world, &servers, &request).await {
                Some(build) => build,
                None => {
                    pause(LONGEST_STALL..LONGEST_STALL + 1).await;
                    story.begin(&request).await
                }
            };
            story.end(build).await;
        }
    };
    let catch_up = async {
        pause(10_000..LONGEST_STALL).await;
        server.node.stall(&[]);
    };
    tokio::join!(biased; build(false), build(true), catch_up);
    reach("route by a server that missed a reset");
}

/// A route or an exemption arrives while a write of an expiry is on its way. Before the point of no return it keeps
/// the cache. After it the route gets an empty one.
pub(super) async fn expiry_race(story: &Scenario, round: u64) {
    let asks: Bait = |sent| sent.is("PUT", Kind::Project) && sent.body["status"]["discard"].is_object();
    // The write, whether a route arrives and not an exemption, and whether the cache is kept.
    let races: [(Bait, bool, bool); 5] = [
        (commits, true, true),
        (deletes_claim, true, false),
        (commits, false, true),
        (asks, true, true),
        (asks, false, true),
    ];
    let ((bait, routes, keeps), hold) = case(&races, round);
    let request = request("shop", "", false);
    let key = story.build(&request).await;
    let before = volume(story, &key);
    // A connection that is reset would let the leader finish before the route.
    let late = trap(bait, if hold == Hold::Freeze { Hold::Request } else { Hold::Freeze }).await;
    let rival = async {
        if routes {
            story.build(&request).await;
        } else {
            story.world.exempt(&key, true);
            reach("exemption that overtook an expiry");
        }
    };
    let arrival = async {
        pause(1_000..25_000).await;
        late.arrive().await;
    };
    tokio::join!(biased; rival, arrival);
    until_discarded(story, &key).await;
    let kept = volume(story, &key) == before;
    require(kept == keeps, format_args!("an expiry that raced {} the cache", if kept { "kept" } else { "deleted" }));
    if !kept {
        reach("route that waited for an expiry");
    }
}

/// Of three caches one is used again and again just in time, one is exempt, and one is abandoned.
pub(super) async fn expiry_choice(story: &Scenario) {
    let (world, request) = (&story.world, request("shop", "", false));
    let (exempt, abandoned) = (world.dormant(0), world.dormant(1));
    world.exempt(&exempt, true);
    let used = story.build(&request).await;
    let before = [&used, &exempt].map(|key| volume(story, key));
    for _ in 0..3 {
        seconds(UNUSED_FOR.as_secs() - 15).await;
        story.build(&request).await;
    }
    require([&used, &exempt].map(|key| volume(story, key)) == before, "a used or an exempt cache expired");
    require(volume(story, &abandoned).is_none(), "an abandoned cache did not expire");
}
