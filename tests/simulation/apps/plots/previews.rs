//! Histories with a forge: pushes, pull requests and their previews.

use bko_apps_core::connection::Progress::{Failure, Success};
use bko_simulation::{Kind, percent, pick, require};

use crate::apps::addons::DATABASE;
use crate::apps::forge::Delivery::{self, Erratic, Lost, Sound};
use crate::apps::forge::Origin::{Fork, Own};
use crate::apps::registry::Flavour::{Plain, Unbuildable};
use crate::apps::user::Request::Attach;
use crate::apps::world::{HASTE, State, World};

/// Seconds between two polls, by the controller's timers.
const POLL: u64 = 40;
/// So many that no story sees a poll.
const NEVER: u64 = 86_400;
/// By the wall clock, time for two polls and a deploy.
const LONG: i64 = 4 * POLL as i64 * HASTE;

async fn until(world: &World, what: &str, holds: impl FnMut(&State) -> bool) {
    require(world.within(LONG, holds).await, format_args!("the plot never gets to {what}"));
}

/// `shop` runs its main branch, and may have two previews.
async fn connected(world: &World, poll: u64, delivery: Delivery) {
    world.configure(|config| config.git_poll_seconds = poll);
    world.install_edge();
    world.leader();
    world.create("shop", "1h");
    world.connect(2);
    until(world, "a first release", |state| state.projects[0].commit().is_some()).await;
    world.state().forge.webhooks.delivery = delivery;
}

async fn until_previewed(world: &World, number: u32) {
    let (at, head) = head(world, number);
    until(world, "a preview", |state| state.projects[at].commit().as_ref() == Some(&head)).await;
}

/// The project of a pull request, and its head.
fn head(world: &World, number: u32) -> (usize, String) {
    let mut state = world.state();
    let pull = state.forge.pull(number);
    (pull.at, pull.head.clone())
}

/// One request is pushed to and merged. A fork's is approved, and then pushed to. A third waits for room.
///
/// Several plots tell it with other faults, and it has only one end.
async fn three_requests(world: &World) {
    let (merged, fork) = (world.open(Own), world.open(Fork));
    until_previewed(world, merged).await;
    world.push(merged, Plain);
    world.approve(fork);
    let (_, approved) = head(world, fork);
    until_previewed(world, fork).await;
    world.push(fork, Plain);
    let late = world.open(Own);
    until_previewed(world, merged).await;
    world.merge(merged);
    world.wait(20).await;
    world.end_checks(Success);
    world.rest().await;

    let (_, last) = head(world, late);
    let state = world.state();
    let wanted = [(state.forge.main.last().cloned(), 2), (None, 0), (Some(approved), 1), (Some(last), 1)];
    let found = Vec::from_iter(state.projects.iter().map(|project| (project.commit(), project.ledger.builds.len())));
    require(found == wanted, format_args!("it ends on other commits or counts of builds: {found:?}"));
    require(state.forge.pulls.iter().all(|pull| pull.comments.len() == 1), "a pull request has no comment");
}

pub(super) async fn only_webhooks(world: &World) {
    connected(world, NEVER, Sound).await;
    three_requests(world).await;
}

pub(super) async fn only_polls(world: &World) {
    connected(world, POLL, Lost).await;
    three_requests(world).await;
}

pub(super) async fn erratic_webhooks(world: &World) {
    connected(world, POLL, Erratic).await;
    three_requests(world).await;
}

/// No controller lives to make a second change, in the cluster or at the forge.
pub(super) async fn killed_at_each_step(world: &World) {
    connected(world, POLL, Erratic).await;
    world.state().servers.die_at_each_step = true;
    three_requests(world).await;
}

/// While the forge is silent, one request is closed, the other grows old, and a controller begins that knows nothing.
pub(super) async fn silent_forge(world: &World) {
    connected(world, POLL, Sound).await;
    let (closed, old) = (world.open(Own), world.open(Own));
    until_previewed(world, closed).await;
    until_previewed(world, old).await;
    world.state().forge.is_silent = true;
    world.set_open(closed, false);
    world.neglect();
    world.wait(LONG / 4).await;
    world.crash_leaders();
    world.leader();
    world.wait(LONG / 4).await;
    let problem = world.state().projects[0].status().previews.and_then(|previews| previews.problem);
    require(problem.is_some(), "the silence of the forge is not told");
    require(world.state().projects.iter().all(|project| project.commit().is_some()), "a preview ends in silence");
    world.rest().await;
    world.push(old, Plain);
    until_previewed(world, old).await;
}

/// A preview goes with its database, and its neighbour's name is that of somebody's project, which stays.
pub(super) async fn preview_data(world: &World) {
    world.enable_addons();
    connected(world, POLL, Sound).await;
    world.create_addon(0, DATABASE);
    world.ask(0, &Attach(DATABASE));
    let number = world.open(Own);
    world.create("shop-pr-2", "1h");
    let taken = world.open(Own);
    until_previewed(world, number).await;
    require(world.state().projects[1].claim(DATABASE).is_some(), "a preview has no database of its own");
    until(world, "the right comments", |state| state.unrest_of_forge().is_none()).await;
    world.set_open(number, false);
    world.set_open(taken, false);
    world.rest().await;
    let state = world.state();
    require(state.projects[0].claim(DATABASE).is_some() && state.projects[2].is_alive(), "more than a preview goes");
}

/// The parent is destroyed while no controller runs. Its preview has only a namespace so far, of which no watch tells.
pub(super) async fn lone_namespace(world: &World) {
    connected(world, POLL, Sound).await;
    world.open(Own);
    until(world, "a namespace", |state| state.projects[1].namespace().is_some()).await;
    world.crash_leaders();
    world.destroy(0);
    until(world, "the end of the parent", |state| state.projects[0].namespace().is_none()).await;
    require(world.state().projects[1].objects.list(Kind::App).next().is_none(), "the plot is out of date");
    world.leader();
    world.rest().await;
}

/// The same with a whole preview, which has a route too.
pub(super) async fn orphan(world: &World) {
    connected(world, POLL, Sound).await;
    until_previewed(world, world.open(Own)).await;
    world.crash_leaders();
    world.destroy(0);
    until(world, "the end of the parent", |state| state.projects[0].namespace().is_none()).await;
    world.leader();
    world.rest().await;
}

/// People, webhooks and all faults of the controller at random. In the end every request is closed.
pub(super) async fn forge_storm(world: &World) {
    connected(world, POLL, Erratic).await;
    world.begin_faults();
    let numbers = [Own, Fork, pick(&[Own, Fork])].map(|origin| world.open(origin));
    for _ in 0..20 {
        world.wait(pick(&[0, 2, 10, 40, 100])).await;
        let number = pick(&numbers);
        match fastrand::u8(..14) {
            0..3 => world.push(number, if percent(75) { Plain } else { Unbuildable }),
            3 => world.force_push(number),
            4..7 => world.approve(number),
            7..10 => world.set_open(number, fastrand::bool()),
            10 => world.push_main(),
            11 => world.end_checks(pick(&[Success, Success, Failure])),
            12 => world.allow_previews(percent(60)),
            _ => world.state().forge.is_silent = fastrand::bool(),
        }
    }
    world.allow_previews(true);
    world.rest().await;
    numbers.into_iter().for_each(|number| world.set_open(number, false));
    world.end_checks(Success);
    world.rest().await;
}
