//! Plots about clones.

use bko_simulation::{Cluster as _, Hold, Kind, require, seconds, trap};
use serde_json::json;

use crate::farm::client::request;
use crate::farm::replica::FEW_INFLIGHT;
use crate::farm::scenario::Scenario;
use crate::farm::storage::{claim_of, is_deleted};

/// A saturated project spreads its builds evenly, and then gives up a clone that still has one.
pub(super) async fn spread(story: &Scenario) {
    let (world, request) = (&story.world, request("shop", "", false));
    let key = story.build(&request).await;
    let [first, second] = [1, 2].map(|number| format!("c{number}{key}"));
    world.edit(Kind::Project, &key, json!({"fanout": 2}));
    story.until_serving(&first).await;
    story.until_serving(&second).await;
    let mut builds = Vec::new();
    for wanted in [&key; FEW_INFLIGHT].into_iter().chain([&first, &second, &first]) {
        let build = story.begin(&request).await;
        require(build.key == *wanted, format_args!("a build went to {}, not to {wanted}", build.key));
        builds.push(build);
    }
    world.edit(Kind::Project, &key, json!({"fanout": 1}));
    seconds(20).await;
    let next = story.begin(&request).await;
    require(next.key == first, "a build went to a clone that retires");
    story.end(next).await;
    for mut build in builds {
        build.completes_as.clone_from(&key);
        story.end(build).await;
    }
    story.until_gone(&second).await;
    require(world.get(Kind::Project, &first).is_some(), "a clone was deleted that is wanted");
}

/// The deletion of a retired clone's claim arrives when the clone has been made again.
pub(super) async fn again(story: &Scenario, round: u64) {
    let world = &story.world;
    let key = story.build(&request("shop", "", false)).await;
    let clone = format!("c1{key}");
    world.edit(Kind::Project, &key, json!({"fanout": 1}));
    story.until_serving(&clone).await;
    world.edit(Kind::Project, &key, json!({"fanout": 0}));
    let (hold, _) = super::case(&[Hold::Reset, Hold::Freeze], round);
    let late = trap(|sent| sent.is("DELETE", Kind::Claim), hold).await;
    seconds(5).await;
    world.edit(Kind::Project, &key, json!({"fanout": 1}));
    story.until_serving(&clone).await;
    late.arrive().await;
    let lost = is_deleted(world.state().object(Kind::Claim, &claim_of(&clone)));
    require(!lost, "a new clone lost its claim to the end of the one before");
}
