//! Apps as they are written for other platforms: each serves its page unchanged, or its deploy says why not.
//!
//! `BKO_STORIES="nginx wrong_port"` runs only the stories with one of these words in their name.

mod broken;
mod changes;
mod project;
mod unchanged;

use std::panic::AssertUnwindSafe;
use std::sync::Arc;

use anyhow::{Result, anyhow, ensure};
use bko_testkit::Node;
use futures::future::LocalBoxFuture;
use futures::{FutureExt as _, StreamExt as _, stream};

use self::project::Project;
use bko_testkit::apps::world::World;

/// Each has a daemon and two releases at a time, and they share two cores.
const APPS_AT_ONCE: usize = 3;

/// It replaces the whole checkout, so it needs no story before it.
struct Story {
    name: &'static str,
    tell: for<'a> fn(&'a Project<'a>) -> LocalBoxFuture<'a, Result<()>>,
}

macro_rules! stories {
    ($module:ident: $($name:ident),+) => {
        vec![$(Story { name: stringify!($name), tell: |project| $module::$name(project).boxed_local() }),+]
    };
}

/// The stories of an app are its releases, which saves daemons. Those that last longest come first.
fn apps() -> Vec<(&'static str, Vec<Story>)> {
    vec![
        (
            "deaf",
            stories!(broken: wrong_port, only_loopback, health_check_404, healthy_only_on_loopback, failing_healthcheck),
        ),
        (
            "frail",
            stories!(broken: failing_build_step, crash, exit_0, command_not_found, out_of_memory,
                failing_release_command, death_after_four_seconds),
        ),
        ("python", stories!(unchanged: python_without_user, python_with_named_user, slow_start, submodule, monorepo)),
        ("node", stories!(unchanged: node_without_user, node_with_named_user, entrypoint_and_procfile, npm_start)),
        ("shop", stories!(changes: added_worker, hanging_build_replaced, hanging_build_cancelled, destroyed_with_data)),
        ("nginx", stories!(unchanged: nginx_on_port_80)),
    ]
}

fn chosen() -> Vec<(&'static str, Vec<Story>)> {
    let (words, mut apps) = (std::env::var("BKO_STORIES").unwrap_or_default(), apps());
    for (_, stories) in &mut apps {
        stories.retain(|story| words.is_empty() || words.split_whitespace().any(|word| story.name.contains(word)));
    }
    apps.retain(|(_, stories)| !stories.is_empty());
    apps
}

pub(crate) async fn apps_run_unchanged_or_say_why_not(node: Arc<Node>) -> Result<()> {
    let apps = chosen();
    ensure!(!apps.is_empty(), "no story has a word of BKO_STORIES in its name");
    let world = World::new(node).await?;
    // Without a domain, as on a developer's machine.
    tokio::try_join!(world.stage("base images", push_bases(&world)), world.stage("init", world.init("")))?;
    let told = stream::iter(apps).map(|(app, stories)| tell(&world, app, stories)).buffer_unordered(APPS_AT_ONCE);
    let failed = told.concat().await;
    ensure!(failed.is_empty(), "these have failed: {}", failed.join(", "));
    Ok(())
}

/// The stand-ins that `tests/tools/install.sh bases` makes.
async fn push_bases(world: &World) -> Result<()> {
    for (name, tag) in [("node", "slim"), ("python", "slim"), ("nginx", "stable")] {
        let archive = world.node.archive(&format!("{name}-base.tar"));
        let archive = archive.map_err(|_| anyhow!("no image of {name}\n\nhint: run `tests/tools/install.sh bases`"))?;
        world.node.push(&archive, &format!("library/{name}:{tag}")).await?;
    }
    Ok(())
}

/// Returns what has failed. One failure hides no other.
async fn tell(world: &World, app: &'static str, stories: Vec<Story>) -> Vec<String> {
    let (project, mut failed) = (Project { world, name: app }, Vec::new());
    if world.stage(&format!("{app}: create"), project.create()).await.is_err() {
        return vec![format!("all of {app}")];
    }
    for Story { name, tell } in stories {
        // A snapshot that differs panics.
        let story = AssertUnwindSafe(tell(&project)).catch_unwind();
        let story = story.map(|told| told.unwrap_or_else(|_| Err(anyhow!("it has panicked"))));
        if world.stage(&format!("{app}: {name}"), story).await.is_err() {
            eprintln!("{}", world.state().await);
            failed.push(name.to_owned());
        }
    }
    // The next app needs the room.
    if world.app(app).await.is_ok() && world.stage(&format!("{app}: destroy"), project.destroy()).await.is_err() {
        failed.push(format!("the end of {app}"));
    }
    failed
}
