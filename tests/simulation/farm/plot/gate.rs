//! Plots against the gate: writes and watches that are late by a whole stop or start of a daemon.

use bko_simulation::{Call, Held, Hold, Kind, pause, reach, require, seconds, trap};
use serde_json::json;

use super::{case, only};
use crate::farm::client::{call, request, route};
use crate::farm::cluster::is_shut;
use crate::farm::context::scales_down;
use crate::farm::scenario::Scenario;

/// Which request is held.
type Bait = fn(&Call) -> bool;

/// A write that takes an idle daemon down arrives while the next build runs.
pub(super) async fn late_down(story: &Scenario, round: u64) {
    let writes: [(Bait, bool); 4] = [
        (|sent| sent.is("PUT", Kind::Project) && sent.body["status"]["gate"]["closed"] == true, false),
        (|sent| sent.is("PATCH", Kind::Service) && is_shut(&sent.body), false),
        (scales_down, false),
        (|sent| sent.is("DELETE", Kind::Project), true),
    ];
    let ((bait, fork), hold) = case(&writes, round);
    let request = request("shop", "", fork);
    story.build(&request).await;
    let late = trap(bait, hold).await;
    let build = story.begin(&request).await;
    changes_nothing(story, &build.key, late).await;
    story.end(build).await;
}

/// A write that brings a daemon back arrives when it is at zero again.
pub(super) async fn late_up(story: &Scenario, round: u64) {
    let writes: [Bait; 3] = [
        |sent| sent.is("PUT", Kind::Project) && sent.body["status"]["gate"]["epoch"] == 2,
        |sent| sent.is("PATCH", Kind::Service) && !is_shut(&sent.body),
        |sent| sent.is("PUT", Kind::StatefulSet) && sent.body["spec"]["replicas"] == 1,
    ];
    let ((bait, hold), request) = (case(&writes, round), request("shop", "", false));
    let key = story.build(&request).await;
    story.until_at_zero(&key).await;
    let late = trap(bait, hold);
    story.build(&request).await;
    story.until_at_zero(&key).await;
    changes_nothing(story, &key, late.await).await;
}

async fn changes_nothing(story: &Scenario, key: &str, late: Held) {
    let look = || {
        let (state, name) = (story.world.state(), format!("buildkitd-{key}"));
        json!({
            "gate": state.status(key)["gate"],
            "replicas": state.object(Kind::StatefulSet, &name)["spec"]["replicas"],
            "shut": is_shut(state.object(Kind::Service, &name)),
        })
    };
    let before = look();
    late.arrive().await;
    let after = look();
    require(before == after, format_args!("a late write changed {key} from {before} to {after}"));
}

/// Some watches of a server stand still while a daemon goes to zero, or a fork is reaped. Then that
/// server routes a build.
pub(super) async fn old_copies(story: &Scenario, round: u64, fork: bool) {
    let watches: [&[Kind]; 7] = [
        &[Kind::Pod, Kind::StatefulSet, Kind::Service],
        &[Kind::Pod],
        &[Kind::Pod, Kind::StatefulSet],
        &[Kind::Pod, Kind::Service],
        &[Kind::StatefulSet],
        &[Kind::Service],
        &[Kind::Project, Kind::Pod, Kind::StatefulSet, Kind::Service],
    ];
    let (request, server) = (request("shop", "", fork), story.follower());
    let key = story.build(&request).await;
    server.node.stall(case(&watches, round).0);
    story.until_at_zero(&key).await;
    if fork {
        story.until_gone(&key).await;
    }
    let catch_up = async {
        pause(5_000..20_000).await;
        server.node.stall(&[]);
    };
    // A server that has not heard of a deletion may refuse until it does.
    let servers = only(server.clone());
    let (build, ()) = tokio::join!(route(&story.world, &servers, &request), catch_up);
    let build = match build {
        Some(build) => build,
        None => story.begin(&request).await,
    };
    reach("route by a server whose watches stood still");
    story.end(build).await;
}

/// The reply to a write of a fork reaches its server after the news that the fork was reaped.
pub(super) async fn late_reply(story: &Scenario) {
    let (world, request, server) = (&story.world, request("shop", "", true), only(story.follower()));
    let key = story.build(&request).await;
    seconds(2).await;
    let late = trap(|sent| sent.is("PUT", Kind::Project), Hold::Reply);
    call(world, &server, "a client", "/prewarm", &request).await;
    story.until_gone(&key).await;
    late.await.arrive().await;
    story.build(&request).await;
}

/// A server hears of the life of a reaped fork while it routes a build to the next one.
pub(super) async fn late_news(story: &Scenario) {
    let (request, leader, server) = (request("shop", "", true), story.leader(), story.follower());
    let build = story.begin(&request).await;
    server.node.stall(&[Kind::Project, Kind::Pod, Kind::StatefulSet, Kind::Service]);
    story.until_gone(&story.end(build).await).await;
    story.world.state().start_ms = Some(20_000);
    call(&story.world, &only(leader), "a client", "/prewarm", &request).await;
    let catch_up = async {
        seconds(2).await;
        server.node.stall(&[Kind::Pod, Kind::StatefulSet, Kind::Service]);
        seconds(2).await;
        server.node.stall(&[]);
    };
    let (build, ()) = tokio::join!(story.begin(&request), catch_up);
    story.end(build).await;
}
