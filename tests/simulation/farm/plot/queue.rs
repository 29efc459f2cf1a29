//! Plots about the cold-start queue, which has one slot here. A storm cannot check its cap and its
//! order: both hold only as far as the leader's watches are current.

use bko_simulation::{Change, Kind, pause, require, seconds};
use futures::future::join_all;
use serde_json::json;

use crate::farm::client::request;
use crate::farm::context::State;
use crate::farm::scenario::Scenario;

/// A matrix of five projects queues, and then a single one of another repository. During the second
/// start the leader hands over, crashes, or stays.
pub(super) async fn order(story: &Scenario, round: u64) {
    let (world, leader, server) = (&story.world, story.leader(), story.follower());
    world.state().start_ms = Some(5_000);
    let jobs = [("shop", "a"), ("shop", "b"), ("shop", "c"), ("shop", "d"), ("shop", "e"), ("blog", "")];
    let builds = join_all(jobs.into_iter().zip(0..).map(|((repository, name), turn)| {
        let server = server.clone();
        async move {
            pause(turn * 400..turn * 400 + 100).await;
            story.begin_at(server, &request(repository, name, false)).await
        }
    }));
    let change = async {
        story.until("a second daemon starts", |state| state.model.list(Kind::Pod).count() > 1).await;
        seconds(1).await;
        match round % 3 {
            0 => leader.terminate().await,
            1 => leader.crash(),
            _ => {}
        }
    };
    let builds = tokio::select! {
        biased;
        (builds, ()) = futures::future::join(builds, change) => builds,
        () = seconds(58) => story.fail("six starts of five seconds take a minute").await,
        () = story.until("", |state| starting(state) > 1) => story.fail("two daemons start in one slot").await,
    };
    let started: Vec<_> = (world.state().model.log.iter())
        .filter(|event| event.id.0 == Kind::Pod && event.change == Change::Added)
        .filter_map(|event| builds.iter().position(|build| event.id.1.contains(&build.key)))
        .collect();
    require(started == [0, 1, 2, 5, 3, 4], format_args!("daemons started in the order {started:?}"));
    for build in builds {
        story.end(build).await;
    }
}

fn starting(state: &State) -> usize {
    let asked_for = state.model.list(Kind::StatefulSet).filter(|(_, set)| set.value["spec"]["replicas"] != 0);
    asked_for.filter(|(name, _)| state.serving(name.trim_start_matches("buildkitd-")).is_none()).count()
}

/// A pod that never becomes ready does not keep the slot.
pub(super) async fn stuck(story: &Scenario) {
    let world = &story.world;
    world.state().start_ms = Some(3_600_000);
    world.edit(Kind::Project, &world.dormant(0), json!({"tier": "hot"}));
    seconds(5).await;
    world.state().start_ms = None;
    story.build(&request("shop", "", false)).await;
}
